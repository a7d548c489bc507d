/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts a table page by page, and sends the writes of a page in parallel.
 *
 * A cell keeps its timestamp, because statements rely on it: that of a queue record is its version, and a repair deletes a row with the
 * timestamp that it has read. Of two cells with one timestamp Cassandra keeps the greater value, so a value is encrypted with new nonces
 * until it is the greater one. Between cells that expire, the later expiry decides first, and that depends on the coordinator's clock. So
 * such a cell gets the next microsecond and the rest of its TTL.
 */
#include <sodium.h>

#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/cell.h"
#include "db/cassandra/engine.h"
#include "db/cassandra/slices.h"
#include "upgrade/values-private.h"

enum { PAGE_ROWS = 100, BASE64 = sodium_base64_VARIANT_ORIGINAL_NO_PADDING };
enum { VALUE, WRITETIME, TTL, CELLS_PER_COLUMN };

struct conversion {
    struct ph_values_scan *scan;
    struct ph_cql_session *session;
    struct ph_cql_statement *select;
    struct ph_cql_statement *updates[PH_ENCRYPTED_PLACES_MAX];
    struct ph_slices slices; /* of tokens, and in messageIdTable also of UIDs */
    struct ph_error *err;

    pthread_mutex_t lock; /* guards the rest */
    struct ph_cond is_idle;
    unsigned in_flight;
    struct ph_cql_result *answer; /* that of a read, or of the first write that failed */
};

static void free_result(struct ph_cql_result **result)
{
    ph_cql_result_free(*result);
    *result = NULL;
}

static int fail(const struct conversion *c, enum ph_cql_status status, const char *text)
{
    char what[128];
    (void)snprintf(what, sizeof what, "converting table %s, which needs every replica", c->scan->table->name);
    return ph_cassandra_fail(c->err, status, false, what, text);
}

static int check(const struct conversion *c, const struct ph_cql_result *answer)
{
    const enum ph_cql_status status = answer == NULL ? PH_CQL_OK : ph_cql_result_status(answer);
    return status == PH_CQL_OK ? PH_OK : fail(c, status, ph_cql_result_error(answer));
}

/* ---- Statements ---- */

static int prepare(const struct conversion *c, struct ph_buf *text, struct ph_cql_statement **out_statement)
{
    const struct ph_cql_settings settings = {
        .consistency = PH_CQL_ALL, .is_idempotent = true, .page_rows = PAGE_ROWS};
    char error[PH_CQL_ERROR_MAX];
    const enum ph_cql_status status =
        ph_cql_prepare(c->session, ph_buf_cstr(text), &settings, out_statement, error);
    return status == PH_CQL_OK ? PH_OK : fail(c, status, error);
}

/* A row has the primary key, the keys that the values are bound to, and CELLS_PER_COLUMN cells for each value. */
static int prepare_select(struct conversion *c, const char *keyspace)
{
    const struct ph_values_scan *scan = c->scan;
    const char *partition = scan->table->key[0];
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_str(&text, "SELECT ");
    ph_values_put_key(scan, "", ", ", &text);
    for (unsigned i = 0; i < scan->bound_count; i++) {
        ph_buf_printf(&text, ", %s", scan->bound_to[i].name);
    }
    for (unsigned i = 0; i < scan->column_count; i++) {
        const char *name = ph_values_column_name(scan->columns[i]);
        ph_buf_printf(&text, ", %s, writetime(%s), ttl(%s)", name, name, name);
    }
    ph_buf_printf(&text, " FROM %s.%s WHERE token(%s) > ? AND token(%s) <= ?", keyspace, scan->table->name,
                  partition, partition);
    ph_slices_add(&c->slices, false, ph_null(), ph_null());
    if (strcmp(scan->table->name, "messageIdTable") == 0) {
        ph_buf_str(&text, " AND uid > ? AND uid <= ? ALLOW FILTERING");
        ph_slices_add(&c->slices, false, ph_null(), ph_null());
    }
    return prepare(c, &text, &c->select);
}

static int prepare_update(struct conversion *c, const char *keyspace, unsigned column)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_printf(&text, "UPDATE %s.%s USING TIMESTAMP ? AND TTL ? SET %s = ? WHERE ", keyspace,
                  c->scan->table->name, ph_values_column_name(c->scan->columns[column]));
    ph_values_put_key(c->scan, " = ?", " AND ", &text);
    return prepare(c, &text, &c->updates[column]);
}

/* ---- Requests ---- */

