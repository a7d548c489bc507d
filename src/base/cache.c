/* SPDX-License-Identifier: Apache-2.0 */
#include "base/cache.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"

static bool expires_before(const void *a, const void *b)
{
    return ((const struct ph_cache_entry *)a)->expires < ((const struct ph_cache_entry *)b)->expires;
}

void ph_cache_init(struct ph_cache *cache, const struct ph_cache_options *options)
{
    assert(options->ways > 0 && options->entry_size >= sizeof(struct ph_cache_entry));
    size_t sets = options->entries_max == 0 ? 1 : (options->entries_max - 1) / options->ways + 1;
    assert(sets <= UINT32_MAX);
    *cache = (struct ph_cache){.options = *options, .set_count = (uint32_t)sets};
    cache->options.entries_max = sets * options->ways;
    cache->options.evicts_before = options->evicts_before == NULL ? expires_before : options->evicts_before;
    cache->entries = ph_zalloc(cache->options.entries_max * options->entry_size);
    cache->places = ph_zalloc(sets * sizeof *cache->places);
}

void ph_cache_fini(struct ph_cache *cache)
{
    free(cache->entries);
    free(cache->places);
    *cache = (struct ph_cache){0};
}

static struct ph_cache_entry *choose_victim(struct ph_cache *cache, uint32_t hash, uint64_t now)
{
    uint32_t *place = ph_cache_place(cache, hash);
    if (*place == 0) {
        *place = ++cache->used_set_count;
    }
    uint8_t *set = ph_cache_set(cache, hash);
    struct ph_cache_entry *victim = (void *)set;
    for (size_t way = 1; way < cache->options.ways && victim->expires > now; way++) {
        struct ph_cache_entry *entry = (void *)(set + way * cache->options.entry_size);
        if (entry->expires <= now || cache->options.evicts_before(entry, victim)) {
            victim = entry;
        }
    }
    return victim;
}

void *ph_cache_put(struct ph_cache *cache, uint32_t hash, ph_has_key *has_key, const void *key, uint64_t now,
                   const void *entry, void *out_replaced)
{
    struct ph_cache_entry *stored = ph_cache_peek(cache, hash, has_key, key);
    if (stored == NULL) {
        stored = choose_victim(cache, hash, now);
    }
    cache->count += stored->expires == 0 ? 1 : 0;
    if (out_replaced != NULL) {
        memcpy(out_replaced, stored, cache->options.entry_size);
    }
    memcpy(stored, entry, cache->options.entry_size);
    ph_cache_renew(cache, stored, now);
    return stored;
}

void ph_cache_renew(const struct ph_cache *cache, void *entry, uint64_t now)
{
    uint64_t expires = cache->options.ttl > UINT64_MAX - now ? UINT64_MAX : now + cache->options.ttl;
    /* 0 would mark the entry as free. */
    ((struct ph_cache_entry *)entry)->expires = expires == 0 ? 1 : expires;
}

void ph_cache_remove(struct ph_cache *cache, void *entry)
{
    ph_wipe(entry, cache->options.entry_size);
    cache->count--;
}

void ph_cache_clear(struct ph_cache *cache, void (*release)(void *entry))
{
    size_t cursor = 0;
    for (void *entry; (entry = ph_cache_next(cache, &cursor)) != NULL;) {
        if (release != NULL) {
            release(entry);
        }
        ph_cache_remove(cache, entry);
    }
}

void *ph_cache_next(const struct ph_cache *cache, size_t *cursor)
{
    while (cache->count > 0 && *cursor < (size_t)cache->used_set_count * cache->options.ways) {
        struct ph_cache_entry *entry = (void *)(cache->entries + (*cursor)++ * cache->options.entry_size);
        if (entry->expires != 0) {
            return entry;
        }
    }
    return NULL;
}
