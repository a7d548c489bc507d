/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads. A read is sent when it begins, and its rows are taken from pages of the driver's; while one page is read the
 * next is already on its way. The thread that reads waits for a page where it must, and nowhere else.
 *
 * One request of a read is under way at a time. Whoever ends a read early leaves that request to itself: its answer
 * frees what is left.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "db/cassandra/engine.h"
#include "db/cassandra/slices.h"
#include "net/pool.h"

enum { ROWS_ARENA_BYTES = 512, FLIGHT_READS = PH_DB_ASKED_MAX };
static const uint64_t SLICED_MAX_US = 120ULL * 1000 * 1000; /* mail programs have given up by then */

/* What is sent at once wakes the driver's thread once, and its answers the reader's. */
struct round {
    atomic_uint left; /* answers, and the reader until all is sent */
    void (*done)(void *ctx);
    void *ctx;
    int written; /* the result of the plan beside the reads */
};

struct ph_cassandra_rows {
    struct ph_rows base;
    struct ph_cassandra *engine;
    struct ph_arena arena;     /* the parameters */
    struct ph_arena row_arena; /* what cells of the row needed */
    struct ph_value *params;
    unsigned param_count;
    const struct ph_cassandra_texts *texts;
    bool is_everywhere;
    unsigned text;           /* the next one to ask */
    struct ph_slices slices; /* of the one that was asked last */
    uint64_t sliced_us;      /* how long slices were waited for */

    const struct ph_cassandra_statement *statement; /* of the page */
    struct ph_cql_result *page;
    size_t row;
    size_t row_count;
    bool has_coming; /* a page was asked that has not been taken */

    struct round *round; /* of the page that is asked; NULL: it is on its own */
    bool is_asked;       /* nor has it been waited for */

    atomic_bool is_left; /* by the answer or by the reader, whoever is first: the other one frees */
    sem_t answered;      /* then the rest is the reader's */
    const struct ph_cassandra_statement *coming_statement;
    struct ph_cql_result *coming;
    int coming_result;
    struct ph_error coming_error;
};

static void free_rows(struct ph_cassandra_rows *rows)
{
    if (rows->page != NULL) {
        ph_cql_result_free(rows->page);
    }
    if (rows->coming != NULL) {
        ph_cql_result_free(rows->coming);
    }
    ph_db_rows_fini(&rows->base);
    sem_destroy(&rows->answered);
    ph_arena_fini(&rows->arena);
    ph_arena_fini(&rows->row_arena);
    free(rows);
}

/* ---- Ranges ---- */

static int begin_slices(struct ph_cassandra_rows *rows, const struct ph_cassandra_statement *statement,
                        struct ph_error *err)
{
    const struct ph_cql_ready *ready = &statement->ready;
    rows->slices = (struct ph_slices){0};
    for (unsigned i = 0; i < ready->range_count; i++) {
        const struct ph_cql_param *bounds = &ready->params[ready->ranges[i].param];
        if (bounds[0].number > rows->param_count || bounds[1].number > rows->param_count) {
            return ph_fail(err, PH_EBUG, "%s: too few parameters", statement->info->name);
        }
        struct ph_value after = bounds[0].number == 0 ? ph_null() : rows->params[bounds[0].number - 1];
        struct ph_value last = bounds[1].number == 0 ? ph_null() : rows->params[bounds[1].number - 1];
        if (bounds[0].form == 'f') {
            after.i64--;
        }
        ph_slices_add(&rows->slices, statement->types[ready->ranges[i].param] == PH_CQL_TYPE_TIMEUUID, after,
                      last);
    }
    return PH_OK;
}

/* The request borrows the bounds: they stay until it is answered. */
static int bind_slice(const struct ph_slices *slices, struct ph_cassandra_request *request,
                      struct ph_error *err)
{
    const struct ph_cassandra_statement *statement = request->statement;
    int result = PH_OK;
    for (unsigned i = 0; i < 2 * slices->count && result == PH_OK; i++) {
        const struct ph_slice *slice = &slices->ranges[i / 2].slice;
        const unsigned at = statement->ready.ranges[i / 2].param + i % 2;
        result = ph_cassandra_encode(i % 2 == 0 ? &slice->after : &slice->last,
                                     (enum ph_cql_type)statement->types[at], &request->arena,
                                     &request->values[at], err);
    }
    return result;
}

