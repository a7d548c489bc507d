/* SPDX-License-Identifier: Apache-2.0 */
#include "base/map.h"

#include <assert.h>
#include <stdlib.h>

#include "base/arena.h"
#include "base/mem.h"

enum { BUCKETS_MIN = 16 };

static void link_node(struct ph_map *map, struct ph_map_node *node)
{
    struct ph_map_node **bucket = &map->buckets[node->hash & (map->bucket_count - 1)];
    node->next = *bucket;
    node->previous = bucket;
    if (node->next != NULL) {
        node->next->previous = &node->next;
    }
    *bucket = node;
}

static void resize(struct ph_map *map, size_t bucket_count)
{
    assert(bucket_count > 0 && (bucket_count & (bucket_count - 1)) == 0);
    struct ph_map_node **old = map->buckets;
    size_t old_count = map->bucket_count;
    size_t bytes = bucket_count * sizeof(struct ph_map_node *);
    map->buckets = map->arena != NULL ? ph_arena_zalloc(map->arena, bytes) : ph_zalloc(bytes);
    map->bucket_count = bucket_count;
    for (size_t i = 0; i < old_count; i++) {
        struct ph_map_node *next;
        for (struct ph_map_node *node = old[i]; node != NULL; node = next) {
            next = node->next;
            link_node(map, node);
        }
    }
    if (map->arena == NULL) {
        free(old);
    }
}

void ph_map_init(struct ph_map *map, size_t bucket_count)
{
    *map = (struct ph_map){0};
    resize(map, bucket_count);
}

void ph_map_init_fixed(struct ph_map *map, size_t bucket_count)
{
    ph_map_init(map, bucket_count);
    map->is_fixed = true;
}

void ph_map_fini(struct ph_map *map, void (*release)(void *item))
{
    struct ph_map_node *node = release == NULL ? NULL : ph_map_first(map);
    while (node != NULL) {
        struct ph_map_node *next = ph_map_next(map, node);
        release(node);
        node = next;
    }
    if (map->arena == NULL) {
        free(map->buckets);
    }
    *map = (struct ph_map){0};
}

void ph_map_add(struct ph_map *map, struct ph_map_node *node, uint32_t hash)
{
    if (map->count == map->bucket_count && !map->is_fixed) {
        resize(map, map->bucket_count == 0 ? BUCKETS_MIN : map->bucket_count * 2);
    }
    node->hash = hash;
    link_node(map, node);
    map->count++;
}

void ph_map_remove(struct ph_map *map, struct ph_map_node *node)
{
    *node->previous = node->next;
    if (node->next != NULL) {
        node->next->previous = node->previous;
    }
    *node = (struct ph_map_node){0};
    map->count--;
}

static struct ph_map_node *first_from(const struct ph_map *map, size_t bucket)
{
    while (bucket < map->bucket_count && map->buckets[bucket] == NULL) {
        bucket++;
    }
    return bucket < map->bucket_count ? map->buckets[bucket] : NULL;
}

void *ph_map_first(const struct ph_map *map)
{
    return map->count == 0 ? NULL : first_from(map, 0);
}

void *ph_map_next(const struct ph_map *map, const struct ph_map_node *node)
{
    return node->next != NULL ? node->next : first_from(map, (node->hash & (map->bucket_count - 1)) + 1);
}
