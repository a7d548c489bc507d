/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SQLite's backup restarts whenever another connection writes, unless its source holds a read transaction. A snapshot therefore
 * holds one from the first step to the last, which blocks no writer.
 */
#include "db/sqlite/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/pace.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/guard_vfs.h"

enum { STEP_BYTES = 1 << 20, PAGE_BYTES_MIN = 512 };
enum { OPEN_FLAGS = SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE };

struct ph_sqlite_snapshot {
    struct ph_sqlite_connection connection;
    char *store_path; /* NULL for a copy */
    uint64_t page_bytes;
    uint64_t pages;
};

/* ---- Opening ---- */

static int read_number(struct ph_sqlite_connection *connection, const char *sql, uint64_t *out_number,
                       struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    errno = 0;
    if (sqlite3_prepare_v2(connection->handle, sql, -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        result = ph_sqlite_fail(connection, err, sql);
    } else {
        *out_number = (uint64_t)sqlite3_column_int64(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return result;
}

static int open_snapshot(const char *name, int flags, const char *vfs,
                         struct ph_sqlite_snapshot **out_snapshot, struct ph_error *err)
{
    struct ph_sqlite_snapshot *snapshot = ph_zalloc(sizeof *snapshot);
    struct ph_sqlite_connection *connection = &snapshot->connection;
    int result = PH_OK;
    snapshot->store_path = vfs != NULL ? ph_strdup(name) : NULL;
    connection->store_path = snapshot->store_path;
    errno = 0;
    if (sqlite3_open_v2(name, &connection->handle, flags | SQLITE_OPEN_READONLY | OPEN_FLAGS, vfs) !=
        SQLITE_OK) {
        result = ph_sqlite_fail(connection, err, name);
    } else {
        sqlite3_busy_timeout(connection->handle, PH_SQLITE_BUSY_MS);
        sqlite3_db_config(connection->handle, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
        sqlite3_db_config(connection->handle, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
        sqlite3_db_config(connection->handle, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
        result = ph_sqlite_exec(
            connection, "PRAGMA cell_size_check = ON; BEGIN; SELECT count(*) FROM sqlite_master", err);
    }
    result =
        result == PH_OK ? read_number(connection, "PRAGMA page_size", &snapshot->page_bytes, err) : result;
    result = result == PH_OK ? read_number(connection, "PRAGMA page_count", &snapshot->pages, err) : result;
    if (result != PH_OK) {
        ph_sqlite_snapshot_close(&snapshot);
    }
    *out_snapshot = snapshot;
    return result;
}

int ph_sqlite_snapshot_open(const char *path, struct ph_sqlite_snapshot **out_snapshot, struct ph_error *err)
{
    return open_snapshot(path, 0, ph_guard_vfs(), out_snapshot, err);
}

int ph_sqlite_snapshot_open_copy(const char *path, struct ph_sqlite_snapshot **out_snapshot,
                                 struct ph_error *err)
{
    struct ph_buf uri = PH_BUF(SIZE_MAX);
    ph_buf_printf(&uri, "file:%s", path[0] == '/' ? "//" : "");
    for (const char *at = path; *at != '\0'; at++) {
        ph_buf_printf(&uri, strchr("?#%", *at) != NULL ? "%%%02x" : "%c", *at);
    }
    /* A reader would otherwise create a write-ahead log. */
    ph_buf_printf(&uri, "?immutable=1");
    const int result = open_snapshot(ph_buf_cstr(&uri), SQLITE_OPEN_URI, NULL, out_snapshot, err);
    ph_buf_fini(&uri);
    return result;
}

void ph_sqlite_snapshot_close(struct ph_sqlite_snapshot **snapshot)
{
    if (*snapshot != NULL) {
        ph_sqlite_disconnect(&(*snapshot)->connection);
        free((*snapshot)->store_path);
        free(*snapshot);
        *snapshot = NULL;
    }
}

uint64_t ph_sqlite_snapshot_bytes(const struct ph_sqlite_snapshot *snapshot)
{
    return snapshot->pages * snapshot->page_bytes;
}

/* ---- Copying ---- */

static int copy_pages(struct ph_sqlite_snapshot *source, struct ph_sqlite_connection *target,
                      uint64_t bytes_per_second, struct ph_error *err)
{
    sqlite3_backup *backup = sqlite3_backup_init(target->handle, "main", source->connection.handle, "main");
    if (backup == NULL) {
        return ph_sqlite_fail(target, err, "copy");
    }
    const uint64_t page_bytes = source->page_bytes < PAGE_BYTES_MIN ? PAGE_BYTES_MIN : source->page_bytes;
    struct ph_pace pace = {.per_second = bytes_per_second};
    int rc = SQLITE_OK;
    while (rc == SQLITE_OK) {
        rc = sqlite3_backup_step(backup, (int)(STEP_BYTES / page_bytes));
        ph_pace_sleep(&pace, rc == SQLITE_OK ? STEP_BYTES : 0);
    }
    errno = 0;
    const int finished = sqlite3_backup_finish(backup);
    return rc == SQLITE_DONE && finished == SQLITE_OK ? PH_OK : ph_sqlite_fail(target, err, "copy");
}

static int sync_file(const char *path, struct ph_error *err)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const int rc = fd < 0 ? -1 : fsync(fd);
    const int errnum = errno;
    if (fd >= 0) {
        close(fd);
    }
    return rc == 0 ? PH_OK : ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum, "%s", path);
}

int ph_sqlite_snapshot_save(struct ph_sqlite_snapshot *snapshot, const char *path, uint64_t bytes_per_second,
                            struct ph_error *err)
{
    struct ph_sqlite_connection target = {.store_path =
                                              snapshot->store_path}; /* it gets the source's read errors */
    errno = 0;
    int result =
        sqlite3_open_v2(path, &target.handle, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | OPEN_FLAGS,
                        ph_guard_vfs()) == SQLITE_OK
            ? PH_OK
            : ph_sqlite_fail(&target, err, path);
    if (result == PH_OK) {
        /* The VFS syncs the file as it grows. */
        result = ph_sqlite_exec(&target, "PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF", err);
    }
    result = result == PH_OK ? copy_pages(snapshot, &target, bytes_per_second, err) : result;
    ph_sqlite_disconnect(&target);
    return result == PH_OK ? sync_file(path, err) : result;
}

/* ---- Reading ---- */

static const char *text_of(sqlite3_stmt *stmt, int column)
{
    const char *text = (const char *)sqlite3_column_text(stmt, column);
    return text == NULL ? "" : text;
}

int ph_sqlite_snapshot_check(struct ph_sqlite_snapshot *snapshot, struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    errno = 0;
    if (sqlite3_prepare_v2(snapshot->connection.handle, "PRAGMA quick_check(1)", -1, &stmt, NULL) !=
            SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        result = ph_sqlite_fail(&snapshot->connection, err, "quick_check");
    } else if (strcmp(text_of(stmt, 0), "ok") != 0) {
        result = ph_fail(err, PH_ECORRUPT, "the database is damaged: %s", text_of(stmt, 0));
    }
    sqlite3_finalize(stmt);
    return result;
}

/* Each query returns its ids, then its numbers, then its texts. */
static const struct query {
    const char *sql;
    int ids;
    int numbers;
    int texts;
} queries[] = {
    [PH_SNAPSHOT_SEGMENTS] = {"SELECT number, state FROM segments ORDER BY number", 0, 2, 0},
    [PH_SNAPSHOT_RECORDS] = {"SELECT id, segment, offset, length, size, checksum FROM blobs", 1, 5, 0},
    [PH_SNAPSHOT_MESSAGES] =
        {"SELECT i.messageId, coalesce(i.headerContent, m.headerContent), "
         "coalesce(i.bodyContent, m.bodyContent), i.uid, b.mailboxbase_user, b.name FROM imapUidTable i "
         "LEFT JOIN messageV3 m ON m.messageId = i.messageId LEFT JOIN mailbox b ON b.id = i.mailboxId",
         3, 1, 2},
};

static struct ph_snapshot_row read_row(sqlite3_stmt *stmt, const struct query *query)
{
    struct ph_snapshot_row row = {0};
    int column = 0;
    for (int i = 0; i < query->ids; i++, column++) {
        const uint8_t *id = sqlite3_column_blob(stmt, column);
        if (sqlite3_column_bytes(stmt, column) == PH_UUID_BYTES) {
            ph_uuid_from_sortable(id, &row.ids[i]);
        }
    }
    for (int i = 0; i < query->numbers; i++) {
        row.numbers[i] = (uint64_t)sqlite3_column_int64(stmt, column++);
    }
    for (int i = 0; i < query->texts; i++) {
        row.texts[i] = text_of(stmt, column++);
    }
    return row;
}

int ph_sqlite_snapshot_each(struct ph_sqlite_snapshot *snapshot, enum ph_snapshot_list list,
                            int (*each)(const struct ph_snapshot_row *row, void *ctx), void *ctx,
                            struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    errno = 0;
    int rc = sqlite3_prepare_v2(snapshot->connection.handle, queries[list].sql, -1, &stmt, NULL);
    while (result == PH_OK && stmt != NULL && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const struct ph_snapshot_row row = read_row(stmt, &queries[list]);
        result = each(&row, ctx);
    }
    if (result == PH_OK && rc != SQLITE_DONE) {
        result = ph_sqlite_fail(&snapshot->connection, err, "cannot read the copy of the database");
    }
    sqlite3_finalize(stmt);
    return result;
}
