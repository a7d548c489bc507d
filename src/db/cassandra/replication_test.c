/* SPDX-License-Identifier: Apache-2.0 */
/* ph_replication_compare against a search of all quorums. A set of replicas is a bit mask, whose low bits are the old replicas. */
#include "db/cassandra/replication.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { FACTOR_MAX = 7, PAIR_FACTOR_MAX = 4 };

struct factors {
    unsigned dc1;
    unsigned dc2;
};

static json_t *object_of(struct factors factors)
{
    json_t *object = json_object();
    if (factors.dc1 > 0) {
        json_object_set_new(object, "dc1", json_integer(factors.dc1));
    }
    if (factors.dc2 > 0) {
        json_object_set_new(object, "dc2", json_integer(factors.dc2));
    }
    return object;
}

static enum ph_replication_state compare(struct factors before, struct factors now, bool has_consensus)
{
    json_auto_t *complete = object_of(before);
    json_auto_t *actual = object_of(now);
    return ph_replication_compare(complete, actual, has_consensus);
}

static bool is_quorum(unsigned set, unsigned replicas)
{
    return 2 * (unsigned)__builtin_popcount(set) > replicas;
}

/* Reports whether a quorum of NOW replicas can avoid all of HOLDERS. */
static bool can_avoid(unsigned holders, unsigned now)
{
    for (unsigned read = 0; read < 1U << now; read++) {
        if (is_quorum(read, now) && (read & holders) == 0) {
            return true;
        }
    }
    return false;
}

/* Reports whether a local read can miss a write to a quorum of the old replicas. No server runs in a datacenter that had none. */
static bool can_miss_write(unsigned before, unsigned now)
{
    for (unsigned written = 0; written < 1U << before; written++) {
        if (is_quorum(written, before) && can_avoid(written, now)) {
            return true;
        }
    }
    return false;
}

static enum ph_replication_state expected(bool is_unsafe, bool is_same)
{
    if (is_unsafe) {
        return PH_REPLICATION_UNSAFE;
    }
    return is_same ? PH_REPLICATION_COMPLETE : PH_REPLICATION_UNCONFIRMED;
}

static void more_replicas_are_unsafe_if_a_quorum_can_miss_a_write(void **state)
{
    (void)state;
    for (unsigned before = 1; before <= FACTOR_MAX; before++) {
        for (unsigned now = before; now <= FACTOR_MAX; now++) {
            const enum ph_replication_state wanted = expected(can_miss_write(before, now), before == now);
            assert_int_equal(compare((struct factors){before}, (struct factors){now}, false), wanted);
            assert_int_equal(compare((struct factors){before}, (struct factors){now}, true), wanted);
        }
    }
}

static void one_replica_at_a_time_is_safe(void **state)
{
    (void)state;
    for (unsigned before = 1; before <= FACTOR_MAX; before++) {
        assert_int_equal(compare((struct factors){before}, (struct factors){before + 1}, true),
                         PH_REPLICATION_UNCONFIRMED);
    }
}

/* Consensus counts as unsafe only if the new replicas of all datacenters can form a quorum alone. */
static void check_pair(struct factors before, struct factors now)
{
    const bool is_same = before.dc1 == now.dc1 && before.dc2 == now.dc2;
    const bool misses_locally = can_miss_write(before.dc1, now.dc1) || can_miss_write(before.dc2, now.dc2);
    const bool has_empty_quorum = can_avoid((1U << (before.dc1 + before.dc2)) - 1, now.dc1 + now.dc2);
    assert_int_equal(compare(before, now, false), expected(misses_locally, is_same));
    assert_int_equal(compare(before, now, true), expected(misses_locally || has_empty_quorum, is_same));
}

static void each_datacenter_counts_alone_and_for_consensus_all_together(void **state)
{
    (void)state;
    struct factors before;
    struct factors now;
    for (before.dc1 = 1; before.dc1 <= PAIR_FACTOR_MAX; before.dc1++) {
        for (before.dc2 = 0; before.dc2 <= PAIR_FACTOR_MAX; before.dc2++) {
            for (now.dc1 = before.dc1; now.dc1 <= PAIR_FACTOR_MAX; now.dc1++) {
                for (now.dc2 = before.dc2; now.dc2 <= PAIR_FACTOR_MAX; now.dc2++) {
                    check_pair(before, now);
                }
            }
        }
    }
}

static void fewer_replicas_only_need_a_confirmation(void **state)
{
    (void)state;
    const struct factors before = {3, 3};
    assert_int_equal(compare(before, (struct factors){3, 2}, true), PH_REPLICATION_UNCONFIRMED);
    assert_int_equal(compare(before, (struct factors){3, 0}, true), PH_REPLICATION_UNCONFIRMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(more_replicas_are_unsafe_if_a_quorum_can_miss_a_write),
        cmocka_unit_test(one_replica_at_a_time_is_safe),
        cmocka_unit_test(each_datacenter_counts_alone_and_for_consensus_all_together),
        cmocka_unit_test(fewer_replicas_only_need_a_confirmation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
