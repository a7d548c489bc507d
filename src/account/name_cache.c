/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets of eight entries; a name can stand only in the set that its hash chooses. No lists to keep, no growth, and
 * the work under the lock is a look at eight entries. A name is known by 128 bits that nobody can aim at without the key.
 */
#include "account/name_cache.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { WAYS = 8, ID_BYTES = crypto_shorthash_siphashx24_BYTES };

struct entry {
    struct ph_cache_entry entry;
    uint8_t id[ID_BYTES];
    bool is_there;
    size_t len;
    uint8_t *value;
};

struct ph_name_cache {
    pthread_mutex_t lock;
    const struct ph_clock *clock;
    uint64_t ttl_ms;
    uint64_t changes;
    uint8_t keys[PH_NAME_KINDS][crypto_shorthash_siphashx24_KEYBYTES]; /* by kind */
    struct ph_cache entries;                                           /* times in milliseconds */
};

static bool has_id(const void *item, const void *key)
{
    const struct entry *entry = item;
    return memcmp(entry->id, key, ID_BYTES) == 0;
}

/* Orders negative answers before positive ones, then older before newer. */
static bool evicts_before(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;
    return left->is_there != right->is_there ? !left->is_there : left->entry.expires < right->entry.expires;
}

struct ph_name_cache *ph_name_cache_new(const struct ph_clock *clock, const struct ph_rand *rand,
                                        unsigned entries_max, unsigned seconds)
{
    struct ph_name_cache *cache = ph_zalloc(sizeof *cache);
    pthread_mutex_init(&cache->lock, NULL);
    cache->clock = clock;
    cache->ttl_ms = (uint64_t)seconds * 1000;
    ph_cache_init(&cache->entries, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                              .entries_max = entries_max,
                                                              .ways = WAYS,
                                                              .ttl = cache->ttl_ms,
                                                              .evicts_before = evicts_before});
    ph_rand_fill(rand, cache->keys, sizeof cache->keys);
    return cache;
}

static void release_entry(void *entry)
{
    free(((struct entry *)entry)->value);
}

void ph_name_cache_free(struct ph_name_cache **cache)
{
    if (*cache != NULL) {
        ph_cache_clear(&(*cache)->entries, release_entry);
        ph_cache_fini(&(*cache)->entries);
        pthread_mutex_destroy(&(*cache)->lock);
        free(*cache);
        *cache = NULL;
    }
}

static void hash(const struct ph_name_cache *cache, enum ph_name_kind kind, struct ph_bytes name,
                 uint8_t out_id[ID_BYTES])
{
    crypto_shorthash_siphashx24(out_id, name.ptr, name.len, cache->keys[kind]);
}

bool ph_name_cache_get(struct ph_name_cache *cache, enum ph_name_kind kind, struct ph_bytes name,
                       struct ph_arena *arena, bool *out_is_there, struct ph_bytes *out_value)
{
    uint8_t id[ID_BYTES];
    hash(cache, kind, name, id);
    uint64_t now_ms = ph_mono_ms(cache->clock);
    pthread_mutex_lock(&cache->lock);
    const struct entry *entry = ph_cache_get(&cache->entries, ph_hash_digest(id), has_id, id, now_ms);
    bool is_known = entry != NULL;
    if (is_known) {
        *out_is_there = entry->is_there;
        if (arena != NULL) {
            *out_value = ph_arena_bytes(arena, ph_bytes_of(entry->value, entry->len));
        }
    }
    pthread_mutex_unlock(&cache->lock);
    return is_known;
}

uint64_t ph_name_cache_mark(struct ph_name_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    uint64_t mark = cache->changes;
    pthread_mutex_unlock(&cache->lock);
    return mark;
}

void ph_name_cache_put(struct ph_name_cache *cache, uint64_t mark, enum ph_name_kind kind,
                       struct ph_bytes name, bool is_there, struct ph_bytes value)
{
    const size_t value_max =
        ph_bytes_starts(name, PH_BYTES("@")) ? (size_t)PH_NAME_WILDCARD_VALUE_MAX : (size_t)PH_NAME_VALUE_MAX;
    if (value.len > value_max || cache->ttl_ms == 0) {
        return;
    }
    struct entry fresh = {.is_there = is_there, .len = value.len};
    hash(cache, kind, name, fresh.id);
    if (value.len > 0) {
        fresh.value = ph_alloc(value.len);
        memcpy(fresh.value, value.ptr, value.len);
    }
    uint64_t now_ms = ph_mono_ms(cache->clock);
    pthread_mutex_lock(&cache->lock);
    if (mark == cache->changes) {
        struct entry old;
        ph_cache_put(&cache->entries, ph_hash_digest(fresh.id), has_id, fresh.id, now_ms, &fresh, &old);
        fresh = old;
    }
    pthread_mutex_unlock(&cache->lock);
    free(fresh.value);
}

void ph_name_cache_drop(struct ph_name_cache *cache, enum ph_name_kind kind, struct ph_bytes name)
{
    uint8_t id[ID_BYTES];
    hash(cache, kind, name, id);
    pthread_mutex_lock(&cache->lock);
    cache->changes++;
    struct entry *entry = ph_cache_peek(&cache->entries, ph_hash_digest(id), has_id, id);
    if (entry != NULL) {
        release_entry(entry);
        ph_cache_remove(&cache->entries, entry);
    }
    pthread_mutex_unlock(&cache->lock);
}

void ph_name_cache_clear(struct ph_name_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    cache->changes++;
    ph_cache_clear(&cache->entries, release_entry);
    pthread_mutex_unlock(&cache->lock);
}
