/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One CQL statement in flight. admission.h decides when it is sent; its timeout starts then.
 *
 * The driver answers every request within the request timeout. It also retries idempotent ones on another node, within that time.
 */
#include <stdlib.h>

#include "base/id.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "db/account_index.h"
#include "db/cassandra/engine.h"
#include "db/encrypted_values.h"

enum { REQUEST_ARENA_BYTES = 512, REPEATS_MAX = 2, DAY_SECONDS = 86400 };
static const uint64_t ROWS_US = 60 * 1000 * 1000; /* PH_POP3_LATE_MS */
static const uint64_t EARLIER_US = 3600ULL * 1000 * 1000;
static const int64_t FALLING_FROM_US = 4102444800000000; /* the year 2100 */

void ph_cassandra_requests_init(struct ph_cassandra_requests *requests, unsigned max, unsigned queue_max,
                                unsigned timeout_ms)
{
    *requests = (struct ph_cassandra_requests){0};
    ph_admission_init(&requests->admission, max, queue_max, timeout_ms);
    pthread_mutex_init(&requests->lock, NULL);
    ph_cond_init(&requests->is_idle);
}

void ph_cassandra_requests_drain(struct ph_cassandra_requests *requests)
{
    pthread_mutex_lock(&requests->lock);
    while (requests->accepted > 0) {
        ph_cond_wait(&requests->is_idle, &requests->lock);
    }
    pthread_mutex_unlock(&requests->lock);
}

void ph_cassandra_requests_fini(struct ph_cassandra_requests *requests)
{
    ph_admission_fini(&requests->admission);
    ph_cond_fini(&requests->is_idle);
    pthread_mutex_destroy(&requests->lock);
}

/* ---- Values ---- */

/* "alias:" and "bob@example.org" of "alias:bob@example.org"; all of it is the second where there is no type. */
static struct ph_bytes part_of_mapping(struct ph_bytes mapping, char form)
{
    size_t colon = ph_bytes_find(mapping, ':');
    size_t behind = colon == mapping.len ? 0 : colon + 1;
    return form == 'p' ? ph_bytes_first(mapping, behind) : ph_bytes_from(mapping, behind);
}

/* Returns the domain of an address, or the first domain of an id. Without an "@", returns what follows the type, as in "domainAlias:example.org". */
static struct ph_bytes domain_of(struct ph_bytes text)
{
    const uint8_t *at = text.len == 0 ? NULL : memrchr(text.ptr, '@', text.len);
    return at != NULL ? ph_bytes_from(ph_id_first_address(text), (size_t)(at - text.ptr) + 1)
                      : ph_bytes_from(text, ph_bytes_find(text, ':') + 1);
}

/* Behind every row that was written of a message, also by a node whose clock is ahead: such rows are written in the
 * first minute after the id was made, by that clock. The later the later: what is added once more and deleted once more
 * stays in its order, and two minutes after the id it is the time itself. An id that is no time of these days says
 * nothing. */
static uint64_t behind_us(const struct ph_value *value, struct ph_cassandra_time time)
{
    const uint64_t now_us = time.now_us;
    if (value->type != PH_VALUE_UUID) {
        return now_us;
    }
    uint64_t id_us = ph_uuid_unix_us(&value->uuid);
    bool is_young = now_us < id_us + 2 * ROWS_US && id_us < now_us + 2 * ROWS_US;
    const uint64_t at_us = is_young ? id_us / 2 + now_us / 2 + ROWS_US : now_us;
    return at_us > time.behind_us ? at_us : time.behind_us + 1;
}

