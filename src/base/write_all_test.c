/* SPDX-License-Identifier: Apache-2.0 */
#include "base/write_all.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

static void a_short_write_is_continued_until_it_fails(void **state)
{
    (void)state;
    static uint8_t more_than_fits[4 << 20];
    char start[3];
    int ends[2];
    assert_int_equal(pipe2(ends, O_NONBLOCK | O_CLOEXEC), 0);
    assert_true(ph_write_all(ends[1], PH_BYTES("")));
    assert_true(ph_write_all(ends[1], PH_BYTES("abc")));
    assert_false(ph_write_all(ends[1], ph_bytes_of(more_than_fits, sizeof more_than_fits)));
    assert_int_equal(errno, EAGAIN);
    assert_int_equal(read(ends[0], start, sizeof start), sizeof start);
    assert_memory_equal(start, "abc", sizeof start);
    close(ends[0]);
    close(ends[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_short_write_is_continued_until_it_fails)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
