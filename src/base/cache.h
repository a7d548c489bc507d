/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A set-associative cache with a fixed number of entries, a TTL, and hit and miss counts. It allocates once, in ph_cache_init.
 * Sets are laid out in the order of their first use, so the resident memory follows the number of entries, not the capacity.
 *
 * An entry is a struct of the caller's that has a struct ph_cache_entry as its first member and holds its own key. The hash of the
 * key selects a set of `ways` entries. A new entry replaces the one with the same key, else a free or expired one, else the first
 * in eviction order. With one way, the newest entry of a set always wins.
 *
 * The caller passes the time, in the unit of the TTL, so that it can read the clock before it takes its lock. An expired entry
 * stays until it is replaced or removed. The cache never frees what an entry points to: ph_cache_put returns the replaced entry,
 * so that the caller can free it after unlocking. Removed entries are wiped.
 * Threads: one at a time, lookups included; the owner provides the lock.
 */
#ifndef PH_BASE_CACHE_H
#define PH_BASE_CACHE_H

#include "base/hash.h"

#define PH_CACHE_FOREVER UINT64_MAX

struct ph_cache_entry {
    uint64_t expires; /* the first time at which it is expired; 0: free */
};

struct ph_cache_options {
    size_t entry_size;
    size_t entries_max; /* rounded up to whole sets; at least one set */
    unsigned ways;      /* at least 1 */
    uint64_t ttl;       /* in the unit of the times passed in; PH_CACHE_FOREVER: entries do not expire */
    /* Reports whether to evict the unexpired entry A before B. NULL: evict the one that expires first. */
    bool (*evicts_before)(const void *a, const void *b);
};

struct ph_cache {
    struct ph_cache_options options;
    uint8_t *entries;
    uint32_t *places; /* by set: its position in `entries`, from 1; 0: never used */
    uint32_t set_count;
    uint32_t used_set_count;
    size_t count; /* used entries, expired ones included */
    uint64_t hits;
    uint64_t misses;
};

void ph_cache_init(struct ph_cache *cache, const struct ph_cache_options *options);
/* Frees the table. Call ph_cache_clear first if entries own memory or hold secrets. */
void ph_cache_fini(struct ph_cache *cache);

/* Stores a copy of ENTRY, whose key is KEY, for the TTL from NOW, and returns the copy. Unless OUT_REPLACED is NULL, it receives
 * the replaced entry, which is all zeros if it was free. It must not be ENTRY. */
void *ph_cache_put(struct ph_cache *cache, uint32_t hash, ph_has_key *has_key, const void *key, uint64_t now,
                   const void *entry, void *out_replaced);
/* Restarts the TTL of a stored entry. */
void ph_cache_renew(const struct ph_cache *cache, void *entry, uint64_t now);
/* Removes a stored entry. */
void ph_cache_remove(struct ph_cache *cache, void *entry);
/* Removes all entries, after calling RELEASE for each unless it is NULL. */
void ph_cache_clear(struct ph_cache *cache, void (*release)(void *entry));
/* Returns the next used entry, expired or not, or NULL at the end. *CURSOR starts at 0 and stays valid across changes. */
void *ph_cache_next(const struct ph_cache *cache, size_t *cursor);

static inline uint32_t *ph_cache_place(const struct ph_cache *cache, uint32_t hash)
{
    const uint32_t sets = cache->set_count;
    return &cache->places[(sets & (sets - 1)) == 0 ? hash & (sets - 1) : hash % sets];
}

/* Returns the first entry of the set for HASH, or NULL if that set was never used. */
static inline uint8_t *ph_cache_set(const struct ph_cache *cache, uint32_t hash)
{
    const size_t place = *ph_cache_place(cache, hash);
    return place == 0 ? NULL : cache->entries + (place - 1) * cache->options.ways * cache->options.entry_size;
}

/* Returns the entry with KEY even if it is expired, or NULL. Counts neither a hit nor a miss. */
static inline void *ph_cache_peek(const struct ph_cache *cache, uint32_t hash, ph_has_key *has_key,
                                  const void *key)
{
    uint8_t *set = ph_cache_set(cache, hash);
    for (size_t way = 0; set != NULL && way < cache->options.ways; way++) {
        struct ph_cache_entry *entry = (void *)(set + way * cache->options.entry_size);
        if (entry->expires != 0 && has_key(entry, key)) {
            return entry;
        }
    }
    return NULL;
}

/* Returns the unexpired entry with KEY, or NULL, and counts a hit or a miss. */
static inline void *ph_cache_get(struct ph_cache *cache, uint32_t hash, ph_has_key *has_key, const void *key,
                                 uint64_t now)
{
    struct ph_cache_entry *entry = ph_cache_peek(cache, hash, has_key, key);
    if (entry == NULL || entry->expires <= now) {
        cache->misses++;
        return NULL;
    }
    cache->hits++;
    return entry;
}

#endif
