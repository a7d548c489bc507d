/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tables, and what says that a file is ours: application_id, and user_version as the version of the schema.
 *
 * A new store gets everything in one transaction. No release wrote a version below 5. Such a store is refused until it has been upgraded
 * (ph_sqlite_schema_upgrade): what it lacks is looked for table by table and column by column, so what was interrupted, or
 * done by hand, is only completed. A newer one is refused, because an older program would break its rules. So the version rises also where rows
 * alone come to mean something that an older program does not know. Since 5: header and body of a message may be one blob, a message needs
 * no row of its own in messageV3, and what changes of it stands in messageIdTable alone.
 *
 * The tables of schema_added.def and the column messageIdTable.summary are created at every opening if they are missing, and do not
 * change the version. Version 6 is version 5
 * with mail in the outbound queue: an older program would take that content for unreferenced. The queue sets it with its first message
 * and resets it when it closes empty (queue/sqlite_journal.c).
 *
 * Version 7 is a finalized store: its segments may hold base64 frames (blob/format/base64_frame.h), which an older program would report as
 * damage. A new store starts at version 7. An existing one reaches it only through `schema finalize`, and the queue then leaves it alone.
 *
 * Version 8 is version 7 with encrypted values, which an older program would report as damage. Only 0.2.0 created such stores.
 *
 * Versions 9 and 10 are version 7 that has, or had, a guard: one that needs 0.2.0, and one that needs a later release.
 * Version 11 is version 8 that 0.2.0 cannot open, so its new values are bound to their rows. A new encrypted store starts there.
 *
 * Only a store that is encrypted or was created with the separator '/' has the table `settings`. The separator does not change the version:
 * names are stored alike with both, so an older program serves the same hierarchy with '.'.
 *
 * Triggers are no data: where a store's are of another text than ours, ours replace them, and those that we have no more go. Nor is
 * the index of mailboxes, which is made where it is missing, and emptied with any such trigger: nobody may have kept it true.
 */
#include "base/local.h"
#include "db/separator.h"
#include "db/sqlite/engine.h"
#include "db/sqlite_version.h"

enum { APPLICATION_ID = 0x506F7374 /* "Post" */, SCHEMA_VERSION = 5, NEWEST_VERSION = 11 };

enum { FIRST_ENCRYPTED_VERSION = 8 };

static bool is_encrypted(int64_t version)
{
    return version == FIRST_ENCRYPTED_VERSION || version == NEWEST_VERSION;
}

static const char *const tables[] = {
#define X(sql) sql,
#include "db/sqlite/schema_account.def"
#include "db/sqlite/schema_blob.def"
#include "db/sqlite/schema_message.def"
#undef X
};

static const char *const added_tables[] = {
#define X(sql) sql,
#include "db/sqlite/schema_added.def"
#undef X
};

static int read_number(struct ph_sqlite_connection *connection, const char *sql, int64_t *out_value,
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

static int add_tables(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < sizeof added_tables / sizeof added_tables[0]; i++) {
        result = ph_sqlite_exec(connection, added_tables[i], err);
    }
    return result;
}

static int put_setting(struct ph_sqlite_connection *connection, const char *name, const char *value,
                       struct ph_error *err)
{
    char *sql = sqlite3_mprintf(
        "CREATE TABLE IF NOT EXISTS settings (name TEXT NOT NULL PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID; "
        "INSERT INTO settings (name, value) VALUES (%Q, %Q)",
        name, value);
    const int result =
        sql == NULL ? ph_fail(err, PH_EUNAVAILABLE, "out of memory") : ph_sqlite_exec(connection, sql, err);
    sqlite3_free(sql);
    return result;
}

static int make_tables(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                       struct ph_error *err)
{
    char ids[96];
    snprintf(ids, sizeof ids, "PRAGMA application_id = %d; PRAGMA user_version = %d", APPLICATION_ID,
             options->new_key_row == NULL ? PH_SQLITE_FINALIZED_VERSION : NEWEST_VERSION);
    int result = ph_sqlite_exec(connection, "BEGIN IMMEDIATE", err);
    for (size_t i = 0; result == PH_OK && i < sizeof tables / sizeof tables[0]; i++) {
        result = ph_sqlite_exec(connection, tables[i], err);
    }
    if (result == PH_OK) {
        result = add_tables(connection, err);
    }
    if (result == PH_OK && options->has_slash_separator) {
        result = put_setting(connection, PH_DB_SEPARATOR_SETTING, "/", err);
    }
    if (result == PH_OK && options->new_key_row != NULL) {
        result = put_setting(connection, PH_DB_KEY_SETTING, options->new_key_row, err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, ids, err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, "COMMIT", err);
    }
    return result;
}

