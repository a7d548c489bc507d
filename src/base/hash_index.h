/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An insert-only hash table from hashes to positions in an array that the caller owns. Use it instead of base/map.h for small
 * items that are never removed one by one: it needs no allocation per item, and the array may move.
 *
 *     struct ph_hash_probe probe = ph_hash_index_probe(&index, hash);
 *     for (uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
 *         if (has_key(&items[*at], key)) ...
 *     }
 *
 * It uses linear probing and is at most half full. A zeroed index is empty and holds no memory. Adding invalidates probes and
 * the pointers that they returned. Threads: one at a time.
 */
#ifndef PH_BASE_HASH_INDEX_H
#define PH_BASE_HASH_INDEX_H

#include "base/hash.h"

#define PH_HASH_SLOT_USED UINT32_C(0x80000000)

struct ph_hash_slot {
    uint32_t tag; /* the hash with PH_HASH_SLOT_USED set; 0: free */
    uint32_t position;
};

struct ph_hash_index {
    struct ph_hash_slot *slots;
    size_t slot_count; /* a power of two, or 0 */
    size_t count;
};

struct ph_hash_probe {
    struct ph_hash_slot *slots;
    size_t mask;
    size_t at;
    uint32_t tag;
};

/* Allocates enough slots for COUNT positions in total. */
void ph_hash_index_reserve(struct ph_hash_index *index, size_t count);
/* Adds POSITION without checking whether its key is present. */
void ph_hash_index_add(struct ph_hash_index *index, uint32_t hash, uint32_t position);
/* Removes all positions and keeps the memory. */
void ph_hash_index_clear(struct ph_hash_index *index);
void ph_hash_index_fini(struct ph_hash_index *index);

static inline struct ph_hash_probe ph_hash_index_probe(const struct ph_hash_index *index, uint32_t hash)
{
    const uint32_t tag = hash | PH_HASH_SLOT_USED;
    return (struct ph_hash_probe){index->slots, index->slot_count - 1, tag, tag};
}

/* Returns the next candidate position, or NULL. The caller compares the keys, and may overwrite the position. */
static inline uint32_t *ph_hash_probe_next(struct ph_hash_probe *probe)
{
    while (probe->slots != NULL && probe->slots[probe->at & probe->mask].tag != 0) {
        struct ph_hash_slot *slot = &probe->slots[probe->at++ & probe->mask];
        if (slot->tag == probe->tag) {
            return &slot->position;
        }
    }
    return NULL;
}

#endif
