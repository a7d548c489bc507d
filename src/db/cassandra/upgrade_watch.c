/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/upgrade_watch.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/periodic.h"
#include "db/account_index.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/engine.h"
#include "db/cassandra/schema.h"
#include "db/optional.h"

enum { POLL_MS = 3000 };

struct ph_cassandra_upgrade_watch {
    struct ph_periodic *job;
    struct ph_cassandra *engine;
    bool prepares_all;
};

/* The tables that release 0.2.0 does not know. A process reports them apart from the others (presence.h). */
static bool is_after_0_2(const char *table)
{
    return strcmp(table, PH_DB_DELETIONS_TABLE) == 0 || strcmp(table, PH_DB_ACCOUNT_INDEX_TABLE) == 0;
}

static bool lacks_tables_of(const struct ph_db *db, bool is_after)
{
    for (unsigned i = 0; i < db->missing_table_count; i++) {
        const char *table = atomic_load(&db->missing_tables[i]);
        if (table != NULL && is_after_0_2(table) == is_after) {
            return true;
        }
    }
    return false;
}

static bool lacks_tables(const struct ph_db *db)
{
    return lacks_tables_of(db, false) || lacks_tables_of(db, true);
}

static bool awaits_deletions(const struct ph_cassandra *engine)
{
    return !engine->keyspace.is_shared && !ph_db_allows_deletions(&engine->db);
}

static bool awaits_finalization(const struct ph_cassandra *engine)
{
    return !engine->keyspace.is_shared && !ph_db_trusts_derived(&engine->db);
}

static bool is_listed(const struct ph_schema_findings *findings, const char *table)
{
    for (size_t i = 0; i < findings->count; i++) {
        if (findings->list[i].optional_table != NULL &&
            strcmp(findings->list[i].optional_table, table) == 0) {
            return true;
        }
    }
    return false;
}

static int poll_tables(struct ph_cassandra_upgrade_watch *watch, struct ph_error *err)
{
    struct ph_cassandra *engine = watch->engine;
    struct ph_schema_findings findings;
    bool has_found = false;
    int result = ph_cassandra_schema_check(engine->session, &engine->keyspace, &findings, err);
    for (unsigned i = 0; result == PH_OK && i < engine->db.missing_table_count; i++) {
        const char *table = atomic_load(&engine->db.missing_tables[i]);
        if (table == NULL || is_listed(&findings, table)) {
            continue;
        }
        if (!has_found) { /* a write fails on a replica that does not know the table yet */
            ph_cassandra_await_agreement(engine->session);
        }
        has_found = true;
        atomic_store(&engine->db.missing_tables[i], NULL);
        ph_log_event(engine->log, PH_LOG_INFO, "schema-table-added", "table %s is now in use", table);
    }
    ph_schema_findings_free(&findings);
    if (has_found && watch->prepares_all) {
        (void)!ph_cassandra_prepare_all(&engine->prepared, &(struct ph_error){0}); /* first use tries again */
    }
    return result;
}

/* Updates the presence row once this process writes all tables. */
static void report_upgraded(struct ph_cassandra *engine)
{
    if (!atomic_load(&engine->presence.reads_deletions) && !lacks_tables_of(&engine->db, true)) {
        ph_cassandra_presence_set_reads_deletions(&engine->presence);
    }
    if (!atomic_load(&engine->presence.is_upgraded) && !lacks_tables_of(&engine->db, false) &&
        ph_cassandra_derived_is_written(&engine->derived)) {
        ph_cassandra_presence_set_upgraded(&engine->presence, true);
    }
}

static int poll_finalization(struct ph_cassandra *engine, struct ph_error *err)
{
    struct ph_cassandra_remembered recorded;
    const uint64_t asked_us = ph_mono_us(&ph_clock_system);
    const bool was_finalized = ph_db_finalized_us(&engine->db) != 0;
    const int result = ph_cassandra_remembered_read(engine->session, engine->keyspace.name, &recorded, err);
    if (result != PH_OK || recorded.finalized_us == 0) {
        return result;
    }
    if (recorded.allows_deletions && !atomic_exchange(&engine->db.allows_deletions, true)) {
        ph_log_event(engine->log, PH_LOG_INFO, "background-deletion-allowed",
                     "every server reads deletion records: large deletions may now finish in the background");
    }
    if (!awaits_finalization(engine)) {
        return PH_OK;
    }
    /* Readers must never see the tables as complete together with an outdated time. */
    atomic_store(&engine->db.is_derived_incomplete, true);
    ph_db_set_finalized(&engine->db, recorded.finalized_us);
    if (recorded.derived.is_on_demand && !recorded.derived.is_wanted &&
        atomic_load(&engine->presence.is_upgraded)) {
        ph_cassandra_presence_set_upgraded(&engine->presence, false);
    }
    ph_cassandra_derived_note(engine, &recorded.derived, asked_us);
    if (!was_finalized) {
        ph_log_event(engine->log, PH_LOG_INFO, "schema-finalized", "keyspace %s is finalized",
                     engine->keyspace.name);
    } else if (!recorded.derived.is_on_demand) {
        ph_log_event(engine->log, PH_LOG_INFO, "derived-tables-started",
                     "every server now writes the change log and the email index");
    }
    (void)ph_cassandra_presence_renew(&engine->presence);
    report_upgraded(engine);
    ph_cassandra_derived_poll(engine, &recorded.derived);
    return PH_OK;
}

static bool awaits_upgrade(const struct ph_cassandra *engine)
{
    return lacks_tables(&engine->db) || awaits_finalization(engine) || awaits_deletions(engine);
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_cassandra_upgrade_watch *watch = ctx;
    struct ph_cassandra *engine = watch->engine;
    int result = PH_OK;
    if (lacks_tables(&engine->db)) {
        result = poll_tables(watch, err);
        report_upgraded(engine);
    }
    if (awaits_finalization(engine) || awaits_deletions(engine)) {
        const int polled = poll_finalization(engine, result == PH_OK ? err : &(struct ph_error){0});
        result = result == PH_OK ? polled : result;
    }
    if (!awaits_upgrade(engine)) {
        ph_periodic_stop(watch->job);
        return PH_OK;
    }
    return result;
}

int ph_cassandra_upgrade_watch_new(struct ph_cassandra *engine, bool prepares_all,
                                   struct ph_cassandra_upgrade_watch **out_watch, struct ph_error *err)
{
    *out_watch = NULL;
    report_upgraded(engine);
    if (!awaits_upgrade(engine)) {
        return PH_OK;
    }
    struct ph_cassandra_upgrade_watch *watch = ph_zalloc(sizeof *watch);
    watch->engine = engine;
    watch->prepares_all = prepares_all;
    watch->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "upgrade-watch", .interval_ms = POLL_MS, .run = run, .ctx = watch, .log = engine->log});
    const int result = ph_periodic_start(watch->job, err);
    if (result != PH_OK) {
        ph_cassandra_upgrade_watch_free(&watch);
    }
    *out_watch = watch;
    return result;
}

void ph_cassandra_upgrade_watch_free(struct ph_cassandra_upgrade_watch **watch)
{
    if (*watch == NULL) {
        return;
    }
    ph_periodic_free(&(*watch)->job);
    free(*watch);
    *watch = NULL;
}