/* ---- Triggers ---- */

static const char trigger_start[] = "CREATE TRIGGER ";

/* The name in a CREATE TRIGGER; empty for any other statement. */
static struct ph_bytes trigger_name(const char *sql)
{
    size_t start = sizeof trigger_start - 1;
    if (strncmp(sql, trigger_start, start) != 0) {
        return (struct ph_bytes){NULL, 0};
    }
    return ph_bytes_of(sql + start, strcspn(sql + start, " "));
}

static int has_trigger(struct ph_sqlite_connection *connection, const char *sql, bool *out_has,
                       struct ph_error *err)
{
    static const char query[] = "SELECT count(*) FROM sqlite_master WHERE type = 'trigger' AND sql = ?1";
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    if (sqlite3_prepare_v2(connection->handle, query, -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_bind_text(stmt, 1, sql, -1, SQLITE_STATIC) != SQLITE_OK || sqlite3_step(stmt) != SQLITE_ROW) {
        result = ph_sqlite_fail(connection, err, query);
    } else {
        *out_has = sqlite3_column_int(stmt, 0) == 1;
    }
    sqlite3_finalize(stmt);
    return result;
}

static int replace_trigger(struct ph_sqlite_connection *connection, const char *sql, struct ph_error *err)
{
    struct ph_bytes name = trigger_name(sql);
    char drop[128];
    snprintf(drop, sizeof drop, "DELETE FROM mailboxindex; DROP TRIGGER IF EXISTS %.*s", (int)name.len,
             (const char *)name.ptr);
    int result = ph_sqlite_exec(connection, "BEGIN IMMEDIATE", err);
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, drop, err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, sql, err);
    }
    return result == PH_OK ? ph_sqlite_exec(connection, "COMMIT", err) : result;
}

static int renew_triggers(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    int result = ph_sqlite_exec(
        connection, "DROP TRIGGER IF EXISTS blobs_added; DROP TRIGGER IF EXISTS blobs_place", err);
    for (size_t i = 0; result == PH_OK && i < sizeof tables / sizeof tables[0]; i++) {
        bool has = true;
        if (trigger_name(tables[i]).len > 0) {
            result = has_trigger(connection, tables[i], &has, err);
        }
        if (result == PH_OK && !has) {
            result = replace_trigger(connection, tables[i], err);
        }
    }
    return result;
}

/* ---- Upgrading ---- */

static const struct lacking {
    int version;
    const char *table;
    const char *column; /* empty: the table itself */
    const char *statement;
} upgrades[] = {
#define X(version, table, column, statement) {version, table, column, statement},
#include "db/sqlite/schema_upgrade.def"
#undef X
};
enum { UPGRADE_COUNT = sizeof upgrades / sizeof upgrades[0] };

/* The whole text where STATEMENT is the beginning of one that makes a table. */
static const char *text_of(const char *statement)
{
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        size_t len = strlen(statement);
        if (strncmp(tables[i], statement, len) == 0 && tables[i][len] == ' ') {
            return tables[i];
        }
    }
    return statement;
}

static int is_lacking(struct ph_sqlite_connection *connection, const struct lacking *one,
                      bool *out_is_lacking, struct ph_error *err)
{
    static const char query[] = "SELECT count(*) FROM pragma_table_info(?1) WHERE ?2 = '' OR name = ?2";
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    if (sqlite3_prepare_v2(connection->handle, query, -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_bind_text(stmt, 1, one->table, -1, SQLITE_STATIC) != SQLITE_OK ||
        sqlite3_bind_text(stmt, 2, one->column, -1, SQLITE_STATIC) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        result = ph_sqlite_fail(connection, err, query);
    } else {
        *out_is_lacking = sqlite3_column_int(stmt, 0) == 0;
    }
    sqlite3_finalize(stmt);
    return result;
}

/* Calls EACH for what is lacking in a store of VERSION, and with IS_UPGRADE adds it. */
static int look_for_lacking(struct ph_sqlite_connection *connection, int64_t version, bool is_upgrade,
                            ph_sqlite_schema_each *each, void *ctx, struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < UPGRADE_COUNT; i++) {
        const struct lacking *one = &upgrades[i];
        const char *statement = text_of(one->statement);
        bool is_absent = false;
        char text[128];
        result = is_lacking(connection, one, &is_absent, err);
        if (result != PH_OK || !is_absent) {
            continue;
        }
        if (one->column[0] == '\0') {
            snprintf(text, sizeof text, "no table %s", one->table);
        } else {
            snprintf(text, sizeof text, "table %s: no column %s", one->table, one->column);
        }
        each(text, statement, ctx);
        if (is_upgrade) {
            result = ph_sqlite_exec(connection, statement, err);
        }
    }
    if (result == PH_OK && version < SCHEMA_VERSION) {
        char text[64];
        char statement[64];
        snprintf(text, sizeof text, "schema version %lld", (long long)version);
        snprintf(statement, sizeof statement, "PRAGMA user_version = %d", SCHEMA_VERSION);
        each(text, statement, ctx);
        result = is_upgrade ? ph_sqlite_exec(connection, statement, err) : PH_OK;
    }
    return result;
}

