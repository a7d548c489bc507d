/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The comment is COMMENT_START and a JSON object:
 *
 *     {"factors":{"dc1":3,"dc2":3},"confirmed":1800000000000000}
 *
 * The time tells a new confirmation from an old one with the same factors, which may have been lowered and raised in between.
 */
#include "db/cassandra/replication.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "db/cassandra/agreement.h"

#define COMMENT_START "Posthouse: the data is complete for "
#define REPLICATION_QUERY "SELECT JSON replication FROM system_schema.keyspaces WHERE keyspace_name = '%.48s'"

enum { QUERY_BYTES = 192, NAME_BYTES = 64, FACTORS_BYTES = 80 };

/* ---- Reading ---- */

static void find_local_datacenter(const struct ph_cql_session *session, char out_name[NAME_BYTES])
{
    const size_t capacity = ph_cql_nodes(session, NULL, 0);
    PH_LOCAL_HEAP struct ph_cql_node *nodes = ph_zalloc((capacity + 1) * sizeof *nodes);
    const size_t count = ph_cql_nodes(session, nodes, capacity);
    out_name[0] = '\0';
    for (size_t i = 0; i < count && i < capacity; i++) {
        if (nodes[i].is_asked) {
            (void)snprintf(out_name, NAME_BYTES, "%s", nodes[i].datacenter);
        }
    }
}

/* Parses the only cell of ANSWER after its START. Frees ANSWER. Returns NULL if that is no JSON. */
static json_t *take_json(struct ph_cql_result *answer, struct ph_bytes start)
{
    const uint8_t *ptr = NULL;
    size_t len = 0;
    const bool is_there = ph_cql_result_row_count(answer) == 1 &&
                          ph_cql_result_cell(answer, 0, 0, &ptr, &len) &&
                          ph_bytes_starts(ph_bytes_of(ptr, len), start);
    json_t *value = is_there ? json_loadb((const char *)ptr + start.len, len - start.len, 0, NULL) : NULL;
    ph_cql_result_free(answer);
    return value;
}

static int take_factors(const struct ph_cql_session *session, const char *keyspace,
                        struct ph_cql_result *answer, json_t **out_factors, bool *out_is_simple,
                        struct ph_error *err)
{
    json_auto_t *row = take_json(answer, PH_BYTES(""));
    const char *key;
    json_t *value;
    char local[NAME_BYTES];
    if (row == NULL) {
        return ph_fail(err, PH_EINVALID, "keyspace %s does not exist: run `posthouse schema create`",
                       keyspace);
    }
    *out_factors = json_object();
    *out_is_simple = false;
    json_object_foreach(json_object_get(row, "replication"), key, value)
    {
        const long factor = json_is_string(value) ? strtol(json_string_value(value), NULL, 10) : 0;
        const bool is_simple = strcmp(key, "replication_factor") == 0;
        if (is_simple) {
            *out_is_simple = true;
            find_local_datacenter(session, local);
        }
        if (factor > 0) {
            json_object_set_new(*out_factors, is_simple ? local : key, json_integer(factor));
        }
    }
    return PH_OK;
}

int ph_cassandra_replication_get(struct ph_cql_session *session, const char *keyspace, json_t **out_factors,
                                 bool *out_is_simple, struct ph_error *err)
{
    char text[QUERY_BYTES];
    struct ph_cql_result *answer = NULL;
    (void)snprintf(text, sizeof text, REPLICATION_QUERY, keyspace);
    PH_TRY(ph_cassandra_ask(session, text, PH_CQL_LOCAL_ONE, NULL, 0, &answer, err));
    return take_factors(session, keyspace, answer, out_factors, out_is_simple, err);
}

static json_t *factors_of(const json_t *record)
{
    return json_object_get(record, "factors");
}

