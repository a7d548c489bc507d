/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entry's key is the number of its mailbox and its UID in one integer: entries of a mailbox lie side by side, and a search reads
 * them in the order of the file.
 *
 * Connections for reading are kept on a stack from one read to the next. Each belongs to the file that it was opened on; one of a
 * file that was removed since is closed when it comes back.
 */
#include "db/text_index.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/guard_vfs.h"
#include "db/sqlite/wipe.h"

enum { READERS_KEPT = 8, SCHEMA = 4 }; /* SCHEMA also changes when text is extracted differently */

static const char CIPHER_CONTEXT[] = "entry.octets";

struct reader {
    struct reader *next;
    unsigned generation;
    struct ph_sqlite_connection connection;
    sqlite3_stmt *each;
    struct ph_buf plain; /* the current entry of an encrypted index */
};

enum writing { WRITE_NUMBER, WRITE_MAILBOX, WRITE_PUT, WRITE_REMOVE, WRITE_FORGET, WRITINGS };

static const char *const writings[WRITINGS] = {
    [WRITE_NUMBER] = "SELECT number FROM mailbox WHERE id = ?1",
    [WRITE_MAILBOX] = "INSERT OR IGNORE INTO mailbox (id) VALUES (?1)",
    [WRITE_PUT] = "INSERT OR REPLACE INTO entry (place, octets) VALUES (?1, ?2)",
    [WRITE_REMOVE] = "DELETE FROM entry WHERE place BETWEEN ?1 AND ?2",
    [WRITE_FORGET] = "DELETE FROM mailbox WHERE number = ?1",
};

struct ph_text_entries {
    char *path;
    const struct ph_cipher *cipher;
    atomic_bool is_damaged;
    pthread_mutex_t lock; /* for the readers; held for moments */
    struct reader *readers;
    unsigned reader_count;
    unsigned generation;
    /* The writer's. */
    struct ph_sqlite_connection writer;
    sqlite3_stmt *stmts[WRITINGS];
    int64_t mailbox; /* its number */
};

static int fail(struct ph_text_entries *entries, struct ph_sqlite_connection *connection,
                struct ph_error *err)
{
    int result = ph_sqlite_fail(connection, err, entries->path);
    if (result == PH_ECORRUPT) {
        atomic_store(&entries->is_damaged, true);
    }
    return result;
}

static int fail_damaged(const struct ph_text_entries *entries, struct ph_error *err)
{
    return ph_fail(err, PH_ECORRUPT, "%s: the full-text index is damaged and will be rebuilt", entries->path);
}

bool ph_text_entries_is_damaged(const struct ph_text_entries *entries)
{
    return atomic_load(&entries->is_damaged);
}

static int64_t place_of(int64_t mailbox, uint32_t uid)
{
    return mailbox << 32 | uid;
}

/* ---- The file ---- */

static const char settings[] =
    "PRAGMA page_size = 16384; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;"
    "PRAGMA secure_delete = ON; PRAGMA cache_size = -4096;"
    "PRAGMA journal_size_limit = 16777216; PRAGMA temp_store = MEMORY";
static const char schema[] =
    "BEGIN IMMEDIATE;"
    "CREATE TABLE IF NOT EXISTS mailbox (number INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE);"
    "CREATE TABLE IF NOT EXISTS entry (place INTEGER PRIMARY KEY, octets BLOB NOT NULL);"
    "PRAGMA user_version = 4; COMMIT";

static int open_connection(struct ph_text_entries *entries, int more_flags,
                           struct ph_sqlite_connection *connection, struct ph_error *err)
{
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE | more_flags;
    memset(connection, 0, sizeof *connection);
    if (sqlite3_open_v2(entries->path, &connection->handle, flags, "unix") != SQLITE_OK) {
        return fail(entries, connection, err);
    }
    sqlite3_busy_timeout(connection->handle, PH_SQLITE_BUSY_MS);
    return PH_OK;
}

static void close_writer(struct ph_text_entries *entries)
{
    for (unsigned i = 0; i < WRITINGS; i++) {
        sqlite3_finalize(entries->stmts[i]);
        entries->stmts[i] = NULL;
    }
    sqlite3_close(entries->writer.handle);
    entries->writer.handle = NULL;
}

