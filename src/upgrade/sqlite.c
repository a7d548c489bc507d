/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.4.0 wrote these values of user_version:
 *
 *     5, 6        created by 0.1.0; 6 has mail in the outbound queue
 *     7, 9, 10    may hold base64 frames; 9 and 10 also keep older releases away from holds and lockdowns
 *     8, 11       encrypted; 0.2.0 created 8, and `schema finalize` made that 11 without rewriting its values
 *
 * The number does not say which tables a store has, because each release added its own at opening. So the store is compared with a
 * new one in memory. One transaction adds what is missing, records the origin and sets the format, which all those releases refuse.
 */
#include "upgrade/sqlite.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/local.h"
#include "db/format.h"
#include "db/restored.h"
#include "db/sqlite/engine.h"
#include "upgrade/sqlite_summaries.h"

enum { OLDEST_VERSION = 5 };

static bool is_encrypted(int64_t version)
{
    return version == 8 || version == 11;
}

static void close_file(const int *fd)
{
    if (*fd >= 0) {
        close(*fd);
    }
}

static void finalize(sqlite3_stmt **stmt)
{
    sqlite3_finalize(*stmt);
}

/* ---- Looking ---- */

/* Taking the lock would write to its file, so it is only tested. */
static int check_unused(const char *directory, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(close_file)
    const int probe = open(ph_arena_printf(&arena, "%s/lock", directory), O_RDONLY | O_CLOEXEC);
    PH_LOCAL(close_file) int lock = -1;
    return probe >= 0 && flock(probe, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK
               ? ph_sqlite_lock(directory, &lock, err) /* its error names the process */
               : PH_OK;
}

/* An encrypted mark cannot be read here. It equals the time of its row, unless the clock has gone back. */
static int read_site_mark(struct ph_sqlite_connection *store, struct ph_upgrade_sqlite *found,
                          struct ph_error *err)
{
    char sql[160];
    int64_t mark = 0;
    (void)snprintf(sql, sizeof sql,
                   "SELECT CAST(max(%s) AS INTEGER) FROM taskprogress WHERE name = '" PH_RESTORED_SITE_MARK
                   "'",
                   found->key_row.is_encrypted ? "updated" : "state");
    const int result = ph_sqlite_read_number(store, sql, &mark, err);
    found->site_mark = (uint64_t)mark;
    return result == PH_ECORRUPT ? PH_OK : result; /* an unreadable mark proves nothing */
}

static int read_state(struct ph_sqlite_connection *store, struct ph_upgrade_sqlite *out_found,
                      struct ph_error *err)
{
    int64_t version = 0;
    char origin[PH_UPGRADE_ORIGIN_TEXT_MAX];
    *out_found = (struct ph_upgrade_sqlite){.state = PH_UPGRADE_NO_STORE};
    PH_TRY(ph_sqlite_schema_format(store, &version, err));
    if (version == 0) {
        return PH_OK;
    }
    if (version < OLDEST_VERSION) {
        return ph_fail(err, PH_EINVALID, "the store has format %lld, which no release has written",
                       (long long)version);
    }
    if (version < PH_DB_FORMAT) {
        struct ph_db_key_row *row = &out_found->key_row;
        out_found->state = PH_UPGRADE_NEEDED;
        out_found->origin.has_unbound_values = is_encrypted(version);
        row->is_encrypted = is_encrypted(version);
        return row->is_encrypted
                   ? ph_sqlite_setting_get(store, PH_DB_KEY_SETTING, row->text, sizeof row->text, err)
                   : PH_OK;
    }
    PH_TRY(ph_sqlite_setting_get(store, PH_DB_UPGRADE_SETTING, origin, sizeof origin, err));
    if (origin[0] == '\0') {
        out_found->state = PH_UPGRADE_DONE;
        return PH_OK;
    }
    out_found->state = PH_UPGRADE_BEGUN;
    PH_TRY(ph_upgrade_origin_parse(origin, &out_found->origin, err));
    return ph_sqlite_schema_key_row(store, &out_found->key_row, err);
}

int ph_upgrade_sqlite_look(const char *directory, bool allows_use, struct ph_upgrade_sqlite *out_found,
                           struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct stat info;
    *out_found = (struct ph_upgrade_sqlite){.state = PH_UPGRADE_NO_STORE};
    if (stat(ph_arena_printf(&arena, "%s/posthouse.db", directory), &info) == 0 ? info.st_size == 0
                                                                                : errno == ENOENT) {
        return PH_OK;
    }
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection store = {0};
    PH_TRY(ph_sqlite_peek(&store, directory, err));
    PH_TRY(read_state(&store, out_found, err));
    if (!ph_upgrade_is_due(out_found->state)) {
        return PH_OK;
    }
    const int result = check_unused(directory, err);
    if (result != PH_OK) {
        return result == PH_EBUSY && allows_use ? PH_OK : result;
    }
    return read_site_mark(&store, out_found, err);
}

/* ---- Beginning ---- */

struct beginning {
    struct ph_sqlite_connection *store;
    const struct ph_upgrade_report *report;
    struct ph_arena *arena;
    struct ph_error *err;
};

/* Reports and runs SQL. */
static int change(const struct beginning *b, const char *text, const char *sql)
{
    b->report->each(text, sql, b->report->ctx);
    return b->report->is_dry_run ? PH_OK : ph_sqlite_exec(b->store, sql, b->err);
}

static int run(const struct beginning *b, const char *sql)
{
    return b->report->is_dry_run ? PH_OK : ph_sqlite_exec(b->store, sql, b->err);
}

/* Sets *OUT_SQL to the statement that created the object NAME, or to NULL. */
static int find_object(const struct beginning *b, const char *name, const char **out_sql)
{
    static const char query[] = "SELECT sql FROM sqlite_master WHERE name = ?1";
    PH_LOCAL(finalize) sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(b->store->handle, query, -1, &stmt, NULL);
    rc = rc == SQLITE_OK ? sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC) : rc;
    rc = rc == SQLITE_OK ? sqlite3_step(stmt) : rc;
    *out_sql = rc == SQLITE_ROW ? ph_arena_printf(b->arena, "%s", sqlite3_column_text(stmt, 0)) : NULL;
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? PH_OK : ph_sqlite_fail(b->store, b->err, query);
}