/* *OUT_RECORD is NULL if there is none. */
static int read_record(struct ph_cql_session *session, const char *keyspace, json_t **out_record,
                       struct ph_error *err)
{
    char text[QUERY_BYTES];
    struct ph_cql_result *answer = NULL;
    (void)snprintf(
        text, sizeof text,
        "SELECT comment FROM system_schema.tables WHERE keyspace_name = '%.48s' AND table_name = 'settings'",
        keyspace);
    PH_TRY(ph_cassandra_ask(session, text, PH_CQL_LOCAL_ONE, NULL, 0, &answer, err));
    json_auto_t *record = take_json(answer, PH_BYTES(COMMENT_START));
    *out_record = json_is_object(factors_of(record)) ? json_incref(record) : NULL;
    return PH_OK;
}

/* ---- Comparing ---- */

static json_int_t factor_in(const json_t *factors, const char *datacenter)
{
    return json_integer_value(json_object_get(factors, datacenter));
}

static json_int_t quorum_of(json_int_t replicas)
{
    return (replicas / 2) + 1;
}

enum ph_replication_state ph_replication_compare(json_t *complete, json_t *actual, bool has_consensus)
{
    const char *datacenter;
    json_t *value;
    json_int_t all = 0;
    json_int_t all_added = 0;
    bool is_unsafe = false;
    json_object_foreach(actual, datacenter, value)
    {
        const json_int_t now = json_integer_value(value);
        const json_int_t before = factor_in(complete, datacenter);
        const json_int_t added = now > before ? now - before : 0;
        /* An old write is on a quorum of the old replicas. A new read may ask all added ones. */
        is_unsafe |= before > 0 && added > 0 && quorum_of(before) + quorum_of(now) - added <= before;
        all += now;
        all_added += added;
    }
    if (is_unsafe || (has_consensus && quorum_of(all) <= all_added)) {
        return PH_REPLICATION_UNSAFE;
    }
    return json_equal(complete, actual) != 0 ? PH_REPLICATION_COMPLETE : PH_REPLICATION_UNCONFIRMED;
}

static void format_factors(json_t *factors, char out[FACTORS_BYTES])
{
    const char *datacenter;
    json_t *value;
    out[0] = '\0';
    json_object_foreach(factors, datacenter, value)
    {
        const size_t at = strlen(out);
        (void)snprintf(out + at, FACTORS_BYTES - at, "%s%s=%lld", at > 0 ? "," : "", datacenter,
                       (long long)json_integer_value(value));
    }
}

static void describe(json_t *complete, json_t *actual, struct ph_replication_report *report)
{
    char before[FACTORS_BYTES];
    char now[FACTORS_BYTES];
    format_factors(complete, before);
    format_factors(actual, now);
    if (report->state == PH_REPLICATION_COMPLETE) {
        (void)snprintf(report->text, sizeof report->text, "%s", now);
    } else {
        (void)snprintf(report->text, sizeof report->text, "the replication was changed from %s to %s%s",
                       before, now,
                       report->state == PH_REPLICATION_UNSAFE ? ", so empty replicas can form a quorum" : "");
    }
}

int ph_cassandra_fail_without_data(struct ph_cql_session *session, struct ph_error *err)
{
    char local[NAME_BYTES];
    find_local_datacenter(session, local);
    return ph_fail(err, PH_EBUSY,
                   "datacenter %s has no data yet: run `nodetool rebuild` on each of its nodes, and then "
                   "`posthouse schema confirm-replication`",
                   local);
}

static int read_both(struct ph_cql_session *session, const char *keyspace, json_t **out_actual,
                     json_t **out_record, struct ph_error *err)
{
    bool is_simple;
    PH_TRY(ph_cassandra_replication_get(session, keyspace, out_actual, &is_simple, err));
    return read_record(session, keyspace, out_record, err);
}

static bool is_new(const char *datacenter, const json_t *complete, const json_t *actual)
{
    return factor_in(complete, datacenter) == 0 && factor_in(actual, datacenter) > 0;
}

static bool is_local_new(const struct ph_cql_session *session, const json_t *complete, const json_t *actual)
{
    char local[NAME_BYTES];
    find_local_datacenter(session, local);
    return is_new(local, complete, actual);
}

