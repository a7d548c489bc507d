/* SPDX-License-Identifier: Apache-2.0 */
/* What one real node cannot show of the simulated cluster. It has three nodes in each of two datacenters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "simulation/cassandra/cluster.h"
#include "simulation/cassandra/schema.h"
#include "simulation/fidelity/client.h"

enum { NODES = 6, IN_DC1 = 0x07, EVERYWHERE = 0x3F, MISSING = -1, TRIES = 60 };
#define SETTLING SIM_MINUTE /* failures are noticed and hints replayed within this time */
#define GRACE (240 * SIM_HOUR)
#define PAST_HINT_WINDOW (4 * SIM_HOUR)

static struct ph_cql_session *dc1, *dc2;

static struct ph_cql_result *run(struct ph_cql_session *session, enum ph_cql_consistency level,
                                 const char *text)
{
    struct query query = query_of(text);
    query.settings.consistency = level;
    return query_run(session, &query);
}

static enum ph_cql_status take_status(struct ph_cql_result *result)
{
    const enum ph_cql_status status = ph_cql_result_status(result);
    ph_cql_result_free(result);
    return status;
}

/* Returns the first cell, or MISSING. */
static int64_t number_of(struct ph_cql_session *session, enum ph_cql_consistency level, const char *text)
{
    struct ph_cql_result *result = run(session, level, text);
    const int64_t number = result_number(result, 0, 0);
    assert_int_equal(take_status(result), PH_CQL_OK);
    return number;
}

#define assert_status(session, level, text, status) \
    assert_int_equal(take_status(run(session, level, text)), status)
#define assert_runs(session, level, text) assert_status(session, level, text, PH_CQL_OK)

/* Returns a bit for each node that stores a partition of a table. It asks no coordinator, and so repairs nothing. */
static unsigned holders(const char *name)
{
    size_t at = 0;
    unsigned nodes = 0;
    while (strcmp(cql_table_at(at)->name, name) != 0) {
        at++;
    }
    for (unsigned node = 0; node < NODES; node++) {
        nodes |= cql_table_at(at)->replicas[node].count > 0 ? 1U << node : 0;
    }
    return nodes;
}

static void set_node(unsigned node, bool is_up)
{
    sim_cassandra_set_node(node, is_up);
    sim_sleep(SETTLING);
}

static void set_cut(bool is_cut)
{
    sim_cassandra_set_cut(is_cut);
    sim_sleep(SETTLING);
}

/* The other datacenter never gets TEXT, because no hints are stored after so long a cut. */
static void write_only_to_dc1(const char *text)
{
    set_cut(true);
    sim_sleep(PAST_HINT_WINDOW);
    assert_runs(dc1, PH_CQL_LOCAL_QUORUM, text);
    set_cut(false);
}

static int reset(void **state)
{
    (void)state;
    sim_cassandra.timeout_percent = 0;
    sim_cassandra.replication_lag = 0;
    sim_cassandra.clock_offsets[1] = 0;
    for (unsigned node = 0; node < NODES; node++) {
        sim_cassandra_set_node(node, true);
    }
    sim_cassandra.slow_nodes = sim_cassandra.page_rows = 0;
    set_cut(false);
    assert_true(sim_cassandra_repair());
    client_define(dc1, "TRUNCATE @t");
    client_define(dc1, "TRUNCATE @brief");
    return 0;
}

static const char insert[] = "INSERT INTO @t (k, v, w) VALUES (1, 1, 2)";
static const char insert_if_new[] = "INSERT INTO @t (k, v) VALUES (1, 1) IF NOT EXISTS";
static const char delete[] = "DELETE FROM @t WHERE k = 1";
static const char select_v[] = "SELECT v FROM @t WHERE k = 1";

static void test_levels_with_nodes_down(void **state)
{
    (void)state;
    set_node(0, false);
    assert_status(dc1, PH_CQL_ALL, insert, PH_CQL_UNAVAILABLE);
    assert_int_equal(holders("t"), 0);
    assert_runs(dc1, PH_CQL_EACH_QUORUM, insert);
    set_node(1, false);
    assert_status(dc1, PH_CQL_LOCAL_QUORUM, select_v, PH_CQL_UNAVAILABLE);
    assert_status(dc2, PH_CQL_EACH_QUORUM, select_v, PH_CQL_UNAVAILABLE);
    assert_int_equal(number_of(dc1, PH_CQL_QUORUM, select_v), 1);
    assert_int_equal(number_of(dc1, PH_CQL_LOCAL_ONE, select_v), 1);
}

