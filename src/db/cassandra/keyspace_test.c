/* SPDX-License-Identifier: Apache-2.0 */
/* The errors that ph_cassandra_fail makes of the driver's texts, and the text of a profile. */
#include "db/cassandra/keyspace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "db/cassandra/profile_text.h"

#define UNAVAILABLE "Not enough nodes are alive to satisfy required consistency level (consistency: "

static void test_a_missing_datacenter_is_named(void **state)
{
    struct ph_error err = {0};
    (void)state;
    assert_int_equal(ph_cassandra_fail(&err, PH_CQL_UNAVAILABLE, true, "USER_PUT",
                                       UNAVAILABLE
                                       "EachQuorum, required: 1, alive: 0), Error message: "
                                       "Cannot achieve consistency level EACH_QUORUM in DC milan"),
                     PH_EUNAVAILABLE);
    assert_string_equal(err.text, "datacenter milan is unreachable or has no quorum: "
                                  "try again when every datacenter responds (USER_PUT)");
}

static void test_a_write_that_timed_out_keeps_its_unknown_outcome(void **state)
{
    struct ph_error err = {0};
    (void)state;
    assert_int_equal(
        ph_cassandra_fail(&err, PH_CQL_TIMEOUT, true, "USER_PUT", "(consistency: EachQuorum, received: 1"),
        PH_EUNKNOWN_OUTCOME);
    assert_string_equal(err.text,
                        "a datacenter timed out: try again when every datacenter responds (USER_PUT)");
}

static void test_a_local_failure_keeps_the_drivers_text(void **state)
{
    struct ph_error err = {0};
    (void)state;
    assert_int_equal(
        ph_cassandra_fail(&err, PH_CQL_UNAVAILABLE, false, "USER_GET", UNAVAILABLE "LocalQuorum"),
        PH_EUNAVAILABLE);
    assert_string_equal(err.text, "USER_GET: " UNAVAILABLE "LocalQuorum");
}

static void test_a_profile_is_split_at_its_slashes(void **state)
{
    static const struct {
        const char *value;
        const char *name;
        uint64_t format;
        bool is_encrypted;
    } cases[] = {
        {"lwt-free/format-12", "lwt-free", 12, false},
        {"lwt/format-13/encrypted/x", "lwt", 13, true},
        {"lwt/encrypted", "lwt", 0, true},
        {"format-12", "format-12", 0, false},
        {"lwt/format-/", "lwt", 0, false},
        {"lwt/format-12x/unencrypted", "lwt", 0, false},
        {"//", "", 0, false},
        {"", "", 0, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct ph_cassandra_profile_text text =
            ph_cassandra_profile_parse(ph_bytes_str(cases[i].value));
        assert_true(ph_bytes_eq(text.name, ph_bytes_str(cases[i].name)));
        assert_int_equal(text.format, cases[i].format);
        assert_int_equal(text.is_encrypted, cases[i].is_encrypted);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_profile_is_split_at_its_slashes),
        cmocka_unit_test(test_a_missing_datacenter_is_named),
        cmocka_unit_test(test_a_write_that_timed_out_keeps_its_unknown_outcome),
        cmocka_unit_test(test_a_local_failure_keeps_the_drivers_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
