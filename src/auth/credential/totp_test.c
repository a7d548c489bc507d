/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <sodium.h>
#include <cmocka.h>

#include "auth/credential/totp.h"

#define SECRET PH_BYTES("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ") /* "12345678901234567890" */

/* RFC 6238 appendix B: the last six digits. */
static void test_the_values_of_the_rfc(void **state)
{
    static const struct {
        uint64_t unix_s;
        const char *code;
    } values[] = {{59, "287082"},         {1111111109, "081804"}, {1111111111, "050471"},
                  {1234567890, "005924"}, {2000000000, "279037"}, {20000000000, "353130"}};
    (void)state;
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        assert_int_equal(ph_totp_match(SECRET, ph_bytes_str(values[i].code), values[i].unix_s),
                         values[i].unix_s / 30);
    }
}

static void test_a_clock_may_be_one_step_off(void **state)
{
    const uint64_t at = 1234567890;
    (void)state;
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("005924"), at - 30), at / 30);
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("005924"), at + 59), at / 30);
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("005924"), at - 31), 0);
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("005924"), at + 60), 0);
}

static void test_malformed_input_matches_nothing(void **state)
{
    char secret[PH_TOTP_SECRET_CHARS + 1];
    (void)state;
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("5924"), 1234567890), 0);
    assert_int_equal(ph_totp_match(SECRET, PH_BYTES("+05924"), 1234567890), 0);
    assert_int_equal(ph_totp_match(PH_BYTES(""), PH_BYTES("005924"), 1234567890), 0);
    ph_totp_random(secret, PH_TOTP_SECRET_CHARS);
    assert_true(ph_totp_is_secret(ph_bytes_str(secret)));
    assert_false(ph_totp_is_secret(ph_bytes_str(secret + 1)));
    secret[7] = '1';
    assert_false(ph_totp_is_secret(ph_bytes_str(secret)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_values_of_the_rfc),
        cmocka_unit_test(test_a_clock_may_be_one_step_off),
        cmocka_unit_test(test_malformed_input_matches_nothing),
    };
    return sodium_init() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
