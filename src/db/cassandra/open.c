/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/thread.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/holds.h"
#include "db/cassandra/james_tables.h"
#include "db/cassandra/key_row.h"
#include "db/cassandra/removals.h"
#include "db/cassandra/schema.h"
#include "db/derived.h"
#include "db/evidence.h"
#include "db/james_tables.h"

static void set_companion(struct ph_db *db, const struct ph_db_companion *companion)
{
    /* Content that lies beside the database is of an engine that is local. */
    (void)db;
    (void)companion;
}

static unsigned waiting(struct ph_db *db)
{
    struct ph_cassandra *engine = (struct ph_cassandra *)db;
    pthread_mutex_lock(&engine->lock);
    unsigned plans = engine->plans;
    pthread_mutex_unlock(&engine->lock);
    return plans;
}

static void remote_stats(struct ph_db *db, struct ph_db_remote_stats *out_stats)
{
    struct ph_cassandra *engine = (struct ph_cassandra *)db;
    struct ph_cql_metrics metrics = {0};
    ph_cql_session_metrics(engine->session, &metrics);
    pthread_mutex_lock(&engine->requests.lock);
    uint64_t under_way = engine->requests.admission.in_flight;
    uint64_t queued = engine->requests.admission.waiting;
    pthread_mutex_unlock(&engine->requests.lock);
    *out_stats = (struct ph_db_remote_stats){
        .requests = metrics.requests,
        .under_way = under_way,
        .queued = queued,
        .put_off = ph_cassandra_removals_waiting(engine->removals),
        .refused = atomic_load(&engine->requests.refused),
        .retries = metrics.retries,
        .timeouts = metrics.timeouts,
        .serial_timeouts = metrics.serial_timeouts,
        .connections = metrics.connections,
    };
}

static void make_ready(struct ph_db *db, ph_stmt_id stmt)
{
    struct ph_error ignored = {0};
    (void)!ph_cassandra_prepare(&((struct ph_cassandra *)db)->prepared, stmt, &ignored);
}

static int skip_numbers(struct ph_db *db, uint64_t age_s, struct ph_error *err)
{
    (void)age_s;
    const struct ph_cassandra *engine = (struct ph_cassandra *)db;
    size_t mailboxes = 0;
    return ph_cassandra_schema_restored(engine->session, &engine->keyspace, ph_real_us(db->clock), &mailboxes,
                                        err);
}

/* ---- Life ---- */

static void await_plans(struct ph_cassandra *engine)
{
    pthread_mutex_lock(&engine->lock);
    while (engine->plans > 0) {
        ph_cond_wait(&engine->is_idle, &engine->lock);
    }
    pthread_mutex_unlock(&engine->lock);
}

static void close_engine(struct ph_db *db)
{
    struct ph_cassandra *engine = (struct ph_cassandra *)db;
    ph_periodic_free(&engine->derived.watch);
    await_plans(engine);
    ph_cassandra_removals_free(&engine->removals);
    await_plans(engine);
    ph_cassandra_requests_drain(&engine->requests);
    ph_cassandra_presence_end(&engine->presence);
    ph_cassandra_prepared_fini(&engine->prepared);
    ph_replication_watch_fini(&engine->replication);
    ph_cql_close(engine->session);
    ph_cassandra_disk_fini(&engine->disk);
    ph_cassandra_requests_fini(&engine->requests);
    ph_cond_fini(&engine->is_idle);
    pthread_mutex_destroy(&engine->lock);
    free((char *)(uintptr_t)engine->keyspace.name);
    ph_evidence_free(&engine->db.evidence);
    free(engine);
}

