/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A place for each hash, which has one list: the latest. Where there is no room, a hand that goes round makes some.
 */
#include "mailbox/maildrop/list_cache.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"

enum { PLACES = 8192, SHARE = 4 }; /* of all the memory, which one list may have */

struct kept_list {
    atomic_uint refs;
    struct ph_uuid mailbox;
    uint64_t version;
    size_t count;
    struct ph_pop3_entry entries[];
};

struct ph_list_cache {
    size_t bytes_max;
    pthread_mutex_t lock; /* for all below; held for moments */
    size_t bytes;
    size_t hand;
    struct kept_list *places[PLACES];
};

struct ph_list_cache *ph_list_cache_new(size_t bytes_max)
{
    struct ph_list_cache *cache = ph_zalloc(sizeof *cache);
    cache->bytes_max = bytes_max;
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

static void empty(struct ph_list_cache *cache, struct kept_list **place)
{
    if (*place != NULL) {
        cache->bytes -= bytes_of((*place)->count);
        release(*place);
        *place = NULL;
    }
}

void ph_list_cache_free(struct ph_list_cache **cache)
{
    if (*cache != NULL) {
        for (size_t i = 0; i < PLACES; i++) {
            empty(*cache, &(*cache)->places[i]);
        }
        pthread_mutex_destroy(&(*cache)->lock);
        free(*cache);
        *cache = NULL;
    }
}

static struct kept_list **place_of(struct ph_list_cache *cache, const struct ph_uuid *mailbox)
{
    uint64_t a;
    uint64_t b;
    memcpy(&a, mailbox->b, sizeof a);
    memcpy(&b, mailbox->b + sizeof a, sizeof b);
    return &cache->places[((a ^ (b * 0x9E3779B97F4A7C15U)) * 0xD6E8FEB86659FD93U >> 32) % PLACES];
}

bool ph_list_cache_find(struct ph_list_cache *cache, const struct ph_uuid *mailbox, uint64_t version,
                        struct ph_pop3_entry **out_entries, size_t *out_count)
{
    struct kept_list *list = NULL;
    pthread_mutex_lock(&cache->lock);
    struct kept_list **place = place_of(cache, mailbox);
    if (*place != NULL && ph_uuid_eq(&(*place)->mailbox, mailbox)) {
        if ((*place)->version == version) {
            list = *place;
            atomic_fetch_add_explicit(&list->refs, 1, memory_order_relaxed);
        } else {
            empty(cache, place);
        }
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
    struct kept_list **place = place_of(cache, mailbox);
    empty(cache, place);
    while (cache->bytes + bytes > cache->bytes_max) {
        empty(cache, &cache->places[cache->hand++ % PLACES]);
    }
    *place = list;
    cache->bytes += bytes;
    pthread_mutex_unlock(&cache->lock);
}
