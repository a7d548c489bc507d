/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/derived.h"

#include <stdio.h>

#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/engine.h"
#include "db/cassandra/schema.h"

/* Much shorter than the life of a presence row, so that a process without one never leaves the tables out. */
enum { LEASE_US = 30 * 1000 * 1000 };
enum { POLL_MS = 3000 };

static const char *const tables[] = {"changelog", "emailbydate", "emailbythread", "emailindexstate"};

bool ph_cassandra_derived_is_in(const char *text)
{
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        if (strstr(text, tables[i]) != NULL) {
            return true;
        }
    }
    return false;
}

void ph_cassandra_derived_note(struct ph_cassandra *engine, const struct ph_cassandra_derived_state *state,
                               uint64_t asked_us)
{
    const bool is_idle = state->is_on_demand && !state->is_wanted;
    atomic_store(&engine->derived.idle_until_us, is_idle ? asked_us + LEASE_US : 0);
    atomic_store(&engine->db.is_derived_idle, is_idle);
    /* The time comes first: readers must never see the tables as complete together with an outdated time. */
    atomic_store(&engine->db.derived_since_us, state->since_us);
    atomic_store(&engine->db.is_derived_incomplete, state->is_on_demand);
}

bool ph_cassandra_derived_begin_plan(struct ph_cassandra_derived *derived)
{
    if (atomic_load(&derived->idle_until_us) == 0) {
        return false;
    }
    /* Counted first, so that a poll that ends the lease sees this plan. */
    atomic_fetch_add(&derived->idle_plans, 1);
    const bool is_idle = ph_mono_us(&ph_clock_system) < atomic_load(&derived->idle_until_us);
    if (!is_idle) {
        ph_cassandra_derived_end_plan(derived);
    }
    return is_idle;
}

void ph_cassandra_derived_end_plan(struct ph_cassandra_derived *derived)
{
    atomic_fetch_sub(&derived->idle_plans, 1);
}

/* ---- Turning the tables on ---- */

/* Reports in the presence row whether every plan writes the tables, including those in flight. */
static void report_writing(struct ph_cassandra *engine)
{
    struct ph_cassandra_derived *derived = &engine->derived;
    ph_cassandra_presence_set_writes_derived(&engine->presence, atomic_load(&derived->idle_until_us) == 0 &&
                                                                    atomic_load(&derived->idle_plans) == 0);
}

static int advance(struct ph_cassandra *engine, const struct ph_cassandra_derived_state *state,
                   struct ph_error *err)
{
    const char *keyspace = engine->keyspace.name;
    if (!state->is_wanted) {
        return atomic_load(&engine->db.wants_derived)
                   ? ph_cassandra_setting_put(engine->session, keyspace, PH_CASSANDRA_DERIVED_WANTED, "true",
                                              err)
                   : PH_OK;
    }
    bool is_unanimous = false;
    const int result = ph_cassandra_presence_all_write_derived(engine->session, keyspace, &is_unanimous, err);
    engine->derived.unanimous_polls = is_unanimous ? engine->derived.unanimous_polls + 1 : 0;
    /* The time between two polls lets a running command write its row. */
    return engine->derived.unanimous_polls > 1
               ? ph_cassandra_setting_put(engine->session, keyspace, PH_CASSANDRA_DERIVED_COMPLETE, "true",
                                          err)
               : result;
}

static int poll_settings(void *ctx, struct ph_error *err)
{
    struct ph_cassandra *engine = ctx;
    struct ph_cassandra_remembered recorded;
    struct ph_error obstacle = {0};
    const uint64_t asked_us = ph_mono_us(&ph_clock_system);
    PH_TRY(ph_cassandra_remembered_read(engine->session, engine->keyspace.name, &recorded, err));
    if (recorded.derived.since_us == 0) {
        return PH_OK; /* the row is lost */
    }
    ph_cassandra_derived_note(engine, &recorded.derived, asked_us);
    (void)ph_cassandra_presence_renew(&engine->presence);
    report_writing(engine);
    if (!recorded.derived.is_on_demand) {
        ph_log_event(engine->log, PH_LOG_INFO, "derived-tables-started",
                     "every server now writes the change log and the email index");
        ph_periodic_stop(engine->derived.watch);
    } else if (advance(engine, &recorded.derived, &obstacle) != PH_OK) {
        ph_log_event(engine->log, PH_LOG_DEBUG, "derived-tables-waiting", "%s", obstacle.text);
    }
    return PH_OK;
}

int ph_cassandra_derived_watch(struct ph_cassandra *engine, struct ph_error *err)
{
    report_writing(engine);
    if (!engine->keyspace.derived.is_on_demand) {
        return PH_OK;
    }
    engine->derived.watch = ph_periodic_new(&(struct ph_periodic_options){.name = "upgrade-watch",
                                                                          .interval_ms = POLL_MS,
                                                                          .run = poll_settings,
                                                                          .ctx = engine,
                                                                          .log = engine->log});
    return ph_periodic_start(engine->derived.watch, err);
}

/* ---- Turning them off ---- */

static int truncate_table(struct ph_cql_session *session, const char *keyspace, const char *table,
                          struct ph_error *err)
{
    char text[128];
    char error[PH_CQL_ERROR_MAX];
    struct ph_cql_result *done = NULL;
    (void)snprintf(text, sizeof text, "TRUNCATE %s.%s", keyspace, table);
    const enum ph_cql_status status = ph_cql_run(session, text, &done, error);
    ph_cql_result_free(done);
    return status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, true, text, error);
}

int ph_cassandra_derived_stop(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_error *err)
{
    struct ph_cassandra_keyspace found = *keyspace;
    PH_LOCAL(ph_schema_findings_free) struct ph_schema_findings findings = {0};
    PH_TRY(ph_cassandra_schema_verify(session, &found, &findings, err));
    if (found.is_shared) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s is shared with James, so it has no derived tables to stop", found.name);
    }
    PH_TRY(ph_cassandra_presence_check_alone(session, found.name, NULL, err));
    /* While the tables count as complete, a mailbox without a state could count as indexed. So a new time comes first. */
    PH_TRY(ph_cassandra_derived_since_put(session, found.name, ph_real_us(&ph_clock_system), err));
    for (size_t i = sizeof tables / sizeof tables[0]; i-- > 0;) {
        PH_TRY(truncate_table(session, found.name, tables[i], err));
    }
    PH_TRY(truncate_table(session, found.name, "countpages", err));
    PH_TRY(ph_cassandra_setting_put(session, found.name, PH_CASSANDRA_DERIVED_WANTED, NULL, err));
    PH_TRY(ph_cassandra_setting_put(session, found.name, PH_CASSANDRA_DERIVED_COMPLETE, NULL, err));
    ph_sleep_ms((PH_CASSANDRA_BRIEF_SECONDS + 1) * 1000); /* until running commands have a row */
    return ph_cassandra_presence_check_alone(session, found.name, NULL, err);
}