static int add_object(const struct beginning *b, const char *type, const char *name, const char *sql)
{
    const bool is_trigger = strcmp(type, "trigger") == 0;
    const char *present = NULL;
    PH_TRY(find_object(b, name, &present));
    if (present != NULL && (!is_trigger || strcmp(present, sql) == 0)) {
        return PH_OK;
    }
    if (is_trigger) { /* the old one may not have kept the mailbox index true */
        PH_TRY(
            run(b, ph_arena_printf(b->arena, "DELETE FROM mailboxindex; DROP TRIGGER IF EXISTS %s", name)));
    }
    PH_TRY(change(
        b, ph_arena_printf(b->arena, "%s the %s %s", present == NULL ? "add" : "replace", type, name), sql));
    /* The mail that is already there starts out as not recent. */
    return strcmp(name, "recentUid") == 0
               ? run(b, "INSERT INTO recentUid SELECT mailboxId, nextUid FROM messageCounter")
               : PH_OK;
}

static int add_objects(const struct beginning *b, bool has_key)
{
    static const char query[] =
        "SELECT type, name, sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY type = 'trigger', rowid";
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection model = {0};
    PH_LOCAL(finalize) sqlite3_stmt *objects = NULL;
    if (sqlite3_open(":memory:", &model.handle) != SQLITE_OK) {
        return ph_sqlite_fail(&model, b->err, "a database in memory");
    }
    PH_TRY(ph_sqlite_schema_create(&model, &(struct ph_sqlite_options){.new_key_row = has_key ? "" : NULL},
                                   b->err));
    int rc = sqlite3_prepare_v2(model.handle, query, -1, &objects, NULL);
    for (rc = rc == SQLITE_OK ? sqlite3_step(objects) : rc; rc == SQLITE_ROW; rc = sqlite3_step(objects)) {
        PH_TRY(add_object(b, (const char *)sqlite3_column_text(objects, 0),
                          (const char *)sqlite3_column_text(objects, 1),
                          (const char *)sqlite3_column_text(objects, 2)));
    }
    return rc == SQLITE_DONE ? PH_OK : ph_sqlite_fail(&model, b->err, query);
}