/* So that no row comes twice, should the next page be refused. */
static void pass_page(struct ph_cassandra_rows *rows)
{
    const struct ph_cql_ready *ready = &rows->statement->ready;
    for (unsigned i = 0; i < ready->range_count && rows->row_count > 0; i++) {
        const struct ph_cassandra_cell key = ph_cassandra_answer_cell(
            rows->statement, rows->page, rows->row_count - 1, (unsigned)ready->ranges[i].column);
        rows->slices.ranges[i].passed = ph_cassandra_cell_value(&key, &rows->row_arena);
    }
}

/* ---- Pages ---- */

static void leave_round(struct round *round)
{
    if (round != NULL && atomic_fetch_sub(&round->left, 1) == 1) {
        round->done(round->ctx);
    }
}

static void on_page(struct ph_cassandra_request *request, int result, struct ph_cql_result **answer,
                    struct ph_error *err)
{
    struct ph_cassandra_rows *rows = request->ctx;
    struct round *round = rows->round;
    rows->round = NULL;
    rows->coming = *answer;
    rows->coming_result = result;
    rows->coming_error = *err;
    *answer = NULL;
    if (atomic_exchange(&rows->is_left, true)) {
        free_rows(rows);
    } else {
        sem_post(&rows->answered);
    }
    leave_round(round);
}

static bool is_patient(const struct ph_cassandra_statement *statement)
{
    const enum ph_cql_role role = statement->info->role;
    return role == PH_CQL_ROLE_READ_PATIENT || role == PH_CQL_ROLE_READ_WHOLE_PATIENT;
}

static int ask(struct ph_cassandra_rows *rows, const struct ph_cassandra_statement *statement,
               const uint8_t *paging, size_t paging_len, bool is_admitted, struct ph_error *err)
{
    const bool is_walk = statement->key_param < 0;
    if (rows->sliced_us > SLICED_MAX_US && !is_walk && !is_patient(statement)) {
        return ph_fail(err, PH_EUNAVAILABLE, "%s: too many tombstones to read in time",
                       statement->info->name);
    }
    struct ph_cassandra_request *request;
    int result = ph_cassandra_request_new(rows->engine, statement, rows->params, rows->param_count, true,
                                          (struct ph_cassandra_time){0}, &request, err);
    if (result != PH_OK) {
        return result;
    }
    result = bind_slice(&rows->slices, request, err);
    if (result != PH_OK) {
        ph_cassandra_request_drop(request);
        return result;
    }
    request->done = on_page;
    request->ctx = rows;
    request->is_admitted = is_admitted;
    request->is_bulk = ph_db_is_bulk();
    /* The timeout of a patient read says that its slice is too large. */
    request->may_repeat = !is_patient(statement);
    request->paging = ph_arena_bytes(&request->arena, ph_bytes_of(paging, paging_len));
    rows->coming_statement = statement;
    rows->has_coming = true;
    rows->is_asked = true;
    atomic_store(&rows->is_left, false);
    if (rows->round != NULL) {
        request->is_flushed_later = true;
        atomic_fetch_add(&rows->round->left, 1);
    }
    (void)ph_cassandra_request_send(request);
    return PH_OK;
}

static bool is_left_out(const struct ph_cassandra_rows *rows, const struct ph_cql_info *info)
{
    return info->role == PH_CQL_ROLE_NOTHING ||
           (info->role == PH_CQL_ROLE_READ_AFTER && rows->params[0].bytes.len == 0);
}

/* Asks the next text, if there is one. */
static int ask_next_text(struct ph_cassandra_rows *rows, bool is_admitted, struct ph_error *err)
{
    while (rows->text < rows->texts->count) {
        enum ph_cql_id id = (enum ph_cql_id)rows->texts->ids[rows->text++];
        if (!is_left_out(rows, ph_cql_info(id))) {
            const struct ph_cassandra_statement *statement =
                ph_cassandra_statement(&rows->engine->prepared, id);
            int result = rows->is_everywhere
                             ? ph_cassandra_widen(&rows->engine->prepared, id, &statement, err)
                             : PH_OK;
            result = result == PH_OK ? begin_slices(rows, statement, err) : result;
            return result == PH_OK ? ask(rows, statement, NULL, 0, is_admitted, err) : result;
        }
    }
    return PH_OK;
}

static void await_page(struct ph_cassandra_rows *rows)
{
    if (rows->is_asked) {
        const uint64_t begun_us = rows->base.was_sliced ? ph_mono_us(rows->engine->db.clock) : 0;
        ph_pool_wait(&rows->answered);
        rows->sliced_us += rows->base.was_sliced ? ph_mono_us(rows->engine->db.clock) - begun_us : 0;
        rows->is_asked = false;
    }
}

static bool was_answered(const struct ph_cassandra_rows *rows, enum ph_cql_status status)
{
    return rows->coming != NULL && ph_cql_result_status(rows->coming) == status;
}

