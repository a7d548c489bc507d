/* SPDX-License-Identifier: Apache-2.0 */
/* The errors that ph_cassandra_fail makes of the driver's texts. */
#include "db/cassandra/keyspace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_missing_datacenter_is_named),
        cmocka_unit_test(test_a_write_that_timed_out_keeps_its_unknown_outcome),
        cmocka_unit_test(test_a_local_failure_keeps_the_drivers_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
