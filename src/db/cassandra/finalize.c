/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An older process may start between the check of the presence rows and the lock-out. So the rows are checked again after the lock-out,
 * and only then is the time recorded.
 */
#include "db/cassandra/finalize.h"

#include "base/clock.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/presence.h"
#include "db/cassandra/schema.h"

enum { NOTICE_MS = 60000, POLL_MS = 500 };

static int check_tables(struct ph_cql_session *session, struct ph_cassandra_keyspace *keyspace,
                        struct ph_error *err)
{
    struct ph_schema_findings findings;
    int result = ph_cassandra_schema_verify(session, keyspace, &findings, err);
    for (size_t i = 0; result == PH_OK && i < findings.count; i++) {
        if (findings.list[i].optional_table != NULL) {
            result = ph_fail(err, PH_EINVALID,
                             "keyspace %s is not upgraded (%.80s): run `posthouse schema upgrade` first",
                             keyspace->name, findings.list[i].text);
        }
    }
    ph_schema_findings_free(&findings);
    return result;
}

/* Refuses processes of older releases, and waits for the others to notice the new tables. IS_FINALIZED: only the tables that
 * release 0.2.0 lacks are new. */
static int await_processes(struct ph_cql_session *session, const char *keyspace, bool is_finalized,
                           struct ph_error *err)
{
    const uint64_t end_ms = ph_mono_ms(&ph_clock_system) + NOTICE_MS;
    struct ph_cassandra_laggards laggards;
    int result;
    while ((result = ph_cassandra_presence_laggards(session, keyspace, &laggards, err)) == PH_OK) {
        if (laggards.without_deletions[0] != '\0') {
            return ph_fail(err, PH_EBUSY,
                           "keyspace %s is still used by an older release on %.60s: upgrade or "
                           "stop it first. A killed process stays listed for two minutes.",
                           keyspace, laggards.without_deletions);
        }
        const char *name =
            !is_finalized && laggards.upgrading_count > 0 ? laggards.name : laggards.awaits_deletions;
        if (name[0] == '\0') {
            break;
        }
        if (ph_mono_ms(&ph_clock_system) >= end_ms) {
            return ph_fail(
                err, PH_EBUSY,
                "%.60s does not use the new tables of keyspace %s yet: try again, or restart it. A "
                "killed process stays listed for two minutes.",
                name, keyspace);
        }
        ph_sleep_ms(POLL_MS);
    }
    return result;
}

int ph_cassandra_finalize(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                          bool *out_was_finalized, struct ph_error *err)
{
    struct ph_cassandra_keyspace found = *keyspace;
    *out_was_finalized = false;
    if (keyspace->is_shared) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s is shared with James, which does not maintain the derived tables: it "
                       "cannot be finalized",
                       keyspace->name);
    }
    const int result = check_tables(session, &found, err);
    const bool is_finalized = found.finalized_us != 0;
    *out_was_finalized = result == PH_OK && is_finalized && found.allows_deletions;
    PH_TRY(result);
    PH_TRY(await_processes(session, found.name, is_finalized, err));
    if (*out_was_finalized) {
        return PH_OK;
    }
    PH_TRY(ph_cassandra_profile_put(session, &found, PH_CASSANDRA_DELETIONS_SUFFIX, err));
    ph_sleep_ms((PH_CASSANDRA_BRIEF_SECONDS + 1) * 1000); /* until running commands have a row */
    PH_TRY(await_processes(session, found.name, is_finalized, err));
    struct ph_cassandra_remembered now;
    PH_TRY(ph_cassandra_remembered_read(session, found.name, &now, err));
    if (!now.refuses_without_deletions) {
        return ph_fail(err, PH_EBUSY, "another command changed the settings of keyspace %s: try again",
                       found.name);
    }
    if (!is_finalized) {
        PH_TRY(ph_cassandra_finalized_put(session, found.name, ph_real_us(&ph_clock_system),
                                          keyspace->derived.is_on_demand, err));
    }
    return ph_cassandra_setting_put(session, found.name, PH_CASSANDRA_DELETIONS, "true", err);
}
