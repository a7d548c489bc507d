/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rfc3339.h"

static void test_dates(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int64_t ms; /* -1: none */
        int zone;
    } dates[] = {
        {"2026-11-22T20:35:00Z", 1795379700000, 0},
        {"2026-11-22T20:35:00.25Z", 1795379700250, 0},
        {"2026-11-23T02:05:00+05:30", 1795379700000, 330},
        {"2026-11-22T19:05:00-01:30", 1795379700000, -90},
        {"2026-11-22T20:35:00", -1, 0},
        {"2026-11-22T20:35:00+24:00", -1, 0},
        {"2026-11-22T20:35:00+0100", -1, 0},
        {"2026-11-22", -1, 0},
        {"2026-11-31T00:00:00Z", -1, 0},
        {"2027-02-29T00:00:00Z", -1, 0},
        {"2028-02-29T00:00:00Z", 1835395200000, 0},
        {"2016-12-31T23:59:60Z", 1483228800000, 0},
        {"", -1, 0},
    };
    for (size_t i = 0; i < sizeof dates / sizeof dates[0]; i++) {
        int64_t ms = -1;
        int zone = 0;
        char text[PH_RFC3339_BYTES];
        assert_int_equal(ph_rfc3339_parse(dates[i].text, &ms, &zone), dates[i].ms >= 0);
        if (dates[i].ms >= 0) {
            assert_int_equal(ms, dates[i].ms);
            assert_int_equal(zone, dates[i].zone);
            ph_rfc3339_format(ms - ms % 1000, zone, text);
            assert_int_equal(ph_rfc3339_parse(text, &ms, NULL), true);
            assert_int_equal(ms, dates[i].ms - dates[i].ms % 1000);
        }
    }
}

static void test_what_no_calendar_has(void **state)
{
    (void)state;
    char text[PH_RFC3339_BYTES];
    ph_rfc3339_format(INT64_C(1) << 55, 0, text);
    assert_string_equal(text, "1970-01-01T00:00:00Z");
    ph_rfc3339_format(-(INT64_C(1) << 55), -60, text);
    assert_string_equal(text, "1970-01-01T00:00:00Z");
}

static void test_dates_before_1970(void **state)
{
    (void)state;
    char text[PH_RFC3339_BYTES];
    ph_rfc3339_format(0, -60, text);
    assert_string_equal(text, "1969-12-31T23:00:00-01:00");
    ph_rfc3339_format(-1, 0, text);
    assert_string_equal(text, "1969-12-31T23:59:59Z");
    ph_rfc3339_format(-62135596800000, 0, text);
    assert_string_equal(text, "0001-01-01T00:00:00Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_dates),
                                       cmocka_unit_test(test_what_no_calendar_has),
                                       cmocka_unit_test(test_dates_before_1970)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
