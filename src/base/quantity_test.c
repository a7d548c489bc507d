/* SPDX-License-Identifier: Apache-2.0 */
#include "base/quantity.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

static void quantities_are_converted_or_refused(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *unit;
        enum ph_quantity_result result;
        uint64_t number;
    } cases[] = {
        {"25", "bytes", PH_QUANTITY_OK, 25},
        {"25M", "bytes", PH_QUANTITY_OK, 25 << 20},
        {"25m", "bytes", PH_QUANTITY_OK, 25 << 20},
        {"25 MB", "bytes", PH_QUANTITY_OK, 25 << 20},
        {"5GiB", "bytes", PH_QUANTITY_OK, UINT64_C(5) << 30},
        {"64M", "KiB", PH_QUANTITY_OK, 65536},
        {"5d", "seconds", PH_QUANTITY_OK, 432000},
        {"5m", "seconds", PH_QUANTITY_OK, 300},
        {"0d", "days", PH_QUANTITY_OK, 0},
        {"48 hours", "days", PH_QUANTITY_OK, 2},
        {"2s", "milliseconds", PH_QUANTITY_OK, 2000},
        {"250ms", "milliseconds", PH_QUANTITY_OK, 250},
        {"7", "messages", PH_QUANTITY_OK, 7},
        {"", "bytes", PH_QUANTITY_INVALID, 0},
        {"M", "bytes", PH_QUANTITY_INVALID, 0},
        {"-1M", "bytes", PH_QUANTITY_INVALID, 0},
        {"5 ", "bytes", PH_QUANTITY_INVALID, 0},
        {"1.5", "bytes", PH_QUANTITY_INVALID, 0},
        {"1h30m", "seconds", PH_QUANTITY_INVALID, 0},
        {"5d", "bytes", PH_QUANTITY_WRONG_KIND, 0},
        {"5M", "seconds", PH_QUANTITY_WRONG_KIND, 0},
        {"5K", "messages", PH_QUANTITY_WRONG_KIND, 0},
        {"5d", "", PH_QUANTITY_WRONG_KIND, 0},
        {"1.5G", "bytes", PH_QUANTITY_OK, 1610612736},
        {"0.01 MB", "KiB", PH_QUANTITY_OK, 10},
        {"1.5K", "KiB", PH_QUANTITY_DECIMAL, 0},
        {"1.500G", "bytes", PH_QUANTITY_DECIMAL, 0},
        {"1,5G", "bytes", PH_QUANTITY_DECIMAL, 0},
        {"1.G", "bytes", PH_QUANTITY_DECIMAL, 0},
        {"1..5G", "bytes", PH_QUANTITY_DECIMAL, 0},
        {"1.5h", "seconds", PH_QUANTITY_DECIMAL, 0},
        {"1,5h", "seconds", PH_QUANTITY_DECIMAL, 0},
        {"36h", "days", PH_QUANTITY_FRACTION, 0},
        {"6m", "days", PH_QUANTITY_FRACTION, 0},
        {"100B", "KiB", PH_QUANTITY_FRACTION, 0},
        {"16777216T", "bytes", PH_QUANTITY_OVERFLOW, 0},
        {"99999999999999999999", "days", PH_QUANTITY_OVERFLOW, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t number = 0;
        const enum ph_quantity_result result =
            ph_quantity_parse(ph_bytes_str(cases[i].text), cases[i].unit, &number);
        if (result != cases[i].result || (result == PH_QUANTITY_OK && number != cases[i].number)) {
            fail_msg("\"%s\" in %s: result %d, number %llu", cases[i].text, cases[i].unit, (int)result,
                     (unsigned long long)number);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(quantities_are_converted_or_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