/* ---- Which store it is ---- */

static int read_version(struct ph_sqlite_connection *connection, bool *out_is_empty, int64_t *out_version,
                        struct ph_error *err)
{
    int64_t application_id = 0;
    int64_t table_count = 0;
    int result = read_number(connection, "PRAGMA application_id", &application_id, err);
    if (result == PH_OK) {
        result = read_number(connection, "PRAGMA user_version", out_version, err);
    }
    if (result == PH_OK) {
        result = read_number(connection, "SELECT count(*) FROM sqlite_master", &table_count, err);
    }
    if (result != PH_OK) {
        return result;
    }
    *out_is_empty = application_id == 0 && *out_version == 0 && table_count == 0;
    if (*out_is_empty) {
        return PH_OK;
    }
    if (application_id != APPLICATION_ID) {
        return ph_fail(err, PH_EINVALID, "the file is not a Posthouse database");
    }
    return *out_version >= 1 && *out_version <= NEWEST_VERSION
               ? PH_OK
               : ph_fail(err, PH_EINVALID,
                         "the database has schema version %lld, but this program supports version %d",
                         (long long)*out_version, NEWEST_VERSION);
}

int ph_sqlite_schema_look(struct ph_sqlite_connection *connection, bool is_upgrade,
                          ph_sqlite_schema_each *each, void *ctx, struct ph_error *err)
{
    bool is_empty = false;
    int64_t version = 0;
    int result = read_version(connection, &is_empty, &version, err);
    if (result != PH_OK || is_empty) {
        return result;
    }
    if (is_upgrade) {
        result = ph_sqlite_exec(connection, "BEGIN IMMEDIATE", err);
    }
    if (result == PH_OK) {
        result = look_for_lacking(connection, version, is_upgrade, each, ctx, err);
    }
    if (is_upgrade) {
        struct ph_error ignored;
        int ended = ph_sqlite_exec(connection, result == PH_OK ? "COMMIT" : "ROLLBACK",
                                   result == PH_OK ? err : &ignored);
        result = result == PH_OK ? ended : result;
    }
    return result;
}

/* The first thing that is lacking, for the text of an error. */
struct first_lacking {
    unsigned count;
    char statement[96];
};

static void note_lacking(const char *text, const char *statement, void *ctx)
{
    (void)text;
    struct first_lacking *first = ctx;
    if (first->count++ == 0) {
        snprintf(first->statement, sizeof first->statement, "%s", statement);
    }
}

static int check_complete(struct ph_sqlite_connection *connection, int64_t version, struct ph_error *err)
{
    struct first_lacking first = {0};
    int result = look_for_lacking(connection, version, false, note_lacking, &first, err);
    if (result == PH_OK && first.count > 0) {
        result = ph_fail(err, PH_EINVALID,
                         "the database has an older schema and needs %u changes (%s%s); list them with "
                         "`posthouse schema check`, apply them with `posthouse schema upgrade`",
                         first.count, first.statement, first.count > 1 ? ", ..." : "");
    }
    return result;
}

/* Writes nothing if nothing is missing. */
static int add_missing_tables(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    static const struct lacking summary = {.table = "messageIdTable", .column = "summary"};
    bool is_absent = false;
    PH_TRY(ph_sqlite_exec(connection, "BEGIN", err));
    PH_TRY(is_lacking(connection, &summary, &is_absent, err));
    if (is_absent) {
        PH_TRY(ph_sqlite_exec(connection, "ALTER TABLE messageIdTable ADD COLUMN summary INTEGER", err));
    }
    PH_TRY(add_tables(connection, err));
    return ph_sqlite_exec(connection, "COMMIT", err);
}

