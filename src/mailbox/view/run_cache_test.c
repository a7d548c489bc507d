/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows that are kept: found by key, with all that was asked for, within their memory.
 */
#include "mailbox/view/run_cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "mailbox/view/kept_rows.h"
#include "mailbox/view/view.h"

enum { ROWS = 10, BYTES_MAX = 16 * 1024 };

static const struct ph_uuid inbox = {{1}};
static const struct ph_uuid drafts = {{2}};

static void put(struct ph_run_cache *cache, const struct ph_uuid *mailbox, unsigned wants, uint64_t first)
{
    static const struct ph_listed_field index[2] = {{7, 3}, {9, 4}};
    struct ph_kept_row rows[ROWS];
    for (unsigned i = 0; i < ROWS; i++) {
        rows[i] = (struct ph_kept_row){
            .key = first + 2 * (uint64_t)i,
            .index = index,
            .field_count = i % 3,
            .envelope =
                (wants & PH_VIEW_WANT_ENVELOPE) != 0 ? PH_BYTES("fields") : (struct ph_bytes){NULL, 0},
            .structure =
                (wants & PH_VIEW_WANT_STRUCTURE) != 0 ? PH_BYTES("tree") : (struct ph_bytes){NULL, 0},
        };
    }
    ph_run_cache_put(cache, mailbox, ph_kept_rows_new(wants, rows, ROWS));
}

/* The first key of the run around KEY; 0: none, and the next begins at *OUT_NEXT. */
static uint64_t find(struct ph_run_cache *cache, const struct ph_uuid *mailbox, unsigned wants, uint64_t key,
                     uint64_t *out_next)
{
    struct ph_run *run = ph_run_cache_find(cache, mailbox, key, wants, out_next);
    uint64_t first = run == NULL ? 0 : run->first;
    ph_run_release(&run);
    return first;
}

static void a_run_is_found_by_its_keys(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    uint64_t next;
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 100);
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 10);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 10, &next), 10);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 28, &next), 10);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 29, &next), 0);
    assert_int_equal(next, 100);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 119, &next), 0);
    assert_true(next == UINT64_MAX);
    assert_int_equal(find(cache, &drafts, PH_VIEW_WANT_ENVELOPE, 10, &next), 0);
    ph_run_cache_free(&cache);
}

static void a_run_without_what_is_wanted_is_none(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    uint64_t next;
    unsigned both = PH_VIEW_WANT_ENVELOPE | PH_VIEW_WANT_STRUCTURE;
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 10);
    put(cache, &inbox, both, 100);
    assert_int_equal(find(cache, &inbox, both, 10, &next), 0);
    assert_int_equal(next, 100);
    /* Who has read more puts it in the place of what was there. */
    put(cache, &inbox, both, 12);
    assert_int_equal(find(cache, &inbox, both, 14, &next), 12);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 14, &next), 12);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 10, &next), 0);
    ph_run_cache_free(&cache);
}

static void octets_are_copied_and_outlive_the_run(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    uint64_t next;
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE | PH_VIEW_WANT_STRUCTURE, 10);
    struct ph_run *run = ph_run_cache_find(cache, &inbox, 10, PH_VIEW_WANT_STRUCTURE, &next);
    const struct ph_kept_row *rows = ((struct ph_kept_rows *)run)->rows;
    ph_run_cache_drop(cache, &inbox, run);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_STRUCTURE, 10, &next), 0);
    assert_true(ph_bytes_eq(rows[ROWS - 1].envelope, PH_BYTES("fields")));
    assert_true(ph_bytes_eq(rows[ROWS - 1].structure, PH_BYTES("tree")));
    assert_int_equal(rows[ROWS - 2].field_count, 2);
    assert_int_equal(rows[ROWS - 2].index[1].length, 9);
    assert_int_equal(rows[ROWS - 2].index[1].name, 4);
    ph_run_release(&run);
    ph_run_cache_free(&cache);
}

static void what_was_used_longest_ago_goes_first(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    uint64_t next;
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1);
    put(cache, &drafts, PH_VIEW_WANT_ENVELOPE, 1);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1, &next), 1);
    for (uint64_t first = 100; find(cache, &drafts, PH_VIEW_WANT_ENVELOPE, 1, &next) != 0; first += 100) {
        assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1, &next), 1);
        assert_true(first < 10000);
        put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, first);
    }
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1, &next), 1);
    /* One mailbox alone has no more room than all. */
    for (uint64_t first = 10000; first < 20000; first += 100) {
        put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, first);
    }
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1, &next), 1);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 19900, &next), 0);
    ph_run_cache_free(&cache);
}

static void a_mailbox_is_forgotten_alone(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    uint64_t next;
    put(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1);
    put(cache, &drafts, PH_VIEW_WANT_ENVELOPE, 1);
    ph_run_cache_forget(cache, &inbox);
    ph_run_cache_forget(cache, &inbox);
    assert_int_equal(find(cache, &inbox, PH_VIEW_WANT_ENVELOPE, 1, &next), 0);
    assert_int_equal(find(cache, &drafts, PH_VIEW_WANT_ENVELOPE, 1, &next), 1);
    ph_run_cache_free(&cache);
}

static void what_is_asked_for_again_is_due(void **state)
{
    (void)state;
    struct ph_run_cache *cache = ph_run_cache_new(BYTES_MAX);
    assert_false(ph_run_cache_is_due(cache, &inbox, 1, PH_VIEW_WANT_ENVELOPE));
    assert_false(ph_run_cache_is_due(cache, &drafts, 1, PH_VIEW_WANT_ENVELOPE));
    assert_false(ph_run_cache_is_due(cache, &inbox, 1, PH_VIEW_WANT_STRUCTURE));
    assert_true(ph_run_cache_is_due(cache, &inbox, 1, PH_VIEW_WANT_ENVELOPE));
    ph_run_cache_free(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_run_is_found_by_its_keys),
        cmocka_unit_test(a_run_without_what_is_wanted_is_none),
        cmocka_unit_test(octets_are_copied_and_outlive_the_run),
        cmocka_unit_test(what_was_used_longest_ago_goes_first),
        cmocka_unit_test(a_mailbox_is_forgotten_alone),
        cmocka_unit_test(what_is_asked_for_again_is_due),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
