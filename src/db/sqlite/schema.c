/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tables, and what says that a file is ours: application_id, and user_version as its format (db/format.h).
 *
 * A new store gets everything in one transaction. Opening an existing one creates nothing.
 *
 * An encrypted store has the view `encrypted`. It is part of the schema, so the store does not look plain after losing its key row.
 */
#include "base/local.h"
#include "db/format.h"
#include "db/separator.h"
#include "db/sqlite/engine.h"

enum { APPLICATION_ID = 0x506F7374 /* "Post" */ };

static const char *const tables[] = {
#define X(sql) sql,
#include "db/sqlite/schema_account.def"
#include "db/sqlite/schema_blob.def"
#include "db/sqlite/schema_message.def"
#include "db/sqlite/schema_site.def"
#undef X
};

int ph_sqlite_read_number(struct ph_sqlite_connection *connection, const char *sql, int64_t *out_value,
                          struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    if (sqlite3_prepare_v2(connection->handle, sql, -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        result = ph_sqlite_fail(connection, err, sql);
    } else {
        *out_value = sqlite3_column_int64(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return result;
}

/* ---- Settings ---- */

int ph_sqlite_setting_put(struct ph_sqlite_connection *connection, const char *name, const char *value,
                          struct ph_error *err)
{
    char *sql = sqlite3_mprintf("INSERT INTO settings (name, value) VALUES (%Q, %Q)", name, value);
    const int result =
        sql == NULL ? ph_fail(err, PH_EUNAVAILABLE, "out of memory") : ph_sqlite_exec(connection, sql, err);
    sqlite3_free(sql);
    return result;
}

int ph_sqlite_setting_get(struct ph_sqlite_connection *connection, const char *name, char *out_text,
                          size_t size, struct ph_error *err)
{
    static const char query[] = "SELECT value FROM settings WHERE name = ?1";
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(connection->handle, query, -1, &stmt, NULL);
    rc = rc == SQLITE_OK ? sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC) : rc;
    rc = rc == SQLITE_OK ? sqlite3_step(stmt) : rc;
    const unsigned char *text = rc == SQLITE_ROW ? sqlite3_column_text(stmt, 0) : NULL;
    (void)snprintf(out_text, size, "%s", text == NULL ? "" : (const char *)text);
    const bool is_read = rc == SQLITE_ROW || rc == SQLITE_DONE || rc == SQLITE_ERROR /* no table */;
    const int result = is_read ? PH_OK : ph_sqlite_fail(connection, err, query);
    sqlite3_finalize(stmt);
    return result;
}

/* ---- A new store ---- */

int ph_sqlite_schema_create(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                            struct ph_error *err)
{
    char ids[96];
    snprintf(ids, sizeof ids, "PRAGMA application_id = %d; PRAGMA user_version = %d", APPLICATION_ID,
             PH_DB_FORMAT);
    PH_TRY(ph_sqlite_exec(connection, "BEGIN IMMEDIATE", err));
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        PH_TRY(ph_sqlite_exec(connection, tables[i], err));
    }
    if (options->has_slash_separator) {
        PH_TRY(ph_sqlite_setting_put(connection, PH_DB_SEPARATOR_SETTING, "/", err));
    }
    if (options->new_key_row != NULL) {
        PH_TRY(ph_sqlite_exec(connection, "CREATE VIEW encrypted AS SELECT 1", err));
        PH_TRY(ph_sqlite_setting_put(connection, PH_DB_KEY_SETTING, options->new_key_row, err));
    }
    PH_TRY(ph_sqlite_exec(connection, ids, err));
    return ph_sqlite_exec(connection, "COMMIT", err);
}

/* ---- Which store it is ---- */

int ph_sqlite_schema_format(struct ph_sqlite_connection *connection, int64_t *out_format,
                            struct ph_error *err)
{
    int64_t application_id = 0;
    int64_t table_count = 0;
    PH_TRY(ph_sqlite_read_number(connection, "PRAGMA application_id", &application_id, err));
    PH_TRY(ph_sqlite_read_number(connection, "PRAGMA user_version", out_format, err));
    PH_TRY(ph_sqlite_read_number(connection, "SELECT count(*) FROM sqlite_master", &table_count, err));
    if (application_id == 0 && *out_format == 0 && table_count == 0) {
        return PH_OK;
    }
    if (application_id != APPLICATION_ID || *out_format < 1) {
        return ph_fail(err, PH_EINVALID, "the file is not a Posthouse database");
    }
    return *out_format <= PH_DB_FORMAT
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "the store has format %lld, but this program has format %d: install a newer Posthouse",
                     (long long)*out_format, PH_DB_FORMAT);
}

