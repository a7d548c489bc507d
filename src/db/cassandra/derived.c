/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/derived.h"

#include <poll.h>
#include <stdio.h>

#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/engine.h"
#include "db/cassandra/schema.h"
#include "db/optional.h"

/* Much shorter than the life of a presence row, so that a process without one never leaves the tables out. */
enum { LEASE_US = 30 * 1000 * 1000 };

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

bool ph_cassandra_derived_is_written(struct ph_cassandra_derived *derived)
{
    return atomic_load(&derived->idle_until_us) == 0 && atomic_load(&derived->idle_plans) == 0;
}

void ph_cassandra_derived_poll(struct ph_cassandra *engine, const struct ph_cassandra_derived_state *state)
{
    const char *keyspace = engine->keyspace.name;
    struct ph_cassandra_laggards laggards = {0};
    struct ph_error err = {0};
    int result = PH_OK;
    if (state->is_on_demand && !state->is_wanted && atomic_load(&engine->db.wants_derived)) {
        result =
            ph_cassandra_setting_put(engine->session, keyspace, PH_CASSANDRA_DERIVED_WANTED, "true", &err);
    } else if (state->is_on_demand && state->is_wanted) {
        result = ph_cassandra_presence_laggards(engine->session, keyspace, &laggards, &err);
        const bool is_unanimous = result == PH_OK && laggards.old_count + laggards.upgrading_count == 0;
        engine->derived.unanimous_polls = is_unanimous ? engine->derived.unanimous_polls + 1 : 0;
        /* The time between two polls lets a running command write its row. Every process records the same value. */
        if (engine->derived.unanimous_polls > 1) {
            result = ph_cassandra_finalized_put(engine->session, keyspace, ph_db_finalized_us(&engine->db),
                                                false, &err);
        }
    }
    if (result != PH_OK) {
        ph_log_event(engine->log, PH_LOG_DEBUG, "derived-tables-waiting", "%s", err.text);
    }
}

static int check_unused(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    char names[128];
    size_t count = 0;
    const int result =
        ph_cassandra_presence_list(session, keyspace, NULL, NULL, names, sizeof names, &count, err);
    return result == PH_OK && count > 0
               ? ph_fail(
                     err, PH_EBUSY,
                     "keyspace %s is in use by %.80s: stop all servers and try again. A killed process stays listed "
                     "for two minutes.",
                     keyspace, names)
               : result;
}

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
    if (found.finalized_us == 0) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s is not finalized: run `posthouse schema finalize` instead", found.name);
    }
    PH_TRY(check_unused(session, found.name, err));
    /* Until "finalized" is gone, a mailbox without a state could count as indexed. So a new time comes first. */
    const uint64_t now_us = ph_real_us(&ph_clock_system);
    PH_TRY(ph_cassandra_finalized_put(session, found.name, now_us, found.derived.is_on_demand, err));
    for (size_t i = sizeof tables / sizeof tables[0]; i-- > 0;) {
        PH_TRY(truncate_table(session, found.name, tables[i], err));
    }
    PH_TRY(truncate_table(session, found.name, "countpages", err));
    PH_TRY(ph_cassandra_finalized_put(session, found.name, now_us, true, err));
    PH_TRY(ph_cassandra_setting_put(session, found.name, PH_CASSANDRA_DERIVED_WANTED, NULL, err));
    PH_TRY(ph_cassandra_setting_put(session, found.name, PH_CASSANDRA_FINALIZED, NULL, err));
    ph_sleep_ms((PH_CASSANDRA_BRIEF_SECONDS + 1) * 1000); /* until running commands have a row */
    return check_unused(session, found.name, err);
}