/* Asks for the slice in place of what came, and waits. */
static void ask_instead(struct ph_cassandra_rows *rows)
{
    struct ph_error err = {0};
    ph_cql_result_free(rows->coming);
    rows->coming = NULL;
    int result = ask(rows, rows->coming_statement, NULL, 0, true, &err);
    if (result != PH_OK) {
        rows->coming_result = result;
        rows->coming_error = err;
    }
    await_page(rows);
}

/* Tells replicas that had too much to read from those that are not there. */
static bool answers_for_one_key(struct ph_cassandra_rows *rows)
{
    const struct ph_slices wanted = rows->slices;
    while (ph_slices_narrow(&rows->slices)) {
    }
    ask_instead(rows);
    rows->slices = wanted;
    return rows->coming_result == PH_OK;
}

/* Whether the slice was too much for Cassandra, and is a smaller one now. A client's time is over with the first timeout. */
static bool narrow(struct ph_cassandra_rows *rows)
{
    if (was_answered(rows, PH_CQL_TIMEOUT) && is_patient(rows->coming_statement)) {
        return ph_slices_narrow(&rows->slices) && answers_for_one_key(rows);
    }
    return was_answered(rows, PH_CQL_TOMBSTONES) && ph_slices_narrow(&rows->slices);
}

/* Makes what was asked the page that stands. */
static int take_page(struct ph_cassandra_rows *rows, struct ph_error *err)
{
    await_page(rows);
    while (narrow(rows)) {
        rows->base.was_sliced = true;
        ask_instead(rows);
    }
    rows->has_coming = false;
    if (rows->coming_result != PH_OK) {
        if (err != NULL) {
            *err = rows->coming_error;
        }
        return rows->coming_result;
    }
    if (rows->page != NULL) {
        ph_cql_result_free(rows->page);
    }
    rows->page = rows->coming;
    rows->coming = NULL;
    rows->statement = rows->coming_statement;
    rows->row = 0;
    rows->row_count = ph_cql_result_row_count(rows->page);
    pass_page(rows);
    const uint8_t *paging;
    size_t paging_len;
    if (rows->statement->info->role != PH_CQL_ROLE_READ_PAGE &&
        ph_cql_result_paging(rows->page, &paging, &paging_len)) {
        return ask(rows, rows->statement, paging, paging_len, true, err);
    }
    return PH_OK;
}

/* Behind the last row of a page: 1: another page stands; 0: that was the last; negative: failed. */
static int next_page(struct ph_cassandra_rows *rows, struct ph_error *err)
{
    const uint8_t *paging;
    size_t paging_len;
    int result = PH_OK;
    if (!rows->has_coming && rows->page != NULL && ph_cql_result_paging(rows->page, &paging, &paging_len)) {
        result = ask(rows, rows->statement, paging, paging_len, true, err);
    } else if (!rows->has_coming) {
        result = ph_slices_next(&rows->slices) ? ask(rows, rows->statement, NULL, 0, true, err)
                                               : ask_next_text(rows, true, err);
    }
    if (result != PH_OK || !rows->has_coming) {
        return result;
    }
    result = take_page(rows, err);
    return result == PH_OK ? 1 : result;
}

/* ---- Beginning ---- */

