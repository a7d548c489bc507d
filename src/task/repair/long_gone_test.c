/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/long_gone.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void only_the_uids_in_a_range_are_gone(void **state)
{
    (void)state;
    struct ph_gone_range ranges[] = {{1, 2}, {4, 4}, {7, 9}, {11, 11}};
    const struct ph_long_gone gone = {.ranges = ranges, .count = sizeof ranges / sizeof ranges[0]};
    const char wanted[] = "-xx-x--xxx-x-";
    for (uint64_t uid = 0; wanted[uid] != '\0'; uid++) {
        assert_int_equal(ph_long_gone_has(&gone, uid), wanted[uid] == 'x');
        assert_false(ph_long_gone_has(&(struct ph_long_gone){0}, uid));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_uids_in_a_range_are_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
