/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/merge/tally.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"

static struct ph_copy copy_of(uint8_t origin, uint8_t digest, uint32_t mailbox, uint64_t uid)
{
    return (struct ph_copy){.origin.b = {origin}, .digest.b = {digest}, .mailbox = mailbox, .uid = uid};
}

static void each_copy_stands_for_one(void **state)
{
    (void)state;
    struct ph_copy account[] = {copy_of(1, 9, 0, 1), copy_of(2, 9, 0, 2)};
    struct ph_copy source[] = {copy_of(3, 9, 0, 0), copy_of(4, 9, 0, 0), copy_of(2, 9, 0, 0)};
    struct ph_copy *pairs[3] = {0};
    struct ph_tally tally = {account, 2};
    ph_tally_subtract(&tally, PH_BY_ORIGIN, source, 3, pairs);
    assert_true(pairs[0] == NULL && pairs[1] == NULL && pairs[2] == &account[1]);
    ph_tally_subtract(&tally, PH_BY_DIGEST, source, 3, pairs);
    assert_true(pairs[0] == &account[0] && pairs[1] == NULL && pairs[2] == &account[1]);
    assert_false(source[1].is_paired);
    ph_tally_fini(&tally);
}

static void the_same_uid_and_then_the_same_mailbox_are_preferred(void **state)
{
    (void)state;
    struct ph_copy account[] = {copy_of(1, 0, 0, 7), copy_of(1, 0, 0, 8), copy_of(1, 0, 1, 7)};
    struct ph_copy source[] = {copy_of(1, 0, 2, 7), copy_of(1, 0, 0, 9), copy_of(1, 0, 0, 7)};
    struct ph_copy *pairs[3] = {0};
    struct ph_tally tally = {account, 3};
    ph_tally_subtract(&tally, PH_BY_ORIGIN, source, 3, pairs);
    assert_true(pairs[0] == &account[2] && pairs[1] == &account[1] && pairs[2] == &account[0]);
    ph_tally_fini(&tally);
}

static void what_is_unknown_or_taken_matches_nothing(void **state)
{
    (void)state;
    struct ph_copy account[] = {copy_of(0, 0, 0, 0), copy_of(1, 1, 0, 0), copy_of(2, 2, 0, 0)};
    struct ph_tally tally = {account, 3};
    account[2].is_paired = true;
    assert_null(ph_tally_find(&tally, &account[0], PH_BY_ORIGIN));
    assert_null(ph_tally_find(&tally, &account[0], PH_BY_DIGEST));
    assert_null(ph_tally_find(&tally, &account[1], PH_BY_ORIGIN | PH_BY_UID));
    assert_null(ph_tally_find(&tally, &account[2], PH_BY_ORIGIN));
    assert_ptr_equal(ph_tally_find(&tally, &account[1], PH_BY_ORIGIN), &account[1]);
    ph_tally_fini(&tally);
    tally = (struct ph_tally){0};
    assert_null(ph_tally_find(&tally, &account[1], PH_BY_ORIGIN));
    ph_tally_fini(&tally);
}

/* A search that passed the paired copies each time would take billions of steps. */
static void many_equal_copies_are_paired_in_order(void **state)
{
    (void)state;
    enum { COUNT = 100000 };
    struct ph_copy *account = ph_zalloc(COUNT * sizeof *account);
    const struct ph_copy wanted = copy_of(0, 1, 0, 0);
    struct ph_tally tally = {account, COUNT};
    for (size_t i = 0; i < COUNT; i++) {
        account[i] = wanted;
    }
    for (size_t i = 0; i < COUNT; i++) {
        assert_ptr_equal(ph_tally_find(&tally, &wanted, PH_BY_DIGEST), &account[i]);
        account[i].is_paired = true;
    }
    assert_null(ph_tally_find(&tally, &wanted, PH_BY_DIGEST));
    ph_tally_fini(&tally);
    free(account);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_copy_stands_for_one),
        cmocka_unit_test(the_same_uid_and_then_the_same_mailbox_are_preferred),
        cmocka_unit_test(what_is_unknown_or_taken_matches_nothing),
        cmocka_unit_test(many_equal_copies_are_paired_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