static int start(struct ph_cassandra *engine, const struct ph_db_read *read, bool is_admitted,
                 struct round *round, struct ph_cassandra_rows **out_rows, struct ph_error *err)
{
    int result = ph_cassandra_prepare(&engine->prepared, read->stmt, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_cassandra_rows *rows = ph_zalloc(sizeof *rows);
    rows->engine = engine;
    rows->is_everywhere = ph_db_reads_everywhere() && ph_db_may_lag(&engine->db);
    rows->round = round;
    ph_arena_init(&rows->arena, ROWS_ARENA_BYTES);
    ph_arena_init(&rows->row_arena, ROWS_ARENA_BYTES);
    sem_init(&rows->answered, 0, 0);
    rows->texts = &engine->prepared.texts[read->stmt];
    rows->param_count = read->param_count;
    rows->params = ph_arena_alloc(&rows->arena, (read->param_count + 1) * sizeof *rows->params);
    for (unsigned i = 0; i < read->param_count; i++) {
        rows->params[i] = read->params[i];
        if (read->params[i].type == PH_VALUE_TEXT || read->params[i].type == PH_VALUE_BLOB) {
            rows->params[i].bytes = ph_arena_bytes(&rows->arena, read->params[i].bytes);
        }
    }
    ph_db_rows_begin(&rows->base, &engine->db, read, 0);
    result = ask_next_text(rows, is_admitted, err);
    if (result != PH_OK) {
        free_rows(rows);
        return result;
    }
    *out_rows = rows;
    return PH_OK;
}

/* A read that failed is ended. */
static int await_first(struct ph_cassandra_rows *rows, struct ph_error *err)
{
    int result = rows->has_coming ? take_page(rows, err) : PH_OK;
    if (result != PH_OK) {
        ph_cassandra_end(&rows->base);
    }
    return result;
}

int ph_cassandra_query(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                       struct ph_rows **out_rows, struct ph_error *err)
{
    const struct ph_db_read read = {stmt, param_count, params};
    struct ph_cassandra_rows *rows;
    int result = start((struct ph_cassandra *)db, &read, false, NULL, &rows, err);
    if (result == PH_OK) {
        if (rows->has_coming) {
            ph_db_count_round(db, stmt);
        }
        result = await_first(rows, err);
    }
    *out_rows = result == PH_OK ? &rows->base : NULL;
    return result;
}

struct ph_rows *ph_cassandra_query_send(struct ph_db *db, struct ph_db_read *read)
{
    struct ph_cassandra_rows *rows;
    struct ph_error ignored = {0};
    if (start((struct ph_cassandra *)db, read, true, NULL, &rows, &ignored) != PH_OK) {
        return NULL;
    }
    read->params = rows->params;
    return &rows->base;
}

int ph_cassandra_query_receive(struct ph_rows **rows, struct ph_error *err)
{
    const int result = await_first((struct ph_cassandra_rows *)*rows, err);
    *rows = result == PH_OK ? *rows : NULL;
    return result;
}

/* ---- Side by side ---- */

/* Reads are sent in flights, of which two are under way: one is answered while the other is read. */
struct flight {
    struct round round;
    sem_t is_over; /* for who waits */
    struct ph_cassandra_rows *rows[FLIGHT_READS];
    size_t first; /* of all reads */
    size_t count;
};

struct reading {
    struct ph_cassandra *engine;
    const struct ph_db_read *reads;
    size_t count;
    size_t sent;
    bool has_asked;
    int result; /* behind a failure nothing is sent or read any more */
    struct ph_error *err;
};

static void on_written(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    struct round *round = ctx;
    round->written = result;
    leave_round(round);
}

static void send_flight(struct reading *reading, struct ph_plan *beside, struct flight *flight,
                        void (*done)(void *ctx), void *ctx)
{
    flight->round = (struct round){.left = beside == NULL ? 1 : 2, .done = done, .ctx = ctx};
    flight->first = reading->sent;
    flight->count = 0;
    while (reading->result == PH_OK && reading->sent < reading->count && flight->count < FLIGHT_READS) {
        struct ph_cassandra_rows **rows = &flight->rows[flight->count];
        reading->result = start(reading->engine, &reading->reads[reading->sent], reading->sent > 0,
                                &flight->round, rows, reading->err);
        if (reading->result == PH_OK) {
            reading->has_asked = reading->has_asked || (*rows)->has_coming;
            reading->sent++;
            flight->count++;
        }
    }
    if (beside != NULL) {
        ph_db_submit(&reading->engine->db, beside, on_written, &flight->round);
    }
    if (flight->count > 0) {
        ph_cql_flush(reading->engine->session);
    }
    leave_round(&flight->round);
}

static void take_flight(struct reading *reading, struct flight *flight,
                        int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                        void *ctx)
{
    for (size_t i = 0; i < flight->count; i++) {
        struct ph_cassandra_rows *rows = flight->rows[i];
        if (reading->result == PH_OK && rows->has_coming) {
            reading->result = take_page(rows, reading->err);
        }
        if (reading->result == PH_OK) {
            reading->result = each(&rows->base, flight->first + i, ctx, reading->err);
        }
        ph_cassandra_end(&rows->base);
    }
}

/* WRITTEN: the result of BESIDE. */
static int end_reading(const struct reading *reading, const struct ph_plan *beside, int written)
{
    if (reading->has_asked && beside == NULL) {
        ph_db_count_round(&reading->engine->db, reading->reads[0].stmt);
    }
    if (reading->result == PH_OK && beside != NULL && written != PH_OK && reading->err != NULL) {
        *reading->err = beside->error;
    }
    return reading->result != PH_OK ? reading->result : written;
}

static void post(void *semaphore)
{
    sem_post(semaphore);
}

static void send_awaited(struct reading *reading, struct ph_plan *beside, struct flight *flight)
{
    sem_init(&flight->is_over, 0, 0);
    send_flight(reading, beside, flight, post, &flight->is_over);
}

int ph_cassandra_query_each(struct ph_db *db, const struct ph_db_read *reads, size_t count,
                            struct ph_plan *beside,
                            int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                            void *ctx, struct ph_error *err)
{
    struct reading reading = {
        .engine = (struct ph_cassandra *)db, .reads = reads, .count = count, .err = err};
    struct flight flights[2];
    int written = PH_OK;
    send_awaited(&reading, beside, &flights[0]);
    bool has_more = true;
    for (unsigned at = 0; has_more; at = 1 - at) {
        has_more = reading.result == PH_OK && reading.sent < count;
        if (has_more) {
            send_awaited(&reading, NULL, &flights[1 - at]);
        }
        ph_pool_wait(&flights[at].is_over);
        sem_destroy(&flights[at].is_over);
        take_flight(&reading, &flights[at], each, ctx);
        written = written == PH_OK ? flights[at].round.written : written;
    }
    return end_reading(&reading, beside, written);
}

/* One flight that nobody waits for. */
struct asked {
    struct reading reading;
    struct flight flight;
    struct ph_error error;
};

bool ph_cassandra_reads_ask(struct ph_db *db, struct ph_db_asking *asking, void (*done)(void *ctx), void *ctx)
{
    for (size_t i = 0; i < asking->count; i++) {
        if (!ph_cassandra_is_prepared(&((struct ph_cassandra *)db)->prepared, asking->reads[i].stmt)) {
            return false;
        }
    }
    struct asked *asked = ph_zalloc(sizeof *asked);
    asked->reading = (struct reading){.engine = (struct ph_cassandra *)db,
                                      .reads = asking->reads,
                                      .count = asking->count,
                                      .err = &asked->error};
    asking->sent = asked;
    send_flight(&asked->reading, asking->beside, &asked->flight, done, ctx);
    return true;
}

int ph_cassandra_reads_take(struct ph_db_asking *asking,
                            int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                            void *ctx, struct ph_error *err)
{
    struct asked *asked = asking->sent;
    asking->sent = NULL;
    take_flight(&asked->reading, &asked->flight, each, ctx);
    int result = end_reading(&asked->reading, asking->beside, asked->flight.round.written);
    if (result != PH_OK && err != NULL) {
        *err = asked->error;
    }
    free(asked);
    return result;
}

/* ---- Rows ---- */

int ph_cassandra_next(struct ph_rows *base, struct ph_error *err)
{
    struct ph_cassandra_rows *rows = (struct ph_cassandra_rows *)base;
    struct ph_bytes domain = {0};
    if (rows->param_count > 0 && rows->params[rows->param_count - 1].type == PH_VALUE_TEXT) {
        domain = rows->params[rows->param_count - 1].bytes;
    }
    ph_arena_reset(&rows->row_arena);
    for (;;) {
        while (rows->row < rows->row_count) {
            size_t row = rows->row++;
            if (ph_cassandra_row_counts(rows->statement, rows->page, row, domain)) {
                return 1;
            }
        }
        int result = next_page(rows, err);
        if (result != 1) {
            return result;
        }
    }
}

void ph_cassandra_end(struct ph_rows *base)
{
    struct ph_cassandra_rows *rows = (struct ph_cassandra_rows *)base;
    if (!rows->is_asked || atomic_exchange(&rows->is_left, true)) {
        await_page(rows);
        free_rows(rows);
    }
}

static struct ph_cassandra_cell cell_at(const struct ph_rows *base, unsigned column)
{
    const struct ph_cassandra_rows *rows = (const struct ph_cassandra_rows *)base;
    return ph_cassandra_answer_cell(rows->statement, rows->page, rows->row - 1, column);
}

bool ph_cassandra_row_i64(const struct ph_rows *base, unsigned column, int64_t *out_value)
{
    struct ph_cassandra_cell cell = cell_at(base, column);
    return ph_cassandra_cell_i64(&cell, out_value);
}

bool ph_cassandra_row_bytes(const struct ph_rows *base, unsigned column, struct ph_bytes *out_value)
{
    /* Of the arena the rows are the only user; the row itself does not change. */
    struct ph_arena *arena = &((struct ph_cassandra_rows *)(uintptr_t)base)->row_arena;
    struct ph_cassandra_cell cell = cell_at(base, column);
    return ph_cassandra_cell_bytes(&cell, arena, out_value);
}

bool ph_cassandra_row_uuid(const struct ph_rows *base, unsigned column, struct ph_uuid *out_value)
{
    struct ph_cassandra_cell cell = cell_at(base, column);
    return ph_cassandra_cell_uuid(&cell, out_value);
}