static void test_a_cut_times_out_until_it_is_noticed_and_hints_follow(void **state)
{
    (void)state;
    sim_cassandra_set_cut(true);
    assert_status(dc1, PH_CQL_QUORUM, insert, PH_CQL_TIMEOUT);
    sim_sleep(SETTLING);
    assert_status(dc1, PH_CQL_QUORUM, insert, PH_CQL_UNAVAILABLE);
    assert_status(dc1, PH_CQL_LOCAL_QUORUM, insert_if_new, PH_CQL_UNAVAILABLE);
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, select_v), MISSING);
    assert_int_equal(holders("t"), IN_DC1);
    set_cut(false);
    assert_int_equal(holders("t"), EVERYWHERE);
}

static void test_a_hint_lasts_for_the_shortest_grace_in_its_batch(void **state)
{
    (void)state;
    set_cut(true);
    assert_runs(
        dc1, PH_CQL_LOCAL_QUORUM,
        "BEGIN UNLOGGED BATCH INSERT INTO @t (k) VALUES (1); INSERT INTO @brief (k) VALUES (1); APPLY BATCH");
    sim_sleep(SIM_HOUR);
    set_cut(false);
    assert_int_equal(holders("t"), IN_DC1);
}

static void test_a_batch_on_one_key_arrives_whole(void **state)
{
    (void)state;
    sim_cassandra.replication_lag = 10 * SIM_SECOND;
    assert_runs(
        dc1, PH_CQL_LOCAL_QUORUM,
        "BEGIN UNLOGGED BATCH INSERT INTO @t (k) VALUES (1); INSERT INTO @brief (k) VALUES (1); APPLY BATCH");
    assert_int_not_equal(holders("t"), EVERYWHERE);
    for (; !sim_cassandra_is_idle(); sim_sleep(SIM_MS)) {
        assert_int_equal(holders("t"), holders("brief"));
    }
    assert_int_equal(holders("t"), EVERYWHERE);
}

static void test_read_repair_writes_the_selected_columns(void **state)
{
    (void)state;
    write_only_to_dc1(insert);
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, select_v), MISSING);
    assert_int_equal(number_of(dc1, PH_CQL_EACH_QUORUM, select_v), 1);
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, select_v), 1);
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, "SELECT w FROM @t WHERE k = 1"), MISSING);
}

static void test_a_write_that_times_out_is_applied_at_once_later_or_never(void **state)
{
    unsigned at_once = 0;
    unsigned later = 0;
    for (unsigned i = 0; i < TRIES; i++) {
        (void)reset(state);
        sim_cassandra.timeout_percent = 100;
        assert_status(dc1, PH_CQL_LOCAL_QUORUM, insert, PH_CQL_TIMEOUT);
        const unsigned before = holders("t");
        sim_sleep(SETTLING);
        at_once += before == EVERYWHERE;
        later += before != EVERYWHERE && holders("t") == EVERYWHERE;
    }
    assert_true(at_once > 0 && later > 0 && at_once + later < TRIES);
}

static void stop_node_2(void *ctx)
{
    (void)ctx;
    sim_cassandra_set_node(2, false);
}

/* Node 2 returns for an instant. If it coordinates the write, the retry goes to node 0, which finds no quorum. */
static void test_a_write_that_may_be_applied_is_not_reported_as_unavailable(void **state)
{
    unsigned applied = 0;
    for (unsigned i = 0; i < TRIES; i++) {
        (void)reset(state);
        set_node(1, false);
        set_node(2, false);
        sim_cassandra_set_node(2, true);
        sim_at(sim_now() + SIM_MS / 2, stop_node_2, NULL);
        struct query query = query_of(insert);
        query.settings.is_idempotent = true;
        const enum ph_cql_status status = take_status(query_run(dc1, &query));
        sim_sleep(SETTLING);
        assert_true(status != PH_CQL_UNAVAILABLE || holders("t") == 0);
        applied += status == PH_CQL_FAILED && holders("t") != 0;
    }
    assert_true(applied > 0);
}

static void test_the_next_round_completes_a_conditional_write(void **state)
{
    (void)state;
    set_node(0, false);
    assert_status(dc1, PH_CQL_ALL, insert_if_new, PH_CQL_FAILED);
    set_node(0, true);
    assert_int_equal(holders("t"), 0);
    assert_runs(dc1, PH_CQL_ALL, delete); /* older than the round that completes the insert */
    assert_int_equal(number_of(dc2, PH_CQL_SERIAL, select_v), 1);
    assert_int_equal(number_of(dc1, PH_CQL_QUORUM, select_v), 1);
}

static void test_a_committed_round_does_not_undo_a_deletion(void **state)
{
    (void)state;
    assert_runs(dc1, PH_CQL_ALL, insert_if_new);
    sim_sleep(SIM_SECOND);
    assert_runs(dc1, PH_CQL_ALL, delete);
    assert_int_equal(number_of(dc1, PH_CQL_SERIAL, select_v), MISSING);
    sim_sleep(GRACE + SIM_HOUR);
    sim_cassandra_compact();
    assert_int_equal(number_of(dc1, PH_CQL_SERIAL, select_v), MISSING);
}

