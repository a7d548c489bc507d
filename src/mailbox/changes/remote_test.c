/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "mailbox/changes/log-private.h"

enum { CHANGES_MAX = 8 };

/* HISTORY has the changes of one message, oldest first: the kind (add, flag or expunge), and the lane, of which 0 is local.
 * KEPT has the positions of the changes that must be compared with the rows, newest first. */
static void expect_kept(const char *history, const char *kept)
{
    struct ph_change changes[CHANGES_MAX];
    char found[CHANGES_MAX + 1] = {0};
    const size_t count = (strlen(history) + 1) / 3;
    for (size_t i = 0; i < count; i++) {
        const char *word = history + (3 * i);
        changes[i] = (struct ph_change){.kind = word[0] == 'a'   ? PH_CHANGE_ADDED
                                                : word[0] == 'f' ? PH_CHANGE_FLAGGED
                                                                 : PH_CHANGE_EXPUNGED,
                                        .is_remote = word[1] != '0',
                                        .lane = (uint32_t)(word[1] - '0'),
                                        .time_us = i};
    }
    for (size_t i = ph_changes_keep_last_remote(changes, count); i-- > 0;) {
        found[i] = (char)('0' + changes[i].time_us);
    }
    assert_string_equal(found, kept);
}

static void a_flag_change_supersedes_only_one_of_its_own_datacenter(void **state)
{
    (void)state;
    expect_kept("f1 f1", "1");
    expect_kept("f1 f0", "0");
    expect_kept("f1 f2", "10");
    expect_kept("f2 f1 f0 f2 f1", "43");
}

static void a_flag_change_does_not_supersede_an_expunge(void **state)
{
    (void)state;
    expect_kept("e1 f0", "0");
    expect_kept("e1 f2", "10");
}

static void a_replaced_row_supersedes_all_earlier_changes(void **state)
{
    (void)state;
    expect_kept("a1 f2 e0", "");
    expect_kept("f1 e2 a1", "2");
    expect_kept("e1 a0 f0", "");
    expect_kept("a1 f2", "1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flag_change_supersedes_only_one_of_its_own_datacenter),
        cmocka_unit_test(a_flag_change_does_not_supersede_an_expunge),
        cmocka_unit_test(a_replaced_row_supersedes_all_earlier_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