static int derive(const struct ph_cql_param *param, const struct ph_value *params, unsigned param_count,
                  struct ph_arena *arena, struct ph_cassandra_time time, struct ph_value *out,
                  struct ph_error *err)
{
    if (param->form == 'l' || param->form == 'f' || param->form == 'h') {
        *out = ph_null(); /* who reads knows which slice */
        return PH_OK;
    }
    if (param->form == 't') {
        *out = ph_i64((int64_t)time.now_us);
        return PH_OK;
    }
    if (param->form == 'e' || param->form == 'o') {
        *out = ph_i64((int64_t)(time.now_us - EARLIER_US - (param->form == 'o' ? ROWS_US : 0)));
        return PH_OK;
    }
    if (param->number == 0) {
        *out = ph_i64(FALLING_FROM_US - (int64_t)time.now_us);
        return PH_OK;
    }
    if (param->number + (param->form == 'a' ? 1U : 0U) > param_count) {
        return ph_fail(err, PH_EBUG, "parameter %u is missing", param->number);
    }
    const struct ph_value *value = &params[param->number - 1];
    *out = *value;
    switch (param->form) {
    case 'p':
    case 'r': out->bytes = part_of_mapping(value->bytes, param->form); return PH_OK;
    case 'm': out->bytes = domain_of(value->bytes); return PH_OK;
    case 'c': out->bytes = ph_bytes_first(value->bytes, ph_bytes_find(value->bytes, '#')); return PH_OK;
    case 'w': out->bytes = ph_token_owner(value->bytes); return PH_OK;
    case 'a':
        *out = ph_text_str(ph_arena_printf(arena, "%.*s@%.*s", (int)value->bytes.len,
                                           (const char *)value->bytes.ptr, (int)value[1].bytes.len,
                                           (const char *)value[1].bytes.ptr));
        return PH_OK;
    case 'd': *out = ph_i64((int64_t)behind_us(value, time)); return PH_OK;
    case 's': {
        const int64_t left_s = (value->i64 / 1000) - (int64_t)(time.now_us / 1000000);
        *out = ph_i64((left_s > 0 ? left_s : 0) + DAY_SECONDS);
        return PH_OK;
    }
    case 'n': *out = ph_i64(value->type == PH_VALUE_NULL || value->i64 == 0 ? 1 : 0); return PH_OK;
    default: return PH_OK;
    }
}

static int fill_values(struct ph_cassandra_request *request, const struct ph_value *params,
                       unsigned param_count, bool is_copied, struct ph_cassandra_time time,
                       struct ph_error *err)
{
    const struct ph_cassandra_statement *statement = request->statement;
    const struct ph_db *db = &request->engine->db;
    request->value_count = statement->ready.param_count;
    for (unsigned i = 0; i < request->value_count; i++) {
        struct ph_value value;
        struct ph_cql_value *out = &request->values[i];
        int result =
            derive(&statement->ready.params[i], params, param_count, &request->arena, time, &value, err);
        if (result == PH_OK && i + 1 == statement->ready.ttl_param && value.type == PH_VALUE_I64) {
            request->ttl_seconds = value.i64;
        }
        if (result == PH_OK && db->cipher != NULL) {
            (void)ph_encrypt_param(db, statement->info->stmt, params, statement->ready.params[i].number,
                                   &request->arena, &value);
        }
        if (result == PH_OK) {
            result =
                ph_cassandra_encode(&value, (enum ph_cql_type)statement->types[i], &request->arena, out, err);
        }
        if (result != PH_OK) {
            return result;
        }
        bool leaves_alone = statement->leaves_null_alone || statement->ready.params[i].form == 'u';
        if (out->len == PH_CQL_NULL && leaves_alone) {
            out->len = PH_CQL_UNSET;
        } else if (out->len > 0 && (is_copied || value.type == PH_VALUE_UUID)) {
            out->ptr = ph_arena_copy(&request->arena, out->ptr, (size_t)out->len);
        }
    }
    return PH_OK;
}

int ph_cassandra_request_new(struct ph_cassandra *engine, const struct ph_cassandra_statement *statement,
                             const struct ph_value *params, unsigned param_count, bool is_copied,
                             struct ph_cassandra_time time, struct ph_cassandra_request **out_request,
                             struct ph_error *err)
{
    struct ph_cassandra_request *request = ph_zalloc(sizeof *request);
    request->engine = engine;
    request->statement = statement;
    request->span = *ph_span_now();
    ph_arena_init(&request->arena, REQUEST_ARENA_BYTES);
    int result = fill_values(request, params, param_count, is_copied, time, err);
    if (result != PH_OK) {
        ph_arena_fini(&request->arena);
        free(request);
        return ph_fail(err, result, "%s: %s", statement->info->name, err == NULL ? "" : err->text);
    }
    *out_request = request;
    return PH_OK;
}

void ph_cassandra_request_drop(struct ph_cassandra_request *request)
{
    while (request != NULL) {
        struct ph_cassandra_request *also = request->also;
        ph_arena_fini(&request->arena);
        free(request);
        request = also;
    }
}

/* ---- On its way ---- */