static void test_local_rounds_do_not_cross_a_cut(void **state)
{
    (void)state;
    set_cut(true);
    for (unsigned i = 0; i < 2; i++) {
        struct query query = query_of(insert_if_new);
        query.settings.serial_consistency = PH_CQL_LOCAL_SERIAL;
        struct ph_cql_result *result = query_run(i == 0 ? dc1 : dc2, &query);
        assert_int_equal(result_number(result, 0, 0), 1);
        ph_cql_result_free(result);
    }
}

static void test_a_fast_clock_does_not_date_rounds_on_other_keys(void **state)
{
    (void)state;
    sim_cassandra.clock_offsets[1] = SIM_MINUTE / 2;
    assert_runs(dc2, PH_CQL_ALL, "INSERT INTO @t (k) VALUES (2) IF NOT EXISTS");
    assert_runs(dc1, PH_CQL_ALL, insert_if_new);
    assert_runs(dc1, PH_CQL_ALL, delete);
    assert_int_equal(number_of(dc1, PH_CQL_ALL, select_v), MISSING);
}

static void test_a_missed_deletion_is_undone_only_after_the_grace(void **state)
{
    for (int64_t wait = GRACE - SIM_HOUR; wait <= GRACE + SIM_HOUR; wait += 2 * SIM_HOUR) {
        (void)reset(state);
        assert_runs(dc1, PH_CQL_ALL, insert);
        write_only_to_dc1(delete);
        sim_sleep(wait);
        sim_cassandra_compact();
        assert_int_equal(number_of(dc1, PH_CQL_ALL, select_v), wait < GRACE ? MISSING : 1);
    }
}

static void test_a_write_without_a_hint_arrives_with_the_repair(void **state)
{
    (void)state;
    set_cut(true);
    sim_cassandra_drop_link_hints();
    assert_runs(dc1, PH_CQL_LOCAL_QUORUM, insert);
    assert_false(sim_cassandra_repair());
    set_cut(false);
    assert_int_equal(holders("t"), IN_DC1);
    assert_true(sim_cassandra_incomplete_until() == SIM_NEVER);
    assert_true(sim_cassandra_repair());
    assert_true(sim_cassandra_incomplete_until() == sim_now());
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, "SELECT w FROM @t WHERE k = 1"), 2);
}

static void test_hints_are_stored_again_in_the_next_outage(void **state)
{
    for (unsigned outage = 0; outage < 2; outage++) {
        (void)reset(state);
        set_node(5, false);
        if (outage == 0) {
            sim_cassandra_drop_node_hints(5);
        }
        assert_runs(dc1, PH_CQL_EACH_QUORUM, insert);
        set_node(5, true);
        assert_int_equal(holders("t"), outage == 0 ? EVERYWHERE >> 1 : EVERYWHERE);
    }
}

static void test_a_repair_spreads_a_deletion_only_within_the_grace(void **state)
{
    for (int64_t wait = GRACE - SIM_HOUR; wait <= GRACE + SIM_HOUR; wait += 2 * SIM_HOUR) {
        (void)reset(state);
        assert_runs(dc1, PH_CQL_ALL, insert);
        write_only_to_dc1(delete);
        sim_sleep(wait);
        sim_cassandra_compact();
        assert_true(sim_cassandra_repair());
        assert_int_equal(number_of(dc1, PH_CQL_LOCAL_ONE, select_v), wait < GRACE ? MISSING : 1);
        assert_int_equal(number_of(dc2, PH_CQL_LOCAL_ONE, select_v), wait < GRACE ? MISSING : 1);
    }
}

static void test_one_empty_node_hides_nothing_from_a_quorum(void **state)
{
    for (unsigned i = 0; i < TRIES; i++) {
        (void)reset(state);
        assert_runs(dc1, PH_CQL_ALL, insert);
        assert_true(sim_cassandra_replace_node(0));
        assert_false(sim_cassandra_replace_node(1));
        assert_int_equal(holders("t"), EVERYWHERE - 1);
        assert_int_equal(number_of(dc1, PH_CQL_LOCAL_QUORUM, select_v), 1);
    }
}

static void test_two_new_replicas_are_a_quorum_without_the_row(void **state)
{
    (void)state;
    assert_runs(dc1, PH_CQL_ALL, insert);
    sim_cassandra_alter_replication("test");
    sim_cassandra_empty_new_replicas();
    assert_int_equal(__builtin_popcount(holders("t") & IN_DC1), 1);
    const unsigned owner = (unsigned)__builtin_ctz(holders("t"));
    set_node(owner, false);
    assert_int_equal(number_of(dc1, PH_CQL_LOCAL_QUORUM, select_v), MISSING);
    set_node(owner, true);
    assert_true(sim_cassandra_repair());
    assert_int_equal(holders("t"), EVERYWHERE);
}