static void take_answer(void *ctx, struct ph_cql_result *result)
{
    struct conversion *c = ctx;
    pthread_mutex_lock(&c->lock);
    if (c->answer == NULL || ph_cql_result_status(c->answer) == PH_CQL_OK) {
        free_result(&c->answer);
        c->answer = result;
    } else {
        ph_cql_result_free(result);
    }
    if (--c->in_flight == 0) {
        ph_cond_signal(&c->is_idle);
    }
    pthread_mutex_unlock(&c->lock);
}

static void send_request(struct conversion *c, const struct ph_cql_statement *statement,
                         const struct ph_cql_value *values, struct ph_bytes paging)
{
    pthread_mutex_lock(&c->lock);
    c->in_flight++;
    pthread_mutex_unlock(&c->lock);
    ph_cql_execute(c->session, statement, values, ph_cql_param_count(statement), paging.ptr, paging.len,
                   take_answer, c);
}

/* Waits for all requests. Returns a failure if there was one, and NULL if none was sent. */
static struct ph_cql_result *await_answer(struct conversion *c)
{
    pthread_mutex_lock(&c->lock);
    while (c->in_flight > 0) {
        ph_cond_wait(&c->is_idle, &c->lock);
    }
    struct ph_cql_result *answer = c->answer;
    c->answer = NULL;
    pthread_mutex_unlock(&c->lock);
    return answer;
}

/* ---- Rows ---- */

struct row {
    const struct ph_cql_result *page;
    size_t index;
    struct ph_value keys[PH_ROW_KEYS_MAX];
    struct ph_arena *arena;
};

/* Returns no bytes for null. */
static struct ph_bytes cell_at(const struct row *row, unsigned column)
{
    struct ph_bytes cell = {0};
    return ph_cql_result_cell(row->page, row->index, column, &cell.ptr, &cell.len) ? cell : PH_BYTES("");
}

static bool number_at(const struct row *row, unsigned column, enum ph_cql_type type, int64_t *out_number)
{
    const struct ph_bytes cell = cell_at(row, column);
    return cell.len > 0 &&
           ph_cassandra_cell_i64(&(struct ph_cassandra_cell){cell.ptr, cell.len, type}, out_number);
}

/* Returns false if the row lacks an id. Such a row is never read with its values. */
static bool read_keys(const struct ph_values_scan *scan, struct row *row)
{
    for (unsigned i = 0; i < scan->bound_count; i++) {
        const struct ph_bytes key = cell_at(row, scan->key_count + i);
        struct ph_uuid id;
        if (scan->bound_to[i].is_text) {
            row->keys[i] = ph_text(key);
        } else if (key.len == PH_UUID_BYTES) {
            memcpy(id.b, key.ptr, PH_UUID_BYTES);
            row->keys[i] = ph_uuid_value(&id);
        } else {
            return false;
        }
    }
    return true;
}

/* Returns the bound form of STORED, which is greater than STORED, or no bytes if there is nothing to convert. */
static struct ph_bytes bind_cell(const struct ph_db *db, const struct ph_encrypted_column *column,
                                 const struct row *row, struct ph_bytes stored)
{
    char *text = column->is_text ? ph_arena_alloc(row->arena, stored.len + 1) : NULL;
    struct ph_bytes encrypted = stored;
    struct ph_unbound_value value;
    if (text != NULL) {
        encrypted.ptr = (const uint8_t *)text;
        if (sodium_base642bin((uint8_t *)text, stored.len, (const char *)stored.ptr, stored.len, NULL,
                              &encrypted.len, NULL, BASE64) != 0) {
            return PH_BYTES("");
        }
    }
    if (!ph_unbound_value_read(db, column, row->keys, encrypted, row->arena, &value)) {
        return PH_BYTES("");
    }
    struct ph_bytes bound;
    do {
        bound = ph_unbound_value_bind(db, &value);
        if (text != NULL) {
            bound = ph_bytes_str(sodium_bin2base64(text, stored.len + 1, bound.ptr, bound.len, BASE64));
        }
    } while (ph_bytes_compare(bound, stored) <= 0);
    return bound;
}