int ph_cassandra_replication_check(struct ph_cql_session *session, const char *keyspace,
                                   struct ph_replication_report *out_report, struct ph_error *err)
{
    json_auto_t *actual = NULL;
    json_auto_t *record = NULL;
    PH_TRY(read_both(session, keyspace, &actual, &record, err));
    json_t *complete = record != NULL ? factors_of(record) : actual;
    if (is_local_new(session, complete, actual)) {
        return ph_cassandra_fail_without_data(session, err);
    }
    *out_report =
        (struct ph_replication_report){ph_replication_compare(complete, actual, false), record != NULL};
    describe(complete, actual, out_report);
    if (out_report->state == PH_REPLICATION_UNSAFE) {
        ph_cql_read_all_replicas(session, true);
    }
    return PH_OK;
}

int ph_cassandra_replication_find_new(struct ph_cql_session *session, const char *keyspace,
                                      bool *out_is_local, struct ph_error *err)
{
    json_auto_t *actual = NULL;
    json_auto_t *record = NULL;
    PH_TRY(read_both(session, keyspace, &actual, &record, err));
    json_t *complete = record != NULL ? factors_of(record) : actual;
    *out_is_local = is_local_new(session, complete, actual);
    for (void *at = json_object_iter(actual); !*out_is_local && at != NULL;
         at = json_object_iter_next(actual, at)) {
        const char *name = json_object_iter_key(at);
        if (is_new(name, complete, actual)) {
            return ph_fail(
                err, PH_EINVALID,
                "datacenter %.64s is new: run `nodetool rebuild` on each of its nodes, and then this command there",
                name);
        }
    }
    return PH_OK;
}

int ph_cassandra_replication_record(struct ph_cql_session *session, const char *keyspace,
                                    struct ph_replication_report *out_report, struct ph_error *err)
{
    json_auto_t *actual = NULL;
    bool is_simple;
    PH_TRY(ph_cassandra_replication_get(session, keyspace, &actual, &is_simple, err));
    json_auto_t *record =
        json_pack("{s:O, s:I}", "factors", actual, "confirmed", (json_int_t)ph_real_us(&ph_clock_system));
    PH_LOCAL_HEAP char *value = json_dumps(record, JSON_COMPACT);
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_printf(&text, "ALTER TABLE %s.settings WITH comment = '" COMMENT_START, keyspace);
    for (const char *at = value; *at != '\0'; at++) {
        ph_buf_printf(&text, *at == '\'' ? "'%c" : "%c", *at);
    }
    ph_buf_str(&text, "'");
    if (out_report != NULL) {
        *out_report = (struct ph_replication_report){PH_REPLICATION_COMPLETE, true};
        describe(actual, actual, out_report);
    }
    return ph_cassandra_define(session, ph_buf_cstr(&text), err);
}

/* ---- Watching ---- */

void ph_replication_watch_init(struct ph_replication_watch *watch, struct ph_cql_session *session,
                               const struct ph_cassandra_keyspace *keyspace, const struct ph_log *log)
{
    *watch = (struct ph_replication_watch){.session = session, .keyspace = keyspace, .log = log};
    pthread_mutex_init(&watch->lock, NULL);
}

void ph_replication_watch_fini(struct ph_replication_watch *watch)
{
    ph_cql_statement_free(watch->statement);
    json_decref(watch->record);
    json_decref(watch->lowest);
    pthread_mutex_destroy(&watch->lock);
}

/* The first poll precedes all others. */
static int read_actual(struct ph_replication_watch *watch, json_t **out_factors, struct ph_error *err)
{
    const char *what = "cannot read the keyspace's replication";
    struct ph_cql_result *answer = NULL;
    bool is_simple;
    if (watch->statement == NULL) {
        const struct ph_cql_settings settings = {.consistency = PH_CQL_LOCAL_ONE, .is_idempotent = true};
        char text[QUERY_BYTES];
        char error[PH_CQL_ERROR_MAX];
        (void)snprintf(text, sizeof text, REPLICATION_QUERY, watch->keyspace->name);
        const enum ph_cql_status status =
            ph_cql_prepare(watch->session, text, &settings, &watch->statement, error);
        PH_TRY(status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, false, what, error));
    }
    PH_TRY(ph_cassandra_await(watch->session, watch->statement, NULL, 0, NULL, what, &answer, err));
    return take_factors(watch->session, watch->keyspace->name, answer, out_factors, &is_simple, err);
}