/* After a failure, closing the connection rolls the transaction back. */
static int convert_schema(const struct beginning *b, bool has_key, const struct ph_upgrade_origin *origin)
{
    char text[PH_UPGRADE_ORIGIN_TEXT_MAX];
    int64_t has_summary = 0;
    PH_TRY(run(b, "BEGIN IMMEDIATE; DROP TRIGGER IF EXISTS blobs_added; DROP TRIGGER IF EXISTS blobs_place"));
    PH_TRY(
        change(b,
               ph_arena_printf(b->arena, "set the store's format to %d, which earlier releases cannot open",
                               PH_DB_FORMAT),
               ph_arena_printf(b->arena, "PRAGMA user_version = %d", PH_DB_FORMAT)));
    PH_TRY(ph_sqlite_read_number(
        b->store, "SELECT count(*) FROM pragma_table_info('messageIdTable') WHERE name = 'summary'",
        &has_summary, b->err));
    if (has_summary == 0) {
        PH_TRY(change(b, "add the column messageIdTable.summary",
                      "ALTER TABLE messageIdTable ADD COLUMN summary INTEGER"));
    }
    PH_TRY(add_objects(b, has_key));
    if (b->report->is_dry_run) {
        return PH_OK;
    }
    ph_upgrade_origin_format(origin, text);
    PH_TRY(ph_sqlite_setting_put(b->store, PH_DB_UPGRADE_SETTING, text, b->err));
    return run(b, "COMMIT");
}

static int connect_writer(const char *directory, int *out_lock, struct ph_sqlite_connection *store,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_sqlite_lock(directory, out_lock, err));
    return ph_sqlite_connect(store, ph_arena_printf(&arena, "%s/posthouse.db", directory), PH_SQLITE_WRITER,
                             err);
}

int ph_upgrade_sqlite_begin(const char *directory, const struct ph_upgrade_origin *origin,
                            const struct ph_upgrade_report *report, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(close_file) int lock = -1;
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection store = {0};
    struct ph_upgrade_sqlite found;
    PH_TRY(report->is_dry_run ? ph_sqlite_peek(&store, directory, err)
                              : connect_writer(directory, &lock, &store, err));
    PH_TRY(read_state(&store, &found, err));
    if (!ph_upgrade_is_due(found.state)) {
        return ph_fail(err, PH_ECONFLICT,
                       "another process has changed the store in %.160s: run the command again", directory);
    }
    if (found.state == PH_UPGRADE_NEEDED) {
        PH_TRY(convert_schema(&(struct beginning){&store, report, &arena, err}, found.key_row.is_encrypted,
                              origin));
    }
    /* Readers find a summary in either place, so a damaged page is left to `check --repair`. */
    const int result = report->is_dry_run ? PH_OK : ph_upgrade_move_summaries(&store, report, err);
    return result == PH_ECORRUPT ? PH_OK : result;
}

/* ---- Finishing ---- */

int ph_upgrade_sqlite_finish(const char *directory, struct ph_error *err)
{
    PH_LOCAL(close_file) int lock = -1;
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection store = {0};
    PH_TRY(connect_writer(directory, &lock, &store, err));
    return ph_sqlite_exec(&store, "DELETE FROM settings WHERE name = '" PH_DB_UPGRADE_SETTING "'", err);
}
