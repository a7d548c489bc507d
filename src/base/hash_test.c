/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

/* The first test vector of the SipHash reference implementation: key 00..0f, empty input. */
static void keyed_hash_is_siphash(void **state)
{
    (void)state;
    static const uint8_t expected[] = {0x31, 0x0e, 0x0e, 0xdd};
    struct ph_hash_key key = {{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}};
    assert_int_equal(ph_hash_keyed(&key, PH_BYTES("")), ph_hash_digest(expected));
    key.bytes[0] = 1;
    assert_int_not_equal(ph_hash_keyed(&key, PH_BYTES("")), ph_hash_digest(expected));
}

static void pair_hashes_the_concatenation(void **state)
{
    (void)state;
    /* FNV-1a of "foobar" is 0x85944171f73967e8. */
    assert_int_equal(ph_hash_bytes(PH_BYTES("foobar")), 0x85944171U ^ 0xf73967e8U);
    assert_int_equal(ph_hash_pair(PH_BYTES("foo"), PH_BYTES("bar")), ph_hash_bytes(PH_BYTES("foobar")));
}

static void consecutive_time_uuids_spread_over_buckets(void **state)
{
    (void)state;
    enum { BUCKETS = 4096 };
    unsigned loads[BUCKETS] = {0};
    for (uint64_t i = 0; i < BUCKETS; i++) {
        const struct ph_uuid id = ph_uuid_first_of_us(UINT64_C(1700000000000000) + i);
        const unsigned load = ++loads[ph_hash_uuid(&id) % BUCKETS];
        assert_true(load <= 10);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keyed_hash_is_siphash),
        cmocka_unit_test(pair_hashes_the_concatenation),
        cmocka_unit_test(consecutive_time_uuids_spread_over_buckets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
