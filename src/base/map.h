/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A chained hash table of items that the caller allocates and frees. Each item has a struct ph_map_node as its first member,
 * holds its own key, and does not move while it is in the map. Several items may have the same key; their order is unspecified.
 *
 * The map allocates only its buckets, and doubles them when it has as many items as buckets. A zeroed map is empty and holds no
 * memory. The caller supplies the hash (base/hash.h) and the key comparison, which the compiler inlines.
 * Threads: one at a time; the owner provides the lock.
 */
#ifndef PH_BASE_MAP_H
#define PH_BASE_MAP_H

#include "base/hash.h"

struct ph_arena;

struct ph_map_node {
    struct ph_map_node *next;      /* in the same bucket */
    struct ph_map_node **previous; /* the pointer to this node */
    uint32_t hash;
};

struct ph_map {
    struct ph_map_node **buckets;
    size_t bucket_count; /* a power of two, or 0 */
    size_t count;
    bool is_fixed; /* the bucket count never changes */
    struct ph_arena *
        arena; /* if set before the first item is added, buckets come from it and the map needs no ph_map_fini */
};

/* Allocates the first buckets. BUCKET_COUNT is a power of two. */
void ph_map_init(struct ph_map *map, size_t bucket_count);
/* Like ph_map_init, but chains get longer instead of the table growing: for an owner that evicts items bucket by bucket. */
void ph_map_init_fixed(struct ph_map *map, size_t bucket_count);
/* Calls RELEASE, unless it is NULL, for each remaining item, and leaves a zeroed map. */
void ph_map_fini(struct ph_map *map, void (*release)(void *item));

/* Adds an item without checking whether its key is present. */
void ph_map_add(struct ph_map *map, struct ph_map_node *node, uint32_t hash);
/* Removes an item that is in the map, in constant time. */
void ph_map_remove(struct ph_map *map, struct ph_map_node *node);

/* Iterates over all items; NULL ends the iteration. Do not add items during it. To remove the current item, get the next first. */
void *ph_map_first(const struct ph_map *map);
void *ph_map_next(const struct ph_map *map, const struct ph_map_node *node);

/* Returns the first node in the bucket of HASH, or NULL. */
static inline struct ph_map_node *ph_map_bucket(const struct ph_map *map, uint32_t hash)
{
    return map->count == 0 ? NULL : map->buckets[hash & (map->bucket_count - 1)];
}

/* Returns the first item with KEY in the chain that starts at NODE, or NULL. */
static inline void *ph_map_find_from(struct ph_map_node *node, uint32_t hash, ph_has_key *has_key,
                                     const void *key)
{
    while (node != NULL && (node->hash != hash || !has_key(node, key))) {
        node = node->next;
    }
    return node;
}

/* Returns an item with KEY, or NULL. */
static inline void *ph_map_find(const struct ph_map *map, uint32_t hash, ph_has_key *has_key, const void *key)
{
    return ph_map_find_from(ph_map_bucket(map, hash), hash, has_key, key);
}

/* Returns the next item with KEY after NODE, which has that key, or NULL. */
static inline void *ph_map_find_next(const struct ph_map_node *node, ph_has_key *has_key, const void *key)
{
    return ph_map_find_from(node->next, node->hash, has_key, key);
}

#endif