static int version_of(struct ph_sqlite_connection *connection)
{
    sqlite3_stmt *stmt = NULL;
    int version = -1;
    if (sqlite3_prepare_v2(connection->handle, "PRAGMA user_version", -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        version = sqlite3_column_int(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return version;
}

static int open_writer(struct ph_text_entries *entries, struct ph_error *err)
{
    int result = open_connection(entries, SQLITE_OPEN_CREATE, &entries->writer, err);
    if (result == PH_OK && sqlite3_exec(entries->writer.handle, settings, NULL, NULL, NULL) != SQLITE_OK) {
        result = fail(entries, &entries->writer, err);
    }
    int version = result == PH_OK ? version_of(&entries->writer) : 0;
    if (result == PH_OK && version != 0 && version != SCHEMA) {
        result = ph_fail(err, PH_ECORRUPT, "%s: the full-text index has a different format version",
                         entries->path);
    }
    if (result == PH_OK && sqlite3_exec(entries->writer.handle, schema, NULL, NULL, NULL) != SQLITE_OK) {
        result = fail(entries, &entries->writer, err);
    }
    for (unsigned i = 0; result == PH_OK && i < WRITINGS; i++) {
        if (sqlite3_prepare_v2(entries->writer.handle, writings[i], -1, &entries->stmts[i], NULL) !=
            SQLITE_OK) {
            result = fail(entries, &entries->writer, err);
        }
    }
    if (result != PH_OK) {
        close_writer(entries);
    }
    return result;
}

int ph_text_entries_remove_files(const char *path, struct ph_error *err)
{
    static const char *const endings[] = {"", "-wal", "-shm"};
    size_t size = strlen(path) + 8;
    char *name = ph_alloc(size);
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < sizeof endings / sizeof endings[0]; i++) {
        snprintf(name, size, "%s%s", path, endings[i]);
        if (unlink(name) != 0 && errno != ENOENT) {
            result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%s", name);
        }
    }
    free(name);
    return result;
}

int ph_text_entries_renew(struct ph_text_entries *entries, struct ph_error *err)
{
    close_writer(entries);
    int result = ph_text_entries_remove_files(entries->path, err);
    if (result == PH_OK) {
        result = open_writer(entries, err);
    }
    pthread_mutex_lock(&entries->lock);
    entries->generation++;
    pthread_mutex_unlock(&entries->lock);
    atomic_store(&entries->is_damaged, result != PH_OK);
    return result;
}

int ph_text_entries_open(const char *path, const struct ph_cipher *cipher,
                         struct ph_text_entries **out_entries, bool *out_was_damaged, struct ph_error *err)
{
    struct ph_text_entries *entries = ph_zalloc(sizeof *entries);
    entries->path = ph_bytes_dup(ph_bytes_str(path));
    entries->cipher = cipher;
    pthread_mutex_init(&entries->lock, NULL);
    (void)ph_guard_vfs(); /* for its SIGBUS handler, which a Cassandra node has not installed yet */
    int result = open_writer(entries, err);
    *out_was_damaged = result == PH_ECORRUPT;
    if (*out_was_damaged) {
        result = ph_text_entries_renew(entries, err);
    }
    if (result != PH_OK) {
        ph_text_entries_close(&entries);
    }
    *out_entries = entries;
    return result;
}

/* ---- Readers ---- */

static void reader_free(struct reader *reader)
{
    sqlite3_finalize(reader->each);
    sqlite3_close(reader->connection.handle);
    ph_buf_fini(&reader->plain);
    free(reader);
}

void ph_text_entries_close(struct ph_text_entries **entries)
{
    if (*entries == NULL) {
        return;
    }
    while ((*entries)->readers != NULL) {
        struct reader *reader = (*entries)->readers;
        (*entries)->readers = reader->next;
        reader_free(reader);
    }
    close_writer(*entries);
    pthread_mutex_destroy(&(*entries)->lock);
    free((*entries)->path);
    free(*entries);
    *entries = NULL;
}

static int reader_open(struct ph_text_entries *entries, unsigned generation, struct reader **out_reader,
                       struct ph_error *err)
{
    static const char each[] = "SELECT e.place, e.octets FROM mailbox m JOIN entry e "
                               "ON e.place BETWEEN (m.number << 32 | ?2) AND (m.number << 32 | ?3) "
                               "WHERE m.id = ?1 ORDER BY e.place";
    struct reader *reader = ph_zalloc(sizeof *reader);
    reader->generation = generation;
    ph_buf_init(&reader->plain, SIZE_MAX);
    int result = open_connection(entries, 0, &reader->connection, err);
    if (result == PH_OK) {
        /* Else one that closes after its file was replaced would remove the log of the new one. */
        int is_kept = 1;
        (void)sqlite3_file_control(reader->connection.handle, "main", SQLITE_FCNTL_PERSIST_WAL, &is_kept);
    }
    if (result == PH_OK &&
        (sqlite3_exec(reader->connection.handle, "PRAGMA query_only = ON; PRAGMA cache_size = -512", NULL,
                      NULL, NULL) != SQLITE_OK ||
         sqlite3_prepare_v2(reader->connection.handle, each, -1, &reader->each, NULL) != SQLITE_OK)) {
        result = fail(entries, &reader->connection, err);
    }
    if (result != PH_OK) {
        reader_free(reader);
        reader = NULL;
    }
    *out_reader = reader;
    return result;
}

static int take_reader(struct ph_text_entries *entries, struct reader **out_reader, struct ph_error *err)
{
    *out_reader = NULL;
    if (ph_text_entries_is_damaged(entries)) {
        return fail_damaged(entries, err);
    }
    pthread_mutex_lock(&entries->lock);
    struct reader *reader = entries->readers;
    unsigned generation = entries->generation;
    if (reader != NULL) {
        entries->readers = reader->next;
        entries->reader_count--;
    }
    pthread_mutex_unlock(&entries->lock);
    if (reader != NULL && reader->generation != generation) {
        reader_free(reader);
        reader = NULL;
    }
    if (reader == NULL) {
        return reader_open(entries, generation, out_reader, err);
    }
    *out_reader = reader;
    return PH_OK;
}

static void give_reader(struct ph_text_entries *entries, struct reader *reader)
{
    pthread_mutex_lock(&entries->lock);
    bool is_kept = reader->generation == entries->generation && entries->reader_count < READERS_KEPT;
    if (is_kept) {
        reader->next = entries->readers;
        entries->readers = reader;
        entries->reader_count++;
    }
    pthread_mutex_unlock(&entries->lock);
    if (!is_kept) {
        reader_free(reader);
    }
}

static struct ph_bytes blob_of(sqlite3_stmt *stmt, int column)
{
    const void *ptr = sqlite3_column_blob(stmt, column);
    return ph_bytes_of(ptr, (size_t)sqlite3_column_bytes(stmt, column));
}

static struct ph_bytes read_entry(const struct ph_cipher *cipher, struct reader *reader)
{
    const struct ph_bytes stored = blob_of(reader->each, 1);
    if (cipher == NULL || stored.len == 0) {
        return stored;
    }
    uint8_t *plain = ph_buf_reserve(&reader->plain, stored.len);
    const int result = ph_cipher_decrypt(cipher, ph_bytes_str(CIPHER_CONTEXT), stored, plain, NULL);
    return ph_bytes_of(plain, result == PH_OK ? stored.len - PH_CIPHER_OVERHEAD : 0);
}

int ph_text_entries_each(struct ph_text_entries *entries, const struct ph_uuid *mailbox, uint32_t first,
                         uint32_t last, int (*each)(const struct ph_text_entry *entry, void *ctx), void *ctx,
                         struct ph_error *err)
{
    struct reader *reader;
    int result = take_reader(entries, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    sqlite3_stmt *stmt = reader->each;
    sqlite3_bind_blob(stmt, 1, mailbox->b, sizeof mailbox->b, SQLITE_STATIC);
    sqlite3_bind_int64(stmt, 2, first);
    sqlite3_bind_int64(stmt, 3, last);
    int rc;
    while (result == PH_OK && (rc = sqlite3_step(stmt)) != SQLITE_DONE) {
        if (rc != SQLITE_ROW) {
            result = fail(entries, &reader->connection, err);
            break;
        }
        const struct ph_text_entry entry = {.uid = (uint32_t)sqlite3_column_int64(stmt, 0),
                                            .octets = read_entry(entries->cipher, reader)};
        result = each(&entry, ctx);
    }
    sqlite3_reset(stmt);
    sqlite3_clear_bindings(stmt);
    give_reader(entries, reader);
    return result;
}

int ph_text_entries_mailboxes(struct ph_text_entries *entries,
                              int (*each)(const struct ph_uuid *mailbox, void *ctx), void *ctx,
                              struct ph_error *err)
{
    struct reader *reader;
    sqlite3_stmt *stmt = NULL;
    int result = take_reader(entries, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    if (sqlite3_prepare_v2(reader->connection.handle, "SELECT id FROM mailbox", -1, &stmt, NULL) !=
        SQLITE_OK) {
        result = fail(entries, &reader->connection, err);
    }
    int rc;
    while (result == PH_OK && (rc = sqlite3_step(stmt)) != SQLITE_DONE) {
        struct ph_uuid mailbox;
        if (rc != SQLITE_ROW) {
            result = fail(entries, &reader->connection, err);
            break;
        }
        struct ph_bytes id = blob_of(stmt, 0);
        if (id.len == sizeof mailbox.b) {
            memcpy(mailbox.b, id.ptr, id.len);
            result = each(&mailbox, ctx);
        }
    }
    sqlite3_finalize(stmt);
    give_reader(entries, reader);
    return result;
}

int ph_text_entries_stats(struct ph_text_entries *entries, struct ph_text_entries_stats *out_stats,
                          struct ph_error *err)
{
    struct reader *reader;
    sqlite3_stmt *stmt = NULL;
    *out_stats = (struct ph_text_entries_stats){0};
    int result = take_reader(entries, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    static const char sql[] = "SELECT (SELECT count(*) FROM mailbox), (SELECT count(*) FROM entry), "
                              "page_count * page_size FROM pragma_page_count, pragma_page_size";
    if (sqlite3_prepare_v2(reader->connection.handle, sql, -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        out_stats->mailboxes = (uint64_t)sqlite3_column_int64(stmt, 0);
        out_stats->entries = (uint64_t)sqlite3_column_int64(stmt, 1);
        out_stats->octets = (uint64_t)sqlite3_column_int64(stmt, 2);
    } else {
        result = fail(entries, &reader->connection, err);
    }
    sqlite3_finalize(stmt);
    give_reader(entries, reader);
    return result;
}

/* ---- Writing ---- */

static int run(struct ph_text_entries *entries, enum writing which, struct ph_error *err)
{
    sqlite3_stmt *stmt = entries->stmts[which];
    int rc = sqlite3_step(stmt);
    int result = rc == SQLITE_DONE || rc == SQLITE_ROW ? PH_OK : fail(entries, &entries->writer, err);
    if (rc == SQLITE_ROW && which == WRITE_NUMBER) {
        entries->mailbox = sqlite3_column_int64(stmt, 0);
    }
    sqlite3_reset(stmt);
    sqlite3_clear_bindings(stmt);
    return result;
}

static int run_with_id(struct ph_text_entries *entries, enum writing which, const struct ph_uuid *mailbox,
                       struct ph_error *err)
{
    sqlite3_bind_blob(entries->stmts[which], 1, mailbox->b, sizeof mailbox->b, SQLITE_STATIC);
    return run(entries, which, err);
}

int ph_text_entries_begin(struct ph_text_entries *entries, const struct ph_uuid *mailbox,
                          struct ph_error *err)
{
    entries->mailbox = 0;
    if (ph_text_entries_is_damaged(entries)) {
        return fail_damaged(entries, err);
    }
    if (sqlite3_exec(entries->writer.handle, "BEGIN IMMEDIATE", NULL, NULL, NULL) != SQLITE_OK) {
        return fail(entries, &entries->writer, err);
    }
    int result = run_with_id(entries, WRITE_MAILBOX, mailbox, err);
    return result != PH_OK ? result : run_with_id(entries, WRITE_NUMBER, mailbox, err);
}

int ph_text_entries_put(struct ph_text_entries *entries, uint32_t uid, struct ph_bytes octets,
                        struct ph_error *err)
{
    sqlite3_stmt *stmt = entries->stmts[WRITE_PUT];
    sqlite3_bind_int64(stmt, 1, place_of(entries->mailbox, uid));
    uint8_t *encrypted = NULL;
    if (entries->cipher != NULL) {
        encrypted = ph_alloc(octets.len + PH_CIPHER_OVERHEAD);
        ph_cipher_encrypt(entries->cipher, ph_bytes_str(CIPHER_CONTEXT), octets, encrypted);
        octets = ph_bytes_of(encrypted, octets.len + PH_CIPHER_OVERHEAD);
    }
    sqlite3_bind_blob(stmt, 2, octets.ptr, (int)octets.len, SQLITE_STATIC);
    const int result = run(entries, WRITE_PUT, err);
    free(encrypted);
    return result;
}

int ph_text_entries_remove(struct ph_text_entries *entries, uint32_t first, uint32_t last,
                           struct ph_error *err)
{
    sqlite3_stmt *stmt = entries->stmts[WRITE_REMOVE];
    sqlite3_bind_int64(stmt, 1, place_of(entries->mailbox, first));
    sqlite3_bind_int64(stmt, 2, place_of(entries->mailbox, last));
    return run(entries, WRITE_REMOVE, err);
}

int ph_text_entries_remove_mailbox(struct ph_text_entries *entries, struct ph_error *err)
{
    int result = ph_text_entries_remove(entries, 0, UINT32_MAX, err);
    if (result == PH_OK) {
        sqlite3_bind_int64(entries->stmts[WRITE_FORGET], 1, entries->mailbox);
        result = run(entries, WRITE_FORGET, err);
    }
    return result;
}

int ph_text_entries_commit(struct ph_text_entries *entries, int result, struct ph_error *err)
{
    sqlite3 *handle = entries->writer.handle;
    if (result == PH_OK && sqlite3_exec(handle, "COMMIT", NULL, NULL, NULL) != SQLITE_OK) {
        result = fail(entries, &entries->writer, err);
    }
    if (handle != NULL && sqlite3_get_autocommit(handle) == 0) {
        (void)sqlite3_exec(handle, "ROLLBACK", NULL, NULL, NULL);
    }
    return result;
}

bool ph_text_entries_settle(struct ph_text_entries *entries)
{
    sqlite3 *handle = entries->writer.handle;
    if (handle == NULL) {
        return true;
    }
    sqlite3_busy_timeout(handle, 0);
    int rc = sqlite3_wal_checkpoint_v2(handle, NULL, SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
    sqlite3_busy_timeout(handle, PH_SQLITE_BUSY_MS);
    return (rc & 0xFF) != SQLITE_BUSY;
}

/* A damaged freelist or b-tree could make a page with live entries look unused. */
static int check_structure(struct ph_text_entries *entries, struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    int result = PH_OK;
    if (sqlite3_prepare_v2(entries->writer.handle, "PRAGMA quick_check(1)", -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        result = fail(entries, &entries->writer, err);
    } else if (sqlite3_stricmp((const char *)sqlite3_column_text(stmt, 0), "ok") != 0) {
        atomic_store(&entries->is_damaged, true);
        result = fail_damaged(entries, err);
    }
    sqlite3_finalize(stmt);
    return result;
}

int ph_text_entries_wipe(struct ph_text_entries *entries, const struct ph_erase_pace *pace,
                         uint64_t *wiped_bytes, struct ph_error *err)
{
    struct ph_page_wipe *wipe = ph_page_wipe_new(&entries->writer);
    struct ph_page_wipe_step step = {0};
    int result =
        ph_text_entries_is_damaged(entries) ? fail_damaged(entries, err) : check_structure(entries, err);
    while (result == PH_OK && !step.is_done) {
        result = ph_page_wipe_step(wipe, pace->step_bytes, &step, err);
        *wiped_bytes += step.wiped_bytes;
        result = result == PH_OK ? ph_page_wipe_pace(&step, pace, err) : result;
    }
    ph_page_wipe_free(&wipe);
    return result;
}