/* Of profile lwt two who make the same name are told apart. */
#define FUNCTIONS(is_lwt, is_james, is_later, is_old)                                                    \
    {                                                                                                    \
        .traits = {.name = "cassandra",                                                                  \
                   .has_conditions = (is_lwt),                                                           \
                   .is_shared = (is_james),                                                              \
                   .is_deferred = (is_later),                                                            \
                   .has_old_keys = (is_old)},                                                            \
        .counts_itself = true, .query = ph_cassandra_query, .query_each = ph_cassandra_query_each,       \
        .send = ph_cassandra_query_send, .receive = ph_cassandra_query_receive,                          \
        .ask = ph_cassandra_reads_ask, .take = ph_cassandra_reads_take, .next = ph_cassandra_next,       \
        .end = ph_cassandra_end, .cell_i64 = ph_cassandra_row_i64, .cell_bytes = ph_cassandra_row_bytes, \
        .cell_uuid = ph_cassandra_row_uuid, .submit = ph_cassandra_submit, .make_ready = make_ready,     \
        .apply_whole = ph_cassandra_apply_whole, .set_companion = set_companion, .waiting = waiting,     \
        .remote_stats = remote_stats, .measure = ph_cassandra_measure, .close = close_engine,            \
        .clock_offset_us = ph_cassandra_clock_offset_us, .datacenters = ph_cassandra_datacenters,        \
        .skip_numbers = skip_numbers, .grace_seconds = ph_cassandra_grace_seconds,                       \
        .admit_holds = ph_cassandra_admit_holds, .find_annotation = ph_cassandra_find_annotation,        \
        .key_row_get = ph_cassandra_key_row_get, .poll_replication = ph_cassandra_poll_replication,      \
        .check_source = ph_cassandra_check_source, .key_row_replace = ph_cassandra_key_row_replace,      \
    }

/* By profile, then by whether it is shared; the last is a keyspace of profile lwt that was of another. */
enum { OLD_KEYS = PH_CASSANDRA_PROFILE_COUNT, KIND_COUNT };
static const struct ph_db_engine functions[KIND_COUNT][2] = {
    [PH_CASSANDRA_LWT] = {FUNCTIONS(true, false, false, false), FUNCTIONS(true, true, false, false)},
    [PH_CASSANDRA_LWT_FREE] = {FUNCTIONS(false, false, false, false), FUNCTIONS(false, true, false, false)},
    [PH_CASSANDRA_DEFERRED] = {FUNCTIONS(false, false, true, false)},
    [OLD_KEYS] = {FUNCTIONS(true, false, false, true)},
};

static const struct ph_db_engine *functions_of(const struct ph_cassandra_keyspace *keyspace)
{
    return &functions[keyspace->has_old_keys ? OLD_KEYS : keyspace->profile][keyspace->is_shared ? 1 : 0];
}

static bool is_cassandra(const struct ph_db *db)
{
    return db->engine >= &functions[0][0] && db->engine <= &functions[KIND_COUNT - 1][1];
}

struct ph_cql_session *ph_cassandra_session(struct ph_db *db)
{
    return is_cassandra(db) ? ((struct ph_cassandra *)db)->session : NULL;
}

const struct ph_cassandra_keyspace *ph_cassandra_keyspace_of(struct ph_db *db)
{
    return is_cassandra(db) ? &((struct ph_cassandra *)db)->keyspace : NULL;
}

struct ph_cassandra_presence *ph_cassandra_presence_of(struct ph_db *db)
{
    return is_cassandra(db) ? &((struct ph_cassandra *)db)->presence : NULL;
}

/* What is missing, a line each. */
static int verify(const struct ph_cassandra_options *options, struct ph_cassandra *engine,
                  struct ph_error *err)
{
    struct ph_schema_findings findings = {0};
    const uint64_t asked_us = ph_mono_us(&ph_clock_system);
    const bool is_upgrading = engine->keyspace.is_upgrading;
    int result = ph_cassandra_presence_begin(&engine->presence, engine->session, &engine->keyspace,
                                             options->prepares_when_used && !is_upgrading, options->log, err);
    if (result == PH_OK && is_upgrading) {
        result = ph_cassandra_presence_check_alone(engine->session, engine->keyspace.name,
                                                   &engine->presence.id, err);
    }
    if (result == PH_OK) {
        result = ph_cassandra_schema_verify(engine->session, &engine->keyspace, &findings, err);
    }
    ph_cassandra_derived_note(engine, &engine->keyspace.derived, asked_us);
    engine->db.has_slash_separator = engine->keyspace.has_slash_separator;
    for (size_t i = 0; result != PH_OK && i < findings.count; i++) {
        struct ph_log_line line;
        ph_log_begin(&line, options->log, PH_LOG_ERROR, "schema-lacks");
        ph_log_str(&line, "what", findings.list[i].text);
        if (findings.list[i].statement != NULL) {
            ph_log_str(&line, "statement", findings.list[i].statement);
        }
        ph_log_end(&line);
    }
    ph_schema_findings_free(&findings);
    return result;
}