/* The caller holds the lock. RECORD is NULL if there is none, or if it was not read. */
static void update_factors(struct ph_replication_watch *watch, json_t *actual, json_t *record)
{
    if (watch->record == NULL || (record != NULL && json_equal(record, watch->record) == 0)) {
        json_decref(watch->record);
        json_decref(watch->lowest);
        watch->record =
            record != NULL ? json_deep_copy(record) : json_pack("{s:o}", "factors", json_deep_copy(actual));
        watch->lowest = json_deep_copy(factors_of(watch->record));
    }
    const char *datacenter;
    json_t *value;
    json_object_foreach(watch->lowest, datacenter, value)
    {
        const json_int_t now = factor_in(actual, datacenter);
        (void)json_integer_set(value, now < json_integer_value(value) ? now : json_integer_value(value));
    }
}

/* The caller holds the lock. */
static void apply(struct ph_replication_watch *watch, json_t *actual)
{
    const bool has_consensus = watch->keyspace->profile != PH_CASSANDRA_LWT_FREE;
    struct ph_replication_report report = {ph_replication_compare(watch->lowest, actual, has_consensus)};
    const bool is_unsafe = report.state == PH_REPLICATION_UNSAFE;
    const bool is_recorded = json_equal(factors_of(watch->record), actual) != 0;
    ph_cql_read_all_replicas(watch->session, is_unsafe);
    if (!atomic_exchange(&watch->is_unsafe, is_unsafe) && is_unsafe && watch->asked_us != 0) {
        watch->unsafe_us = ph_mono_us(&ph_clock_system);
    }
    if (report.state == PH_REPLICATION_COMPLETE && is_recorded) {
        ph_problem_clear(watch->log, PH_PROBLEM_REPLICATION, NULL);
        return;
    }
    report.state = is_unsafe ? PH_REPLICATION_UNSAFE : PH_REPLICATION_UNCONFIRMED;
    describe(is_recorded ? watch->lowest : factors_of(watch->record), actual, &report);
    ph_problem_raise(watch->log,
                     &(struct ph_problem){PH_PROBLEM_REPLICATION, report.text,
                                          .severity = is_unsafe ? PH_SEVERITY_CRITICAL : PH_SEVERITY_USUAL});
}

int ph_replication_watch_poll(struct ph_replication_watch *watch, uint64_t *out_unsafe_us,
                              struct ph_error *err)
{
    json_auto_t *actual = NULL;
    json_auto_t *record = NULL;
    const uint64_t asked_us = ph_mono_us(&ph_clock_system);
    int result = read_actual(watch, &actual, err);
    pthread_mutex_lock(&watch->lock);
    const bool is_complete =
        json_equal(factors_of(watch->record), actual) != 0 && json_equal(watch->lowest, actual) != 0;
    pthread_mutex_unlock(&watch->lock);
    const bool has_actual = result == PH_OK;
    result = has_actual && !is_complete ? read_record(watch->session, watch->keyspace->name, &record, err)
                                        : result;
    pthread_mutex_lock(&watch->lock);
    if (has_actual && asked_us >= watch->asked_us && (result == PH_OK || watch->record != NULL)) {
        update_factors(watch, actual, record);
        apply(watch, actual);
        watch->asked_us = asked_us;
    }
    *out_unsafe_us = watch->unsafe_us;
    pthread_mutex_unlock(&watch->lock);
    return result;
}

int ph_replication_watch_allows_consensus(struct ph_replication_watch *watch, struct ph_error *err)
{
    return atomic_load_explicit(&watch->is_unsafe, memory_order_relaxed)
               ? ph_fail(err, PH_EUNAVAILABLE,
                         "the keyspace has new replicas: run `nodetool repair -full` on each node, and then "
                         "`posthouse schema confirm-replication`")
               : PH_OK;
}
