/* SPDX-License-Identifier: Apache-2.0 */
#include "base/map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/arena.h"

enum { ITEMS = 400, KEYS = 150, STEPS = 10000 };

struct item {
    struct ph_map_node node;
    unsigned key;
    bool is_present; /* the model */
};

static bool has_key(const void *item, const void *key)
{
    return ((const struct item *)item)->key == *(const unsigned *)key;
}

/* Gives every two keys the same hash. */
static uint32_t hash_of(unsigned key)
{
    return key / 2 * 7;
}

static void release(void *ptr)
{
    struct item *item = ptr;
    assert_true(item->is_present);
    item->is_present = false;
}

static void check_key(const struct ph_map *map, const struct item *items, unsigned key)
{
    size_t expected = 0;
    for (size_t i = 0; i < ITEMS; i++) {
        expected += items[i].is_present && items[i].key == key ? 1 : 0;
    }
    size_t found = 0;
    for (const struct item *item = ph_map_find(map, hash_of(key), has_key, &key); item != NULL;
         item = ph_map_find_next(&item->node, has_key, &key)) {
        assert_true(item->is_present && item->key == key);
        found++;
    }
    assert_int_equal(found, expected);
}

/* Checks that iteration visits each item once, while it removes the items with key REMOVED. */
static void check_iteration(struct ph_map *map, struct item *items, unsigned removed)
{
    bool is_pending[ITEMS];
    size_t pending = 0;
    for (size_t i = 0; i < ITEMS; i++) {
        is_pending[i] = items[i].is_present;
        pending += is_pending[i] ? 1 : 0;
    }
    assert_int_equal(map->count, pending);
    struct item *next;
    for (struct item *item = ph_map_first(map); item != NULL; item = next) {
        next = ph_map_next(map, &item->node);
        assert_true(is_pending[item - items]);
        is_pending[item - items] = false;
        pending--;
        if (item->key == removed) {
            ph_map_remove(map, &item->node);
            item->is_present = false;
        }
    }
    assert_int_equal(pending, 0);
}

static void compare_with_model(struct ph_map *map)
{
    unsigned short seed[3] = {4, 5, 6};
    struct item items[ITEMS] = {0};
    const size_t first_bucket_count = map->bucket_count;
    check_key(map, items, 0);
    check_iteration(map, items, 0);
    for (unsigned step = 0; step < STEPS; step++) {
        struct item *item = &items[nrand48(seed) % ITEMS];
        if (item->is_present) {
            ph_map_remove(map, &item->node);
        } else {
            item->key = (unsigned)nrand48(seed) % KEYS;
            ph_map_add(map, &item->node, hash_of(item->key));
        }
        item->is_present = !item->is_present;
        check_key(map, items, item->key);
        check_iteration(map, items, (unsigned)nrand48(seed) % (KEYS * 10));
        assert_true(map->is_fixed ? map->bucket_count == first_bucket_count
                                  : map->count <= map->bucket_count);
    }
    ph_map_fini(map, release);
    check_iteration(map, items, 0);
}

static void a_zeroed_map_matches_the_model(void **state)
{
    (void)state;
    compare_with_model(&(struct ph_map){0});
}

static void a_fixed_map_matches_the_model(void **state)
{
    (void)state;
    struct ph_map map;
    ph_map_init_fixed(&map, 8);
    compare_with_model(&map);
}

static void a_map_in_an_arena_matches_the_model(void **state)
{
    (void)state;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    compare_with_model(&(struct ph_map){.arena = &arena});
    ph_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_zeroed_map_matches_the_model),
        cmocka_unit_test(a_fixed_map_matches_the_model),
        cmocka_unit_test(a_map_in_an_arena_matches_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
