/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts a table in batches, in the order of its primary key. Each batch is a transaction in the hook of an empty plan, so it runs on the
 * writer's connection, and the engine checkpoints between batches.
 */
#include "base/local.h"
#include "db/sqlite/engine.h"
#include "upgrade/values-private.h"

enum { BATCH_ROWS = 2000, BATCH_BYTES = 4 << 20 };

struct batch {
    struct ph_plan_hook hook;
    struct ph_values_scan *scan;
    struct ph_sqlite_connection *connection;
    sqlite3_value *last[PH_VALUES_KEY_MAX]; /* the primary key of the last row that was read; NULL at first */
    size_t written_bytes;
    bool is_done;
    int result;
    struct ph_error *err;
};

static void finalize(sqlite3_stmt **stmt)
{
    sqlite3_finalize(*stmt);
}

static int fail(const struct batch *batch)
{
    char what[128];
    (void)snprintf(what, sizeof what, "cannot convert the encrypted values of table %s",
                   batch->scan->table->name);
    return ph_sqlite_fail(batch->connection, batch->err, what);
}

/* The last parameters of SQL get the primary key of the last row, if there is one. */
static int prepare(const struct batch *batch, struct ph_buf *sql, sqlite3_stmt **out_stmt)
{
    const int count = (int)batch->scan->key_count;
    int rc = sqlite3_prepare_v2(batch->connection->handle, ph_buf_cstr(sql), -1, out_stmt, NULL);
    for (int i = 0; rc == SQLITE_OK && i < count && batch->last[i] != NULL; i++) {
        rc = sqlite3_bind_value(*out_stmt, sqlite3_bind_parameter_count(*out_stmt) - count + 1 + i,
                                batch->last[i]);
    }
    return rc == SQLITE_OK ? PH_OK : fail(batch);
}

/* A row has the primary key, the keys that the values are bound to, and the values. */
static int select_rows(const struct batch *batch, sqlite3_stmt **out_rows)
{
    static const char message_of_summary[] =
        "(SELECT messageId FROM messageIdTable m WHERE (m.mailboxId, m.uid) = (t.mailboxId, t.uid))";
    const struct ph_values_scan *scan = batch->scan;
    const bool is_summary = strcmp(scan->table->name, "messageSummary") == 0;
    PH_LOCAL_BUF(sql, SIZE_MAX);
    ph_buf_str(&sql, "SELECT ");
    ph_values_put_key(scan, "", ", ", &sql);
    for (unsigned i = 0; i < scan->bound_count; i++) {
        const char *name = scan->bound_to[i].name;
        ph_buf_printf(&sql, ", %s", is_summary && strcmp(name, "messageId") == 0 ? message_of_summary : name);
    }
    for (unsigned i = 0; i < scan->column_count; i++) {
        ph_buf_printf(&sql, ", %s", ph_values_column_name(scan->columns[i]));
    }
    ph_buf_printf(&sql, " FROM %s t", scan->table->name);
    if (batch->last[0] != NULL) {
        ph_buf_str(&sql, " WHERE (");
        ph_values_put_key(scan, "", ", ", &sql);
        ph_buf_printf(&sql, ") > (%.*s)", (int)(2 * scan->key_count) - 1, "?,?,?");
    }
    ph_buf_str(&sql, " ORDER BY ");
    ph_values_put_key(scan, "", ", ", &sql);
    return prepare(batch, &sql, out_rows);
}

static int update(struct batch *batch, const struct ph_encrypted_column *column, struct ph_bytes value)
{
    PH_LOCAL(finalize) sqlite3_stmt *stmt = NULL;
    PH_LOCAL_BUF(sql, SIZE_MAX);
    ph_buf_printf(&sql, "UPDATE %s SET %s = ? WHERE ", batch->scan->table->name,
                  ph_values_column_name(column));
    ph_values_put_key(batch->scan, " = ?", " AND ", &sql);
    PH_TRY(prepare(batch, &sql, &stmt));
    if (sqlite3_bind_blob64(stmt, 1, value.ptr, value.len, SQLITE_STATIC) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_DONE) {
        return fail(batch);
    }
    batch->written_bytes += value.len;
    batch->scan->converted++;
    return PH_OK;
}