static void finish(struct ph_cassandra_request *request, int result, struct ph_cql_result *answer,
                   struct ph_error *err)
{
    request->done(request, result, &answer, err);
    if (answer != NULL) {
        ph_cql_result_free(answer);
    }
    ph_cassandra_request_drop(request);
}

static void on_answer(void *ctx, struct ph_cql_result *answer);

void ph_cassandra_request_execute_batch(const struct ph_cassandra_request *request,
                                        const struct ph_cql_settings *settings, ph_cql_completion done,
                                        void *ctx)
{
    size_t count = 0;
    size_t value_count = 0;
    for (const struct ph_cassandra_request *one = request; one != NULL; one = one->also) {
        count++;
        value_count += one->value_count;
    }
    const struct ph_cql_statement **handles = ph_alloc(count * sizeof *handles);
    struct ph_cql_value *values = ph_alloc((value_count + 1) * sizeof *values);
    size_t at = 0;
    size_t value_at = 0;
    for (const struct ph_cassandra_request *one = request; one != NULL; one = one->also) {
        handles[at++] = one->statement->handle;
        memcpy(values + value_at, one->values, one->value_count * sizeof *values);
        value_at += one->value_count;
    }
    ph_cql_execute_batch(request->engine->session, handles, count, values, value_count, settings, done, ctx);
    free(values);
    free(handles);
}

/* HAS_WAITED: its sender has gone on, and will not flush the driver's queue for it. */
static void execute(struct ph_cassandra_request *request, bool has_waited)
{
    struct ph_cql_session *session = request->engine->session;
    request->started_us = ph_mono_us(request->engine->db.clock);
    if (request->also != NULL || request->is_everywhere) {
        struct ph_cql_settings settings = request->statement->settings;
        settings.consistency = request->is_everywhere ? PH_CQL_EACH_QUORUM : settings.consistency;
        ph_cassandra_request_execute_batch(request, &settings, on_answer, request);
    } else if (request->is_flushed_later && !has_waited) {
        ph_cql_queue(session, request->statement->handle, request->values, request->value_count,
                     request->paging.ptr, request->paging.len, 0, on_answer, request);
    } else {
        ph_cql_execute(session, request->statement->handle, request->values, request->value_count,
                       request->paging.ptr, request->paging.len, on_answer, request);
    }
}

static bool is_write(const struct ph_cassandra_request *request)
{
    return ph_stmt_info(request->statement->info->stmt)->kind == PH_STMT_WRITE;
}

static void turn_away(struct ph_cassandra_request *request, const char *reason)
{
    struct ph_error err = {0};
    const int class = request->repeats > 0 && is_write(request) ? PH_EUNKNOWN_OUTCOME : PH_EUNAVAILABLE;
    atomic_fetch_add_explicit(&request->engine->requests.refused, 1, memory_order_relaxed);
    finish(request, ph_fail(&err, class, "%s: %s", request->statement->info->name, reason), NULL, &err);
}

/* Sends what may be sent now. IS_SILENT: first fails what waits at the distance of LANE. Ends the count of the request that was
 * answered, after which the engine may be closed. */
static void dispatch(struct ph_cassandra *engine, unsigned lane, bool is_silent)
{
    unsigned finished = 1;
    struct ph_cassandra_requests *requests = &engine->requests;
    pthread_mutex_lock(&requests->lock);
    for (;;) {
        struct ph_admission_item *evicted = is_silent ? ph_admission_evict(&requests->admission, lane) : NULL;
        struct ph_cassandra_request *request =
            (struct ph_cassandra_request *)(evicted != NULL ? evicted
                                                            : ph_admission_next(&requests->admission));
        if (request == NULL) {
            break;
        }
        const bool is_expired =
            request->expires_us != 0 && ph_real_us(engine->db.clock) >= request->expires_us;
        if (evicted == NULL && is_expired) {
            ph_admission_leave(&requests->admission, request->item.lane, PH_ADMISSION_OTHER, 0, 0);
        }
        pthread_mutex_unlock(&requests->lock);
        if (evicted != NULL || is_expired) {
            turn_away(request, evicted != NULL ? "Cassandra does not answer"
                                               : "the write timed out before it was sent to Cassandra");
            finished++;
        } else {
            execute(request, true);
        }
        pthread_mutex_lock(&requests->lock);
    }
    requests->accepted -= finished;
    if (requests->accepted == 0) {
        ph_cond_broadcast(&requests->is_idle);
    }
    pthread_mutex_unlock(&requests->lock);
}