static int convert_cell(struct conversion *c, const struct row *row, unsigned column)
{
    struct ph_values_scan *scan = c->scan;
    const unsigned first = scan->key_count + scan->bound_count + (column * CELLS_PER_COLUMN);
    const struct ph_bytes bound =
        bind_cell(scan->db, scan->columns[column], row, cell_at(row, first + VALUE));
    int64_t written_us = 0;
    int64_t seconds = 0;
    if (bound.len == 0 || !number_at(row, first + WRITETIME, PH_CQL_TYPE_BIGINT, &written_us)) {
        return PH_OK;
    }
    if (number_at(row, first + TTL, PH_CQL_TYPE_INT, &seconds)) {
        written_us++;
        seconds = seconds < 1 ? 1 : seconds; /* 0 would keep the cell forever */
    }
    const struct ph_value timestamp = ph_i64(written_us);
    const struct ph_value ttl = ph_i64(seconds);
    struct ph_cql_value values[3 + PH_VALUES_KEY_MAX] = {[2] = {bound.ptr, (int32_t)bound.len}};
    PH_TRY(ph_cassandra_encode(&timestamp, PH_CQL_TYPE_BIGINT, row->arena, &values[0], c->err));
    PH_TRY(ph_cassandra_encode(&ttl, PH_CQL_TYPE_INT, row->arena, &values[1], c->err));
    for (unsigned i = 0; i < scan->key_count; i++) {
        const struct ph_bytes key = cell_at(row, i);
        values[3 + i] = (struct ph_cql_value){key.ptr, (int32_t)key.len};
    }
    send_request(c, c->updates[column], values, (struct ph_bytes){0});
    scan->converted++;
    return PH_OK;
}

static int send_page(struct conversion *c, const struct ph_cql_result *page, struct ph_arena *arena)
{
    for (struct row row = {.page = page, .arena = arena}; row.index < ph_cql_result_row_count(page);
         row.index++) {
        const bool has_keys = read_keys(c->scan, &row);
        for (unsigned column = 0; has_keys && column < c->scan->column_count; column++) {
            PH_TRY(convert_cell(c, &row, column));
        }
    }
    return PH_OK;
}

static int convert_page(struct conversion *c, const struct ph_cql_result *page)
{
    PH_LOCAL_ARENA(arena);
    const int result = send_page(c, page, &arena);
    PH_LOCAL(free_result) struct ph_cql_result *answer = await_answer(c);
    return result == PH_OK ? check(c, answer) : result;
}

/* ---- Slices ---- */

/* Replaces *PAGE, which PAGING may borrow from. */
static void read_next_page(struct conversion *c, const struct ph_cql_value *bounds, struct ph_bytes paging,
                           struct ph_cql_result **page)
{
    send_request(c, c->select, bounds, paging);
    struct ph_cql_result *next = await_answer(c);
    free_result(page);
    *page = next;
}

/* Converts the current slice. If it has too many tombstones for one read, it is narrowed, and *OUT_IS_NARROWED is set. */
static int convert_slice(struct conversion *c, bool *out_is_narrowed)
{
    struct ph_cql_value bounds[PH_CQL_RANGES_MAX][2];
    PH_LOCAL_ARENA(arena);
    for (unsigned i = 0; i < c->slices.count; i++) {
        const struct ph_slice *slice = &c->slices.ranges[i].slice;
        PH_TRY(ph_cassandra_encode(&slice->after, PH_CQL_TYPE_BIGINT, &arena, &bounds[i][0], c->err));
        PH_TRY(ph_cassandra_encode(&slice->last, PH_CQL_TYPE_BIGINT, &arena, &bounds[i][1], c->err));
    }
    PH_LOCAL(free_result) struct ph_cql_result *page = NULL;
    struct ph_bytes paging = {0};
    do {
        read_next_page(c, (const struct ph_cql_value *)bounds, paging, &page);
        *out_is_narrowed = ph_cql_result_status(page) == PH_CQL_TOMBSTONES && ph_slices_narrow(&c->slices);
        if (*out_is_narrowed) {
            return PH_OK;
        }
        PH_TRY(check(c, page));
        PH_TRY(convert_page(c, page));
    } while (ph_cql_result_paging(page, &paging.ptr, &paging.len));
    return PH_OK;
}

static void conversion_fini(struct conversion *c)
{
    ph_cql_statement_free(c->select);
    for (size_t i = 0; i < PH_ENCRYPTED_PLACES_MAX; i++) {
        ph_cql_statement_free(c->updates[i]);
    }
}

int ph_values_bind_cassandra(struct ph_values_scan *scan, struct ph_error *err)
{
    const struct ph_cassandra *engine = (const struct ph_cassandra *)scan->db;
    PH_LOCAL(conversion_fini)
    struct conversion c = {.scan = scan,
                           .session = engine->session,
                           .err = err,
                           .lock = PTHREAD_MUTEX_INITIALIZER,
                           .is_idle = PH_COND_INIT};
    bool is_narrowed = false;
    PH_TRY(prepare_select(&c, engine->keyspace.name));
    for (unsigned i = 0; i < scan->column_count; i++) {
        PH_TRY(prepare_update(&c, engine->keyspace.name, i));
    }
    do {
        PH_TRY(convert_slice(&c, &is_narrowed));
    } while (is_narrowed || ph_slices_next(&c.slices));
    return PH_OK;
}