static void test_a_new_datacenter_has_only_new_writes_until_its_rebuild(void **state)
{
    (void)state;
    sim_cassandra.datacenters = 1;
    assert_runs(dc1, PH_CQL_ALL, insert);
    sim_cassandra_add_datacenter("test");
    assert_runs(dc1, PH_CQL_ALL, "UPDATE @t SET w = 3 WHERE k = 1");
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, select_v), MISSING);
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, "SELECT w FROM @t WHERE k = 1"), 3);
    assert_true(sim_cassandra_repair());
    assert_int_equal(number_of(dc2, PH_CQL_LOCAL_QUORUM, select_v), 1);
}

static void test_a_quorum_does_not_wait_for_a_slow_node(void **state)
{
    (void)state;
    sim_cassandra.slow_nodes = 1;
    assert_runs(dc1, PH_CQL_EACH_QUORUM, insert);
    assert_int_equal(holders("t") & 1, 0);
    sim_sleep(SETTLING);
    assert_int_equal(holders("t"), EVERYWHERE);
}

static void test_small_pages_spare_a_constant_limit(void **state)
{
    (void)state;
    sim_cassandra.page_rows = 1;
    assert_runs(dc1, PH_CQL_ALL, insert);
    assert_runs(dc1, PH_CQL_ALL, "INSERT INTO @t (k) VALUES (2)");
    for (size_t rows = 1; rows <= 2; rows++) {
        struct ph_cql_result *page =
            run(dc1, PH_CQL_ALL, rows == 1 ? "SELECT k FROM @t" : "SELECT k FROM @t LIMIT 2");
        assert_int_equal(ph_cql_result_row_count(page), rows);
        ph_cql_result_free(page);
    }
}

static int open_sessions(void **state)
{
    (void)state;
    sim_cassandra.datacenters = 2;
    sim_cassandra.nodes_per_datacenter = NODES / 2;
    dc1 = client_connect("192.0.2.100", "dc1");
    dc2 = client_connect("192.0.2.103", "dc2");
    client_use_keyspace(dc1, "test");
    client_define(dc1, "CREATE TABLE @t (k int PRIMARY KEY, v int, w int)");
    client_define(dc1, "CREATE TABLE @brief (k int PRIMARY KEY) WITH gc_grace_seconds = 300");
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_levels_with_nodes_down, reset),
        cmocka_unit_test_setup(test_a_cut_times_out_until_it_is_noticed_and_hints_follow, reset),
        cmocka_unit_test_setup(test_a_hint_lasts_for_the_shortest_grace_in_its_batch, reset),
        cmocka_unit_test_setup(test_a_batch_on_one_key_arrives_whole, reset),
        cmocka_unit_test_setup(test_read_repair_writes_the_selected_columns, reset),
        cmocka_unit_test_setup(test_a_write_that_times_out_is_applied_at_once_later_or_never, reset),
        cmocka_unit_test_setup(test_a_write_that_may_be_applied_is_not_reported_as_unavailable, reset),
        cmocka_unit_test_setup(test_the_next_round_completes_a_conditional_write, reset),
        cmocka_unit_test_setup(test_a_committed_round_does_not_undo_a_deletion, reset),
        cmocka_unit_test_setup(test_local_rounds_do_not_cross_a_cut, reset),
        cmocka_unit_test_setup(test_a_fast_clock_does_not_date_rounds_on_other_keys, reset),
        cmocka_unit_test_setup(test_a_missed_deletion_is_undone_only_after_the_grace, reset),
        cmocka_unit_test_setup(test_a_write_without_a_hint_arrives_with_the_repair, reset),
        cmocka_unit_test_setup(test_hints_are_stored_again_in_the_next_outage, reset),
        cmocka_unit_test_setup(test_a_repair_spreads_a_deletion_only_within_the_grace, reset),
        cmocka_unit_test_setup(test_one_empty_node_hides_nothing_from_a_quorum, reset),
        cmocka_unit_test_setup(test_two_new_replicas_are_a_quorum_without_the_row, reset),
        cmocka_unit_test_setup(test_a_new_datacenter_has_only_new_writes_until_its_rebuild, reset),
        cmocka_unit_test_setup(test_a_quorum_does_not_wait_for_a_slow_node, reset),
        cmocka_unit_test_setup(test_small_pages_spare_a_constant_limit, reset),
    };
    return cmocka_run_group_tests(tests, open_sessions, NULL);
}
