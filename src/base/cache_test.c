/* SPDX-License-Identifier: Apache-2.0 */
#include "base/cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { KEYS = 60, STEPS = 20000, TTL = 150 };

struct entry {
    struct ph_cache_entry entry;
    unsigned key;
    unsigned value; /* never 0 */
};

/* What the cache must hold, by key. A key is its own hash. */
struct model {
    struct ph_cache cache;
    unsigned sets;
    unsigned ways;
    bool evicts_by_value;
    unsigned values[KEYS]; /* 0: absent */
    uint64_t expires[KEYS];
    uint64_t hits;
    uint64_t misses;
};

static bool has_key(const void *item, const void *key)
{
    return ((const struct entry *)item)->key == *(const unsigned *)key;
}

static bool has_smaller_value(const void *a, const void *b)
{
    return ((const struct entry *)a)->value < ((const struct entry *)b)->value;
}

/* Checks that storing the absent KEY was allowed to replace REPLACED. */
static void check_eviction(const struct model *model, unsigned key, const struct entry *replaced,
                           uint64_t now)
{
    if (replaced->value == 0) {
        return;
    }
    assert_int_equal(replaced->key % model->sets, key % model->sets);
    assert_int_equal(replaced->value, model->values[replaced->key]);
    if (model->expires[replaced->key] <= now) {
        return;
    }
    unsigned live = 0;
    for (unsigned other = key % model->sets; other < KEYS; other += model->sets) {
        if (model->values[other] != 0 && model->expires[other] > now) {
            live++;
            assert_true(model->evicts_by_value ? replaced->value <= model->values[other]
                                               : model->expires[replaced->key] <= model->expires[other]);
        }
    }
    assert_int_equal(live, model->ways);
}

static void put(struct model *model, unsigned key, unsigned value, uint64_t now)
{
    struct entry replaced;
    ph_cache_put(&model->cache, key, has_key, &key, now, &(struct entry){.key = key, .value = value},
                 &replaced);
    if (model->values[key] != 0) {
        assert_true(replaced.key == key && replaced.value == model->values[key]);
    } else {
        check_eviction(model, key, &replaced, now);
    }
    if (replaced.value != 0) {
        model->values[replaced.key] = 0;
    }
    model->values[key] = value;
    model->expires[key] = now + TTL;
}

static void get(struct model *model, unsigned key, uint64_t now)
{
    const struct entry *entry = ph_cache_get(&model->cache, key, has_key, &key, now);
    const unsigned expected = model->expires[key] > now ? model->values[key] : 0;
    assert_int_equal(entry == NULL ? 0 : entry->value, expected);
    model->hits += expected != 0 ? 1 : 0;
    model->misses += expected == 0 ? 1 : 0;
}

static void check_content(const struct model *model)
{
    size_t expected = 0;
    for (unsigned key = 0; key < KEYS; key++) {
        expected += model->values[key] != 0 ? 1 : 0;
    }
    size_t found = 0;
    size_t cursor = 0;
    for (const struct entry *entry; (entry = ph_cache_next(&model->cache, &cursor)) != NULL; found++) {
        assert_int_equal(entry->value, model->values[entry->key]);
    }
    assert_int_equal(found, expected);
    assert_int_equal(model->cache.count, expected);
    assert_true(found <= model->sets * model->ways);
    assert_int_equal(model->cache.hits, model->hits);
    assert_int_equal(model->cache.misses, model->misses);
}

static void compare_with_model(unsigned entries_max, unsigned ways, unsigned sets, bool evicts_by_value)
{
    unsigned short seed[3] = {10, 11, 12};
    struct model model = {.sets = sets, .ways = ways, .evicts_by_value = evicts_by_value};
    ph_cache_init(&model.cache,
                  &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                             .entries_max = entries_max,
                                             .ways = ways,
                                             .ttl = TTL,
                                             .evicts_before = evicts_by_value ? has_smaller_value : NULL});
    uint64_t now = 0;
    for (unsigned step = 0; step < STEPS; step++) {
        now += (uint64_t)nrand48(seed) % 3;
        const unsigned key = (unsigned)nrand48(seed) % KEYS;
        const long action = nrand48(seed) % 1000;
        struct entry *entry = ph_cache_peek(&model.cache, key, has_key, &key);
        assert_int_equal(entry != NULL, model.values[key] != 0);
        if (action < 400) {
            put(&model, key, 1 + (unsigned)nrand48(seed) % 1000, now);
        } else if (action < 450 && entry != NULL) {
            ph_cache_remove(&model.cache, entry);
            model.values[key] = 0;
        } else if (action < 500 && entry != NULL) {
            ph_cache_renew(&model.cache, entry, now);
            model.expires[key] = now + TTL;
        } else if (action == 999) {
            ph_cache_clear(&model.cache, NULL);
            memset(model.values, 0, sizeof model.values);
        } else {
            get(&model, key, now);
        }
        check_content(&model);
    }
    assert_true(model.hits > 0 && model.misses > 0);
    ph_cache_fini(&model.cache);
}

static void random_operations_match_the_model(void **state)
{
    (void)state;
    compare_with_model(16, 1, 16, false);
    compare_with_model(17, 8, 3, false);
    compare_with_model(0, 8, 1, false);
    compare_with_model(16, 4, 4, true);
}

static void release(void *entry)
{
    static const struct entry wiped = {0};
    assert_memory_not_equal(entry, &wiped, sizeof wiped);
    function_called();
}

static void clear_releases_and_wipes_entries_that_never_expire(void **state)
{
    (void)state;
    static const struct entry wiped[4] = {0};
    struct ph_cache cache;
    ph_cache_init(&cache, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                     .entries_max = 4,
                                                     .ways = 2,
                                                     .ttl = PH_CACHE_FOREVER});
    for (unsigned key = 0; key < 3; key++) {
        ph_cache_put(&cache, key, has_key, &key, 1000, &(struct entry){.key = key, .value = 5}, NULL);
        assert_non_null(ph_cache_get(&cache, key, has_key, &key, UINT64_MAX - 1));
    }
    expect_function_calls(release, 3);
    ph_cache_clear(&cache, release);
    assert_memory_equal(cache.entries, wiped, sizeof wiped);
    ph_cache_fini(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_operations_match_the_model),
        cmocka_unit_test(clear_releases_and_wipes_entries_that_never_expire),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