static struct ph_bytes copy_cell(sqlite3_stmt *row, unsigned column, struct ph_arena *arena)
{
    const void *bytes = sqlite3_column_blob(row, (int)column);
    return ph_arena_bytes(arena, ph_bytes_of(bytes, (size_t)sqlite3_column_bytes(row, (int)column)));
}

static int keep_key(struct batch *batch, sqlite3_stmt *row)
{
    for (unsigned i = 0; i < batch->scan->key_count; i++) {
        sqlite3_value_free(batch->last[i]);
        batch->last[i] = sqlite3_value_dup(sqlite3_column_value(row, (int)i));
        if (batch->last[i] == NULL) {
            return ph_fail(batch->err, PH_EUNAVAILABLE, "out of memory");
        }
    }
    return PH_OK;
}

/* Reads the whole row first, because an update can move it. A row that lacks an id is never read with its values. */
static int convert_row(struct batch *batch, sqlite3_stmt *row)
{
    const struct ph_values_scan *scan = batch->scan;
    struct ph_value keys[PH_ROW_KEYS_MAX] = {0};
    struct ph_bytes stored[PH_ENCRYPTED_PLACES_MAX] = {0};
    PH_LOCAL_ARENA(arena);
    PH_TRY(keep_key(batch, row));
    for (unsigned i = 0; i < scan->bound_count; i++) {
        const struct ph_bytes key = copy_cell(row, scan->key_count + i, &arena);
        struct ph_uuid id;
        if (scan->bound_to[i].is_text) {
            keys[i] = ph_text(key);
        } else if (key.len == PH_UUID_BYTES) {
            ph_uuid_from_sortable(key.ptr, &id);
            keys[i] = ph_uuid_value(&id);
        } else {
            return PH_OK;
        }
    }
    for (unsigned i = 0; i < scan->column_count; i++) {
        stored[i] = copy_cell(row, scan->key_count + scan->bound_count + i, &arena);
    }
    for (unsigned i = 0; i < scan->column_count; i++) {
        struct ph_unbound_value value;
        if (ph_unbound_value_read(scan->db, scan->columns[i], keys, stored[i], &arena, &value)) {
            PH_TRY(update(batch, scan->columns[i], ph_unbound_value_bind(scan->db, &value)));
        }
    }
    return PH_OK;
}

static int convert_rows(struct batch *batch)
{
    PH_LOCAL(finalize) sqlite3_stmt *rows = NULL;
    PH_TRY(select_rows(batch, &rows));
    batch->written_bytes = 0;
    for (unsigned count = 0; count < BATCH_ROWS && batch->written_bytes < BATCH_BYTES; count++) {
        const int rc = sqlite3_step(rows);
        if (rc != SQLITE_ROW) {
            batch->is_done = true;
            return rc == SQLITE_DONE ? PH_OK : fail(batch);
        }
        PH_TRY(convert_row(batch, rows));
    }
    return PH_OK;
}

static int run_transaction(struct batch *batch)
{
    PH_TRY(ph_sqlite_exec(batch->connection, "BEGIN IMMEDIATE", batch->err));
    PH_TRY(convert_rows(batch));
    return ph_sqlite_exec(batch->connection, "COMMIT", batch->err);
}

static void run_batch(struct ph_plan *plan, struct ph_plan_hook *hook, int plan_result)
{
    (void)plan;
    struct batch *batch = (struct batch *)hook;
    batch->result = plan_result == PH_OK ? run_transaction(batch) : plan_result;
    if (!sqlite3_get_autocommit(batch->connection->handle)) {
        (void)sqlite3_exec(batch->connection->handle, "ROLLBACK", NULL, NULL, NULL);
    }
}

static void batch_fini(struct batch *batch)
{
    for (size_t i = 0; i < PH_VALUES_KEY_MAX; i++) {
        sqlite3_value_free(batch->last[i]);
    }
}

int ph_values_bind_sqlite(struct ph_values_scan *scan, struct ph_error *err)
{
    struct ph_sqlite *engine = (struct ph_sqlite *)scan->db;
    PH_LOCAL(batch_fini)
    struct batch batch = {.scan = scan, .connection = &engine->writer.connection, .err = err};
    while (!batch.is_done) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        batch.hook = (struct ph_plan_hook){.done = run_batch};
        ph_plan_init(&plan, &arena);
        ph_plan_hook_add(&plan, &batch.hook);
        PH_TRY(ph_db_apply(scan->db, &plan, err));
        PH_TRY(batch.result);
    }
    return PH_OK;
}
