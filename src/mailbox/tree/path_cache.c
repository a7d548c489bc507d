/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/path_cache.h"

#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

struct slot {
    struct ph_cache_entry entry;
    struct ph_uuid id;
    uint32_t uid_validity;
    uint32_t user_len;
    uint32_t name_len;
    char *key; /* user, then name; NULL: empty */
};

struct ph_path_cache {
    pthread_mutex_t lock;
    uint64_t drops;
    uint64_t max_age_us;
    const struct ph_clock *clock;
    struct ph_cache slots; /* times in microseconds */
};

struct ph_path_cache *ph_path_cache_new(size_t slots, uint64_t max_age_us, const struct ph_clock *clock)
{
    struct ph_path_cache *cache = ph_zalloc(sizeof *cache);
    pthread_mutex_init(&cache->lock, NULL);
    /* An entry of exactly max_age_us is still valid. */
    const uint64_t ttl_us = max_age_us == 0 ? PH_CACHE_FOREVER : max_age_us + 1;
    ph_cache_init(&cache->slots,
                  &(struct ph_cache_options){
                      .entry_size = sizeof(struct slot), .entries_max = slots, .ways = 1, .ttl = ttl_us});
    cache->max_age_us = max_age_us;
    cache->clock = clock;
    return cache;
}

static void release_slot(void *slot)
{
    free(((struct slot *)slot)->key);
}

void ph_path_cache_free(struct ph_path_cache **cache)
{
    if (*cache == NULL) {
        return;
    }
    ph_cache_clear(&(*cache)->slots, release_slot);
    ph_cache_fini(&(*cache)->slots);
    pthread_mutex_destroy(&(*cache)->lock);
    free(*cache);
    *cache = NULL;
}

static bool has_path(const void *item, const void *key)
{
    const struct slot *slot = item;
    const struct ph_mailbox_row *row = key;
    return ph_bytes_eq(ph_bytes_of(slot->key, slot->user_len), row->user.text) &&
           ph_bytes_eq(ph_bytes_of(slot->key + slot->user_len, slot->name_len), row->name);
}

static uint64_t read_clock_us(const struct ph_path_cache *cache)
{
    return cache->max_age_us == 0 ? 0 : ph_mono_us(cache->clock);
}

static bool get(struct ph_path_cache *cache, uint64_t now_us, struct ph_mailbox_row *row,
                uint64_t *out_ticket)
{
    const uint32_t hash = ph_hash_pair(row->user.text, row->name);
    pthread_mutex_lock(&cache->lock);
    const struct slot *slot = ph_cache_get(&cache->slots, hash, has_path, row, now_us);
    if (slot != NULL) {
        row->id = slot->id;
        row->uid_validity = slot->uid_validity;
    }
    *out_ticket = cache->drops;
    pthread_mutex_unlock(&cache->lock);
    return slot != NULL;
}

bool ph_path_cache_get(struct ph_path_cache *cache, struct ph_mailbox_row *row, uint64_t *out_ticket)
{
    return get(cache, read_clock_us(cache), row, out_ticket);
}

bool ph_path_cache_guess(struct ph_path_cache *cache, struct ph_mailbox_row *row)
{
    uint64_t ticket;
    return get(cache, 0, row, &ticket); /* no entry is expired at time 0 */
}

void ph_path_cache_put(struct ph_path_cache *cache, const struct ph_mailbox_row *row, uint64_t ticket)
{
    char *key = ph_alloc(row->user.text.len + row->name.len);
    memcpy(key, row->user.text.ptr, row->user.text.len);
    memcpy(key + row->user.text.len, row->name.ptr, row->name.len);
    const struct slot slot = {.id = row->id,
                              .uid_validity = row->uid_validity,
                              .user_len = (uint32_t)row->user.text.len,
                              .name_len = (uint32_t)row->name.len,
                              .key = key};
    const uint32_t hash = ph_hash_pair(row->user.text, row->name);
    const uint64_t now_us = read_clock_us(cache);
    pthread_mutex_lock(&cache->lock);
    if (ticket == cache->drops) {
        struct slot replaced;
        ph_cache_put(&cache->slots, hash, has_path, row, now_us, &slot, &replaced);
        key = replaced.key;
    }
    pthread_mutex_unlock(&cache->lock);
    free(key);
}

void ph_path_cache_drop(struct ph_path_cache *cache, const struct ph_mailbox_row *row)
{
    char *key = NULL;
    pthread_mutex_lock(&cache->lock);
    cache->drops++;
    struct slot *slot = ph_cache_peek(&cache->slots, ph_hash_pair(row->user.text, row->name), has_path, row);
    if (slot != NULL) {
        key = slot->key;
        ph_cache_remove(&cache->slots, slot);
    }
    pthread_mutex_unlock(&cache->lock);
    free(key);
}

void ph_path_cache_clear(struct ph_path_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    cache->drops++;
    ph_cache_clear(&cache->slots, release_slot);
    pthread_mutex_unlock(&cache->lock);
}