int ph_sqlite_schema(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                     struct ph_error *err)
{
    bool is_empty = false;
    int64_t version = 0;
    int result = read_version(connection, &is_empty, &version, err);
    if (result == PH_OK && is_empty) {
        return make_tables(connection, options, err);
    }
    if (result == PH_OK) {
        result = check_complete(connection, version, err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, text_of("CREATE TABLE IF NOT EXISTS mailboxindex"), err);
    }
    if (result == PH_OK) {
        result = add_missing_tables(connection, err);
    }
    return result == PH_OK ? renew_triggers(connection, err) : result;
}

int ph_sqlite_schema_move_summaries(struct ph_sqlite_connection *connection, ph_sqlite_schema_each *each,
                                    void *ctx, struct ph_error *err)
{
    bool is_empty = false;
    int64_t version = 0;
    PH_TRY(read_version(connection, &is_empty, &version, err));
    if (is_empty) {
        return PH_OK;
    }
    PH_TRY(add_missing_tables(connection, err));
    return ph_sqlite_summaries_move(connection, each, ctx, err);
}

int ph_sqlite_schema_is_finalized(struct ph_sqlite_connection *connection, bool *out_is_finalized,
                                  struct ph_error *err)
{
    bool is_empty = false;
    int64_t version = 0;
    int result = read_version(connection, &is_empty, &version, err);
    *out_is_finalized =
        is_empty || (version >= PH_SQLITE_FINALIZED_VERSION && version != FIRST_ENCRYPTED_VERSION);
    return result == PH_OK && !*out_is_finalized ? check_complete(connection, version, err) : result;
}

static int set_version(struct ph_sqlite_connection *connection, int version, struct ph_error *err)
{
    char sql[64];
    snprintf(sql, sizeof sql, "PRAGMA user_version = %d", version);
    return ph_sqlite_exec(connection, sql, err);
}

int ph_sqlite_schema_finalize(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    int64_t version = 0;
    const int result = read_number(connection, "PRAGMA user_version", &version, err);
    const int finalized = is_encrypted(version) ? NEWEST_VERSION : PH_SQLITE_FINALIZED_VERSION;
    return result == PH_OK && version < finalized ? set_version(connection, finalized, err) : result;
}

int ph_sqlite_schema_key_row(struct ph_sqlite_connection *connection, struct ph_db_key_row *out_row,
                             struct ph_error *err)
{
    static const char query[] = "SELECT value FROM settings WHERE name = '" PH_DB_KEY_SETTING "'";
    bool is_empty = false;
    int64_t version = 0;
    int result = read_version(connection, &is_empty, &version, err);
    *out_row = (struct ph_db_key_row){.is_encrypted = is_encrypted(version)};
    if (result != PH_OK || !out_row->is_encrypted) {
        return is_empty ? ph_fail(err, PH_ENOTFOUND, "the database has no tables") : result;
    }
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(connection->handle, query, -1, &stmt, NULL);
    rc = rc == SQLITE_OK ? sqlite3_step(stmt) : rc;
    const unsigned char *text = rc == SQLITE_ROW ? sqlite3_column_text(stmt, 0) : NULL;
    (void)snprintf(out_row->text, sizeof out_row->text, "%s", text == NULL ? "" : (const char *)text);
    /* A missing or damaged table leaves the text empty. */
    if (rc != SQLITE_ROW && rc != SQLITE_DONE && rc != SQLITE_ERROR && (rc & 0xff) != SQLITE_CORRUPT) {
        result = ph_sqlite_fail(connection, err, query);
    }
    sqlite3_finalize(stmt);
    return result;
}

int ph_sqlite_schema_separator(struct ph_sqlite_connection *connection, bool *out_is_slash,
                               struct ph_error *err)
{
    int64_t count = 0;
    int result =
        read_number(connection, "SELECT count(*) FROM sqlite_master WHERE name = 'settings'", &count, err);
    if (result == PH_OK && count > 0) {
        result = read_number(connection,
                             "SELECT count(*) FROM settings WHERE name = '" PH_DB_SEPARATOR_SETTING
                             "' AND value = '/'",
                             &count, err);
    }
    *out_is_slash = count > 0;
    return result;
}