static int class_of(const struct ph_cassandra_request *request, enum ph_cql_status status, const char *text,
                    struct ph_error *err)
{
    const struct ph_cql_info *info = request->statement->info;
    int class = ph_cassandra_fail(err, status, is_write(request), info->name, text);
    class =
        class == PH_EUNAVAILABLE && request->repeats > 0 && is_write(request) ? PH_EUNKNOWN_OUTCOME : class;
    /* The statements are ours: one that Cassandra does not understand is our mistake, and one that it does not permit
     * the operator's, not the user's. */
    class = class == PH_EINVALID ? PH_EBUG : class == PH_EDENIED ? PH_EUNAVAILABLE : class;
    err->code = class;
    if (strlen(info->name) + strlen(": ") + strlen(text) >= sizeof err->text && status == PH_CQL_INVALID) {
        struct ph_log_line line;
        PH_LOCAL_ARENA(arena);
        ph_log_begin(&line, request->engine->log, PH_LOG_ERROR, "cassandra-refused");
        ph_log_str(&line, "statement", info->name);
        ph_log_str(&line, "reason", ph_arena_printf(&arena, "%s: %s", info->name, text));
        ph_log_end(&line);
    }
    return class;
}

/* Cassandra 4, and 5 in its default storage_compatibility_mode, refuse a TTL that ends after 19 January 2038. Shortens such TTLs of a
 * refused REQUEST to end a day earlier, which allows for clock error. Returns false if it has none. */
static bool shorten_ttls(struct ph_cassandra_request *request)
{
    const struct ph_value longest =
        ph_i64(INT32_MAX - DAY_SECONDS - (int64_t)(ph_real_us(request->engine->db.clock) / 1000000));
    bool has_shortened = false;
    for (struct ph_cassandra_request *one = request; longest.i64 > 0 && one != NULL; one = one->also) {
        if (one->ttl_seconds > longest.i64) {
            const unsigned at = one->statement->ready.ttl_param - 1;
            has_shortened |= ph_cassandra_encode(&longest, (enum ph_cql_type)one->statement->types[at],
                                                 &one->arena, &one->values[at], NULL) == PH_OK;
            one->ttl_seconds = 0;
        }
    }
    return has_shortened;
}

static void on_answer(void *ctx, struct ph_cql_result *answer)
{
    struct ph_cassandra_request *request = ctx;
    struct ph_cassandra *engine = request->engine;
    struct ph_error err = {0};
    enum ph_cql_status status = ph_cql_result_status(answer);
    int result = status == PH_CQL_OK ? PH_OK : class_of(request, status, ph_cql_result_error(answer), &err);
    const uint64_t now_us = ph_mono_us(engine->db.clock);
    const uint64_t took_us = now_us - request->started_us;
    const bool is_shortened = status == PH_CQL_INVALID && shorten_ttls(request);
    for (const struct ph_cassandra_request *one = request; one != NULL; one = one->also) {
        ph_stmt_id stmt = one->statement->info->stmt;
        ph_db_count(&engine->db, stmt, &one->span, took_us, result != PH_OK && !is_shortened);
        if (one->statement->is_conditional) {
            ph_db_count_conditional(&engine->db, stmt);
        }
    }
    if (result == PH_OK) {
        ph_problem_clear(engine->log, PH_PROBLEM_CASSANDRA_REFUSES, request->statement->info->name);
    }
    struct ph_admission *admission = &engine->requests.admission;
    const unsigned lane = request->item.lane;
    const bool is_timeout = status == PH_CQL_TIMEOUT || status == PH_CQL_OVERLOADED;
    const enum ph_admission_outcome failure = is_timeout ? PH_ADMISSION_TIMED_OUT : PH_ADMISSION_OTHER;
    pthread_mutex_lock(&engine->requests.lock);
    ph_admission_leave(admission, lane, result == PH_OK ? PH_ADMISSION_ANSWERED : failure,
                       request->started_us, now_us);
    const bool is_silent =
        is_timeout && took_us >= admission->timeout_us / 4 && ph_admission_is_silent(admission, lane, now_us);
    const bool is_repeated = is_timeout && request->may_repeat && request->repeats < REPEATS_MAX &&
                             ph_admission_is_congested(admission, lane, now_us);
    if (is_repeated || is_shortened) {
        /* It waits for a place under the lowered limit, so a repeat adds no load. */
        request->repeats += is_repeated ? 1 : 0;
        engine->requests.accepted++;
        ph_admission_queue(admission, &request->item);
    }
    pthread_mutex_unlock(&engine->requests.lock);
    if (is_repeated || is_shortened) {
        ph_cql_result_free(answer);
    } else {
        finish(request, result, answer, &err);
    }
    dispatch(engine, lane, is_silent);
}

