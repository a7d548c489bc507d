/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Slices against tables in memory that refuse as Cassandra does. tests/cassandra/test_slices.py has the real one.
 */
#include "db/cassandra/slices.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { ROWS = 400, PAGE_ROWS = 3, TOMBSTONES_MAX = 10, TABLES = 60 };

struct row {
    struct ph_value keys[PH_CQL_RANGES_MAX];
    bool is_live;
};

static bool is_behind(const struct ph_value *a, const struct ph_value *b)
{
    if (a->type != PH_VALUE_UUID) {
        return a->i64 > b->i64;
    }
    const uint64_t ticks[] = {ph_uuid_ticks(&a->uuid), ph_uuid_ticks(&b->uuid)};
    return ticks[0] != ticks[1] ? ticks[0] > ticks[1] : (int8_t)a->uuid.b[8] > (int8_t)b->uuid.b[8];
}

static bool is_asked(const struct ph_slices *slices, const struct row *row)
{
    for (unsigned i = 0; i < slices->count; i++) {
        const struct ph_slice *slice = &slices->ranges[i].slice;
        if (!is_behind(&row->keys[i], &slice->after) || is_behind(&row->keys[i], &slice->last)) {
            return false;
        }
    }
    return true;
}

/* Appends the pages of one slice to SEEN. False: the next one was refused. */
static bool read_slice(struct ph_slices *slices, const struct row *table, size_t *seen, size_t *seen_count)
{
    size_t in_page = 0;
    size_t tombstones = 0;
    for (size_t at = 0; at < ROWS; at++) {
        if (!is_asked(slices, &table[at])) {
            continue;
        }
        if (table[at].is_live) {
            assert_true(*seen_count + in_page < ROWS);
            seen[*seen_count + in_page++] = at;
        } else if (++tombstones > TOMBSTONES_MAX) {
            return false;
        }
        if (in_page == PAGE_ROWS) {
            *seen_count += in_page;
            in_page = tombstones = 0;
            for (unsigned i = 0; i < slices->count; i++) {
                slices->ranges[i].passed = table[at].keys[i];
            }
        }
    }
    *seen_count += in_page;
    return true;
}

/* Keys in bursts and far apart; of TimeUUIDs two have each time. */
static void fill(struct row *table, unsigned ranges, bool is_uuid, unsigned seed)
{
    int64_t token = INT64_MIN + 1;
    int64_t key = 0;
    for (size_t at = 0; at < ROWS; at++) {
        if (ranges == 2 && rand_r(&seed) % 40 == 0) {
            token += INT64_C(1) << rand_r(&seed) % 56;
            key = 0;
        }
        key += rand_r(&seed) % 20 == 0 ? INT64_C(1) << rand_r(&seed) % 52 : 1;
        struct ph_uuid id = ph_uuid_bound((uint64_t)key / 2, false);
        id.b[8] = (uint8_t)(0x90 + key % 2);
        table[at].keys[0] = ph_i64(token);
        table[at].keys[ranges - 1] =
            is_uuid ? ph_uuid_value(&id) : ph_i64(at + 1 == ROWS ? INT64_MAX : key - 100);
        table[at].is_live = rand_r(&seed) % 6 == 0;
    }
}

static void each_row_comes_once_and_in_order(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < TABLES; seed++) {
        struct row table[ROWS];
        struct ph_slices slices = {0};
        size_t seen[ROWS];
        size_t count = 0;
        unsigned refusals = 0;
        const bool is_uuid = seed % 2 == 0;
        if (seed % 4 >= 2) {
            ph_slices_add(&slices, false, ph_null(), ph_null());
        }
        ph_slices_add(&slices, is_uuid, ph_null(), ph_null());
        fill(table, slices.count, is_uuid, seed);
        do {
            for (; !read_slice(&slices, table, seen, &count); refusals++) {
                assert_true(ph_slices_narrow(&slices));
            }
        } while (ph_slices_next(&slices));
        assert_true(refusals > 0);
        size_t live = 0;
        for (size_t at = 0; at < ROWS; at++) {
            assert_true(!table[at].is_live || (live < count && seen[live++] == at));
        }
        assert_int_equal(live, count);
    }
}

static void what_is_not_refused_is_one_slice(void **state)
{
    (void)state;
    struct ph_slices slices = {0};
    assert_false(ph_slices_narrow(&slices) || ph_slices_next(&slices));
    ph_slices_add(&slices, false, ph_i64(7), ph_i64(1000));
    assert_false(ph_slices_next(&slices));
}

static void slices_stay_within_the_range_and_end_at_one_key(void **state)
{
    (void)state;
    struct ph_slices slices = {0};
    const struct ph_slice *slice = &slices.ranges[0].slice;
    ph_slices_add(&slices, false, ph_i64(7), ph_i64(1000));
    assert_true(ph_slices_narrow(&slices));
    assert_true(ph_slices_narrow(&slices));
    assert_false(ph_slices_narrow(&slices));
    int64_t last = 8;
    for (assert_int_equal(slice->last.i64, last); ph_slices_next(&slices); last = slice->last.i64) {
        assert_int_equal(slice->after.i64, last);
    }
    assert_int_equal(last, 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_comes_once_and_in_order),
        cmocka_unit_test(what_is_not_refused_is_one_slice),
        cmocka_unit_test(slices_stay_within_the_range_and_end_at_one_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