/* A node lists a new table in system_schema before it accepts statements on it. */
static int prepare_all(struct ph_cassandra *engine, struct ph_error *err)
{
    int result = ph_cassandra_prepare_all(&engine->prepared, err);
    if (result == PH_EINVALID) {
        ph_cassandra_await_agreement(engine->session);
        *err = (struct ph_error){0};
        result = ph_cassandra_prepare_all(&engine->prepared, err);
    }
    return result;
}

int ph_cassandra_open(const struct ph_cassandra_options *options, struct ph_db **out_db, struct ph_error *err)
{
    struct ph_cql_session *session;
    struct ph_cql_options driver = options->driver;
    char error[PH_CQL_ERROR_MAX] = "";
    *out_db = NULL;
    if (driver.request_timeout_ms == 0) {
        driver.request_timeout_ms = PH_CASSANDRA_REQUEST_MS;
    }
    if (driver.connect_timeout_ms == 0) {
        driver.connect_timeout_ms = PH_CASSANDRA_CONNECT_MS;
    }
    enum ph_cql_status status = ph_cql_connect(&driver, &session, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, "Cassandra", error);
    }
    struct ph_cassandra *engine = ph_zalloc(sizeof *engine);
    engine->db.clock = options->clock;
    engine->db.evidence = ph_evidence_new(options->log, NULL);
    engine->db.request_timeout_ms = driver.request_timeout_ms;
    engine->log = options->log;
    engine->session = session;
    engine->keyspace = options->keyspace;
    engine->keyspace.name = ph_strdup(options->keyspace.name);
    unsigned max = options->requests_max != 0 ? options->requests_max : PH_CASSANDRA_REQUESTS_MAX;
    ph_cassandra_requests_init(&engine->requests, max, options->queue_max != 0 ? options->queue_max : max * 4,
                               driver.request_timeout_ms);
    ph_cassandra_disk_init(&engine->disk);
    ph_replication_watch_init(&engine->replication, session, &engine->keyspace, options->log);
    pthread_mutex_init(&engine->lock, NULL);
    ph_cond_init(&engine->is_idle);
    engine->db.derived_since_us = engine->keyspace.is_shared ? 0 : PH_DB_DERIVED_SINCE_CREATION;
    int result = options->leaves_schema ? PH_OK : verify(options, engine, err);
    uint64_t unsafe_us = 0;
    result = result == PH_OK ? ph_replication_watch_poll(&engine->replication, &unsafe_us, err) : result;
    if (result == PH_OK && engine->keyspace.is_shared) {
        engine->db.james_increment = options->james_increment;
        result =
            ph_cassandra_james_tables_read(session, engine->keyspace.name, &engine->db.james_tables, err);
        const bool has_old = ph_db_has_james_tables(&engine->db, PH_JAMES_LIMITS_3_8);
        if (ph_db_has_james_tables(&engine->db, PH_JAMES_USAGE_3_9) &&
            !(has_old && options->james_has_old_quotas)) {
            engine->db.james_tables |= PH_JAMES_READS_LIMITS_3_9;
        } else if (has_old) {
            engine->db.james_tables |= PH_JAMES_READS_LIMITS_3_8;
        }
    }
    engine->db.engine = functions_of(&engine->keyspace);
    ph_cassandra_prepared_init(&engine->prepared, &engine->db, session, &engine->keyspace);
    if (result == PH_OK && !options->prepares_when_used) {
        result = prepare_all(engine, err);
    }
    if (result == PH_OK) {
        result = ph_cassandra_removals_new(engine, &engine->removals, err);
    }
    if (result == PH_OK && !options->leaves_schema) {
        result = ph_cassandra_derived_watch(engine, err);
    }
    if (result != PH_OK) {
        close_engine(&engine->db);
        return result;
    }
    *out_db = &engine->db;
    return PH_OK;
}
