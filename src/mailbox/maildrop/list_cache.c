/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A place for each hash, which has one list: the latest. Where there is no room, a hand that goes round makes some.
 */
#include "mailbox/maildrop/list_cache.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { PLACES = 8192, SHARE = 4 }; /* of all the memory, which one list may have */

struct kept_list {
    atomic_uint refs;
    struct ph_uuid mailbox;
    uint64_t version;
    size_t count;
    struct ph_pop3_entry entries[];
};

struct slot {
    struct ph_cache_entry entry;
    struct kept_list *list;
};

struct ph_list_cache {
    size_t bytes_max;
    pthread_mutex_t lock; /* for all below; held for moments */
    size_t bytes;
    size_t hand;
    struct ph_cache slots;
};

struct ph_list_cache *ph_list_cache_new(size_t bytes_max)
{
    struct ph_list_cache *cache = ph_zalloc(sizeof *cache);
    cache->bytes_max = bytes_max;
    ph_cache_init(&cache->slots, &(struct ph_cache_options){.entry_size = sizeof(struct slot),
                                                            .entries_max = PLACES,
                                                            .ways = 1,
                                                            .ttl = PH_CACHE_FOREVER});
    pthread_mutex_init(&cache->lock, NULL);
    return cache;
}

static size_t bytes_of(size_t count)
{
    return sizeof(struct kept_list) + count * sizeof(struct ph_pop3_entry);
}

static void release(struct kept_list *list)
{
    if (atomic_fetch_sub_explicit(&list->refs, 1, memory_order_acq_rel) == 1) {
        free(list);
    }
}

static void release_slot(void *slot)
{
    release(((struct slot *)slot)->list);
}

static void evict(struct ph_list_cache *cache, struct slot *slot)
{
    cache->bytes -= bytes_of(slot->list->count);
    release(slot->list);
    ph_cache_remove(&cache->slots, slot);
}

void ph_list_cache_free(struct ph_list_cache **cache)
{
    if (*cache != NULL) {
        ph_cache_clear(&(*cache)->slots, release_slot);
        ph_cache_fini(&(*cache)->slots);
        pthread_mutex_destroy(&(*cache)->lock);
        free(*cache);
        *cache = NULL;
    }
}

static bool has_mailbox(const void *item, const void *key)
{
    const struct slot *slot = item;
    return ph_uuid_eq(&slot->list->mailbox, key);
}

bool ph_list_cache_find(struct ph_list_cache *cache, const struct ph_uuid *mailbox, uint64_t version,
                        struct ph_pop3_entry **out_entries, size_t *out_count)
{
    struct kept_list *list = NULL;
    pthread_mutex_lock(&cache->lock);
    struct slot *slot = ph_cache_get(&cache->slots, ph_hash_uuid(mailbox), has_mailbox, mailbox, 0);
    if (slot != NULL && slot->list->version == version) {
        list = slot->list;
        atomic_fetch_add_explicit(&list->refs, 1, memory_order_relaxed);
    } else if (slot != NULL) {
        evict(cache, slot);
    }
    pthread_mutex_unlock(&cache->lock);
    if (list == NULL) {
        return false;
    }
    /* Without the lock: a long one takes a while. */
    size_t bytes = list->count * sizeof list->entries[0];
    *out_count = list->count;
    *out_entries = bytes == 0 ? NULL : ph_alloc(bytes);
    if (bytes > 0) {
        memcpy(*out_entries, list->entries, bytes);
    }
    release(list);
    return true;
}

void ph_list_cache_put(struct ph_list_cache *cache, const struct ph_uuid *mailbox, uint64_t version,
                       const struct ph_pop3_entry *entries, size_t count)
{
    size_t bytes = bytes_of(count);
    if (bytes > cache->bytes_max / SHARE) {
        return;
    }
    struct kept_list *list = ph_alloc(bytes);
    atomic_init(&list->refs, 1);
    list->mailbox = *mailbox;
    list->version = version;
    list->count = count;
    if (count > 0) {
        memcpy(list->entries, entries, count * sizeof *entries);
    }
    pthread_mutex_lock(&cache->lock);
    struct slot replaced;
    ph_cache_put(&cache->slots, ph_hash_uuid(mailbox), has_mailbox, mailbox, 0, &(struct slot){.list = list},
                 &replaced);
    cache->bytes += bytes;
    if (replaced.list != NULL) {
        cache->bytes -= bytes_of(replaced.list->count);
        release(replaced.list);
    }
    while (cache->bytes > cache->bytes_max) {
        struct slot *slot = ph_cache_next(&cache->slots, &cache->hand);
        if (slot == NULL) {
            cache->hand = 0;
        } else if (slot->list != list) {
            evict(cache, slot);
        }
    }
    pthread_mutex_unlock(&cache->lock);
}