int ph_sqlite_schema_check(struct ph_sqlite_connection *connection, bool is_upgrading, struct ph_error *err)
{
    int64_t format = 0;
    char unfinished[2];
    PH_TRY(ph_sqlite_schema_format(connection, &format, err));
    if (format == 0) {
        return ph_fail(err, PH_ENOTFOUND, "the database has no tables");
    }
    if (format < PH_DB_FORMAT) {
        return ph_fail(err, PH_EINVALID,
                       "the store has format %lld, but this program needs format %d: " PH_DB_UPGRADE_ADVICE,
                       (long long)format, PH_DB_FORMAT);
    }
    PH_TRY(ph_sqlite_setting_get(connection, PH_DB_UPGRADE_SETTING, unfinished, sizeof unfinished, err));
    return unfinished[0] == '\0' || is_upgrading
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "the upgrade of the store is unfinished: " PH_DB_UPGRADE_ADVICE);
}

int ph_sqlite_schema_check_objects(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        struct ph_bytes rest = ph_bytes_str(tables[i] + strlen("CREATE "));
        const struct ph_bytes first = ph_bytes_next_word(&rest);
        const struct ph_bytes kind =
            ph_bytes_eq(first, PH_BYTES("UNIQUE")) ? ph_bytes_next_word(&rest) : first;
        const char *name = ph_arena_strdup(&arena, ph_bytes_next_word(&rest));
        int64_t count = 0;
        PH_TRY(ph_sqlite_read_number(
            connection, ph_arena_printf(&arena, "SELECT count(*) FROM sqlite_master WHERE name = '%s'", name),
            &count, err));
        if (count == 0) {
            return ph_fail(err, PH_ECORRUPT, "the store has lost the %s %s: restore a backup",
                           ph_arena_strdup(&arena, kind), name);
        }
    }
    return PH_OK;
}

int ph_sqlite_schema(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                     struct ph_error *err)
{
    int64_t format = 0;
    PH_TRY(ph_sqlite_schema_format(connection, &format, err));
    return format == 0 ? ph_sqlite_schema_create(connection, options, err)
                       : ph_sqlite_schema_check(connection, options->is_upgrading, err);
}

int ph_sqlite_schema_key_row(struct ph_sqlite_connection *connection, struct ph_db_key_row *out_row,
                             struct ph_error *err)
{
    int64_t count = 0;
    PH_TRY(ph_sqlite_read_number(connection, "SELECT count(*) FROM sqlite_master WHERE name = 'encrypted'",
                                 &count, err));
    *out_row = (struct ph_db_key_row){.is_encrypted = count > 0};
    return out_row->is_encrypted ? ph_sqlite_setting_get(connection, PH_DB_KEY_SETTING, out_row->text,
                                                         sizeof out_row->text, err)
                                 : PH_OK;
}

int ph_sqlite_schema_separator(struct ph_sqlite_connection *connection, bool *out_is_slash,
                               struct ph_error *err)
{
    char separator[4];
    PH_TRY(ph_sqlite_setting_get(connection, PH_DB_SEPARATOR_SETTING, separator, sizeof separator, err));
    *out_is_slash = strcmp(separator, "/") == 0;
    return PH_OK;
}
