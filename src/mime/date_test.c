/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "mime/date.h"

static void check(uint64_t seconds, const char *text)
{
    struct ph_buf out = PH_BUF(64);
    ph_date_put(&out, seconds * 1000000 + 999999);
    assert_string_equal(ph_buf_cstr(&out), text);
    ph_buf_fini(&out);
}

static void test_dates(void **state)
{
    (void)state;
    check(0, "Thu, 1 Jan 1970 00:00:00 +0000");
    check(951782400, "Tue, 29 Feb 2000 00:00:00 +0000");
    check(1795379700, "Sun, 22 Nov 2026 20:35:00 +0000");
    check(4102444799, "Thu, 31 Dec 2099 23:59:59 +0000");
    check(253402300800, "Thu, 1 Jan 1970 00:00:00 +0000");
}

static void test_zones(void **state)
{
    (void)state;
    struct ph_buf out = PH_BUF(256);
    ph_date_put_zone(&out, 1795379700, 330);
    ph_buf_byte(&out, '|');
    ph_date_put_zone(&out, 1795379700, -90);
    ph_buf_byte(&out, '|');
    ph_date_put_zone(&out, 0, -60);
    ph_buf_byte(&out, '|');
    ph_date_put_zone(&out, -2209161600, 0);
    assert_string_equal(ph_buf_cstr(&out), "Mon, 23 Nov 2026 02:05:00 +0530|Sun, 22 Nov 2026 19:05:00 -0130|"
                                           "Wed, 31 Dec 1969 23:00:00 -0100|Sat, 30 Dec 1899 00:00:00 +0000");
    ph_buf_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_dates), cmocka_unit_test(test_zones)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