static bool crosses_datacenters(const struct ph_cassandra_statement *statement)
{
    const enum ph_cql_consistency level = statement->settings.consistency;
    return statement->is_conditional || (level != PH_CQL_LOCAL_QUORUM && level != PH_CQL_LOCAL_ONE);
}

bool ph_cassandra_request_send(struct ph_cassandra_request *request)
{
    struct ph_cassandra *engine = request->engine;
    if (!ph_cassandra_presence_renew(&engine->presence)) {
        struct ph_error err = {0};
        finish(request, ph_cassandra_fail_outdated(&err), NULL, &err);
        return false;
    }
    struct ph_error refusal;
    if (request->statement->info->role == PH_CQL_ROLE_CONDITIONAL &&
        ph_replication_watch_allows_consensus(&engine->replication, &refusal) != PH_OK) {
        finish(request, PH_EUNAVAILABLE, NULL, &refusal);
        return false;
    }
    request->item.lane =
        (request->is_bulk ? (unsigned)PH_ADMISSION_BULK : 0U) |
        ((request->is_everywhere || crosses_datacenters(request->statement)) ? (unsigned)PH_ADMISSION_REMOTE
                                                                             : 0U);
    if (request->item.operation == 0) {
        request->item.operation = ph_mono_us(engine->db.clock);
    }
    pthread_mutex_lock(&engine->requests.lock);
    const enum ph_admission_verdict verdict =
        ph_admission_enter(&engine->requests.admission, &request->item, request->is_admitted);
    engine->requests.accepted += verdict == PH_ADMISSION_REFUSED ? 0 : 1;
    pthread_mutex_unlock(&engine->requests.lock);
    if (verdict == PH_ADMISSION_SEND) {
        execute(request, false);
    } else if (verdict == PH_ADMISSION_REFUSED) {
        turn_away(request, "too many requests are queued for Cassandra");
    }
    return verdict == PH_ADMISSION_SEND;
}

/* ---- Answers ---- */

struct ph_cassandra_cell ph_cassandra_answer_cell(const struct ph_cassandra_statement *statement,
                                                  const struct ph_cql_result *answer, size_t row,
                                                  unsigned column)
{
    struct ph_cassandra_cell cell = {0};
    const unsigned place =
        column < statement->ready.column_count ? statement->ready.columns[column] : PH_CQL_NO_COLUMN;
    if (place != PH_CQL_NO_COLUMN && ph_cql_result_cell(answer, row, place, &cell.ptr, &cell.len)) {
        cell.type = (enum ph_cql_type)statement->column_types[place];
        cell.ptr = cell.ptr == NULL ? (const uint8_t *)"" : cell.ptr; /* empty, not null */
    } else {
        cell.ptr = NULL;
    }
    return cell;
}

bool ph_cassandra_row_counts(const struct ph_cassandra_statement *statement,
                             const struct ph_cql_result *answer, size_t row, struct ph_bytes domain)
{
    struct ph_cassandra_cell cell;
    struct ph_bytes name;
    switch (statement->info->role) {
    case PH_CQL_ROLE_READ_WHOLE:
    case PH_CQL_ROLE_READ_WHOLE_PATIENT:
    case PH_CQL_ROLE_READ_PAGE:
        cell = ph_cassandra_answer_cell(statement, answer, row, statement->ready.column_count - 1);
        return cell.ptr != NULL;
    case PH_CQL_ROLE_READ_DOMAIN:
        cell = ph_cassandra_answer_cell(statement, answer, row, 0);
        return ph_cassandra_cell_bytes(&cell, NULL, &name) && ph_bytes_eq(domain_of(name), domain);
    case PH_CQL_ROLE_ABSENT:
    case PH_CQL_ROLE_ABSENT_OTHER:
    case PH_CQL_ROLE_PRESENT:
    case PH_CQL_ROLE_UNLESS:
        cell = ph_cassandra_answer_cell(statement, answer, row, 0);
        return cell.ptr != NULL;
    default: return true;
    }
}
