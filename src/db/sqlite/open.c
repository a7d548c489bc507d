/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opening and closing the embedded engine: the directory, the store's lock, the file, the threads.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "db/evidence.h"
#include "db/sqlite/damage.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/guard_vfs.h"
#include "db/sqlite/log_damage.h"
#include "db/sqlite/overwrite_watch.h"
#include "db/sqlite/page_cache.h"

enum { DEFAULT_PAGE_BYTES = 2048 };
enum { OPENING_BYTES = 1 << 20 }; /* for the WAL index, which every first connection creates */

/* ---- The directory and the store's lock ---- */

static char *path_in(const char *directory, const char *name)
{
    size_t size = strlen(directory) + strlen(name) + 2;
    char *path = ph_alloc(size);
    snprintf(path, size, "%s/%s", directory, name);
    return path;
}

static int make_directory(const char *directory, struct ph_error *err)
{
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE, directory, "%s",
                            directory);
    }
    return PH_OK;
}

static int lock_busy(int fd, const char *path, struct ph_error *err)
{
    char pid[16] = "?";
    ssize_t got = pread(fd, pid, sizeof pid - 1, 0);
    if (got > 0) {
        pid[strcspn(pid, "\n")] = '\0';
    }
    return ph_fail(err, PH_EBUSY, "%s: process %s has the store open", path, pid);
}

static int hold_lock(int fd, const char *path, struct ph_error *err)
{
    /* The process id only improves an error message, so a full disk may leave it out. */
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0 && ftruncate(fd, 0) == 0 &&
        (dprintf(fd, "%ld\n", (long)getpid()) > 0 || ph_error_class_of_errno(errno) == PH_EFULL)) {
        return PH_OK;
    }
    int errnum = errno;
    return errnum == EWOULDBLOCK
               ? lock_busy(fd, path, err)
               : ph_fail_path(err, ph_error_class_of_errno(errnum), errnum, PH_PATH_WRITE, path, "%s", path);
}

int ph_sqlite_lock(const char *directory, int *out_fd, struct ph_error *err)
{
    char *path = path_in(directory, "lock");
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    int result = hold_lock(fd, path, err);
    if (result != PH_OK && fd >= 0) {
        close(fd);
        fd = -1;
    }
    *out_fd = fd;
    free(path);
    return result;
}

/* The names of what was made now survive a loss of power too. */
static int sync_directory(const char *directory, struct ph_error *err)
{
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || fsync(fd) != 0) {
        int errnum = errno;
        if (fd >= 0) {
            close(fd);
        }
        return ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum, "%s", directory);
    }
    close(fd);
    return PH_OK;
}

/* ---- The file ---- */

static int set_number(struct ph_sqlite_connection *connection, const char *pragma, uint64_t value,
                      struct ph_error *err)
{
    char sql[96];
    snprintf(sql, sizeof sql, "PRAGMA %s = %llu", pragma, (unsigned long long)value);
    return ph_sqlite_exec(connection, sql, err);
}

static unsigned page_bytes_of(struct ph_sqlite_connection *connection)
{
    sqlite3_stmt *stmt = NULL;
    int bytes = 0;
    if (sqlite3_prepare_v2(connection->handle, "PRAGMA page_size", -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        bytes = sqlite3_column_int(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return (unsigned)bytes;
}

static int open_writer(struct ph_sqlite *engine, const struct ph_sqlite_options *options,
                       unsigned *out_page_bytes, struct ph_error *err)
{
    struct ph_sqlite_connection *connection = &engine->writer.connection;
    int result = ph_sqlite_connect(connection, engine->path, PH_SQLITE_WRITER, err);
    if (result != PH_OK) {
        return result;
    }
    /* Of a file that exists already the page size stays what it is. */
    result = set_number(connection, "page_size",
                        options->page_bytes == 0 ? DEFAULT_PAGE_BYTES : options->page_bytes, err);
    if (result == PH_OK) {
        result = ph_sqlite_exec(connection, "PRAGMA journal_mode = WAL", err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_schema(connection, options, err);
    }
    if (result == PH_OK) {
        struct ph_db_key_row row;
        result = ph_sqlite_schema_key_row(connection, &row, err);
        engine->is_encrypted = row.is_encrypted;
    }
    if (result == PH_OK) {
        result = ph_sqlite_schema_separator(connection, &engine->db.has_slash_separator, err);
    }
    if (result == PH_OK) {
        result = ph_sqlite_change_journal_open(&engine->writer, err);
    }
    if (result == PH_OK) {
        *out_page_bytes = page_bytes_of(connection);
        if (*out_page_bytes == 0) {
            result = ph_sqlite_fail(connection, err, "PRAGMA page_size");
        } else if (options->database_bytes_max != 0) {
            engine->writer.pages_max = options->database_bytes_max / *out_page_bytes;
            result = ph_sqlite_limit_pages(connection, engine->writer.pages_max, err);
        }
    }
    if (result != PH_OK) {
        ph_sqlite_disconnect(connection);
    }
    return result;
}

/* ---- Life ---- */

void ph_sqlite_refuse(struct ph_db *db)
{
    ((struct ph_sqlite *)db)->is_refused = true;
}

static bool is_log_damaged(const char *directory)
{
    PH_LOCAL_HEAP char *path = path_in(directory, "posthouse.db-wal");
    FILE *log = fopen(path, "re");
    if (log == NULL) {
        return false;
    }
    const bool is_damaged = ph_log_has_lost_commit(log);
    (void)fclose(log);
    return is_damaged;
}

bool ph_sqlite_has_lost_commit(const struct ph_db *db)
{
    return ((const struct ph_sqlite *)db)->has_lost_commit;
}

static void close_engine(struct ph_db *db)
{
    struct ph_sqlite *engine = (struct ph_sqlite *)db;
    ph_sqlite_writer_stop(&engine->writer);
    ph_sqlite_checkpointer_stop(&engine->checkpointer);
    ph_sqlite_readers_fini(&engine->readers);
    if (engine->watch != NULL) {
        sqlite3 *writer = engine->writer.connection.handle;
        const int is_suspect = engine->is_refused || ph_overwrite_watch_check(engine->watch, NULL) != PH_OK;
        (void)sqlite3_db_config(writer, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, is_suspect, NULL);
        ph_guard_vfs_watch(writer, NULL);
    }
    /* The last connection moves the log into the file, and empties or removes it. */
    if (engine->writer.connection.handle != NULL) {
        ph_sqlite_disconnect(&engine->writer.connection);
    }
    ph_overwrite_watch_free(&engine->watch);
    ph_reserve_close(&db->reserve);
    if (engine->lock_fd >= 0) {
        close(engine->lock_fd);
    }
    ph_evidence_free(&db->evidence);
    pthread_mutex_destroy(&engine->damage.lock);
    free(engine->damage.path);
    free(engine->path);
    free(engine);
}

static const struct ph_db_engine functions = {
    .traits = {.name = "sqlite",
               .is_all_or_nothing = true,
               .is_in_order = true,
               .is_in_name_order = true,
               .is_local = true,
               .has_conditions = true},
    .query = ph_sqlite_query,
    .begin_reads = ph_sqlite_begin_reads,
    .end_reads = ph_sqlite_end_reads,
    .next = ph_sqlite_next,
    .end = ph_sqlite_end,
    .cell_i64 = ph_sqlite_cell_i64,
    .cell_bytes = ph_sqlite_cell_bytes,
    .cell_uuid = ph_sqlite_cell_uuid,
    .submit = ph_sqlite_submit,
    .set_companion = ph_sqlite_set_companion,
    .waiting = ph_sqlite_waiting,
    .wipe = ph_sqlite_wipe,
    .skip_numbers = ph_sqlite_skip_numbers,
    .last_activity = ph_sqlite_last_activity,
    .check_source = ph_sqlite_check_source,
    .key_row_get = ph_sqlite_key_row_get,
    .key_row_replace = ph_sqlite_key_row_replace,
    .close = close_engine,
};

static int start(struct ph_sqlite *engine, const struct ph_sqlite_options *options, struct ph_error *err)
{
    char *path = path_in(options->directory, "reserve");
    int result = ph_reserve_open(path, options->reserve_bytes, options->log, &engine->db.reserve, err);
    free(path);
    if (result != PH_OK) {
        return result;
    }
    unsigned page_bytes = 0;
    struct ph_loan loan = {.reserve = engine->db.reserve, .limit = PH_LOAN_ALL};
    if (!ph_loan_take(&loan, OPENING_BYTES)) {
        (void)ph_loan_retry(&loan, PH_EFULL);
    }
    do {
        result = open_writer(engine, options, &page_bytes, err);
    } while (ph_loan_retry(&loan, result));
    result = result == PH_OK ? ph_sqlite_skip_if_replaced(&engine->db, options->directory, err) : result;
    ph_loan_end(&loan);
    result = result == PH_OK ? ph_sqlite_note_open_files(engine, err) : result;
    engine->writer.connection.keeps_wal |= result == PH_OK && options->keeps_wal;
    if (result == PH_OK) {
        result = sync_directory(options->directory, err);
    }
    if (result == PH_OK) {
        uint64_t threshold =
            options->checkpoint_bytes == 0 ? PH_SQLITE_CHECKPOINT_BYTES : options->checkpoint_bytes;
        result = ph_sqlite_checkpointer_start(&engine->checkpointer, engine->path,
                                              ph_reserve_fit(engine->db.reserve, threshold), page_bytes,
                                              options->clock, options->log, err);
    }
    if (result == PH_OK) {
        ph_guard_vfs_watch(engine->checkpointer.connection.handle, engine->watch);
        engine->writer.connection.db = &engine->db;
        result = ph_sqlite_writer_start(&engine->writer, err);
    }
    return result;
}

/* Counting every allocation would take a lock of the whole process for each. */
static void configure_library(void)
{
    (void)sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    (void)ph_page_cache_install();
}

/* SQLite accepts these settings only before the first connection. */
static void configure_library_once(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, configure_library);
}

int ph_sqlite_peek(struct ph_sqlite_connection *connection, const char *directory, struct ph_error *err)
{
    struct stat wal;
    configure_library_once();
    PH_LOCAL_HEAP char *path = path_in(directory, "posthouse.db");
    PH_TRY(ph_sqlite_connect(connection, path, PH_SQLITE_READER, err));
    const int has_frames = stat(ph_sqlite_wal_path(connection), &wal) == 0 && wal.st_size > 0;
    (void)sqlite3_db_config(connection->handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, has_frames, NULL);
    return PH_OK;
}

int ph_sqlite_check_format(const char *directory, struct ph_error *err)
{
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection connection = {0};
    PH_TRY(ph_sqlite_peek(&connection, directory, err));
    PH_TRY(ph_sqlite_schema_check(&connection, false, err));
    return ph_sqlite_schema_check_objects(&connection, err);
}

int ph_sqlite_separator(const char *directory, bool *out_is_slash, struct ph_error *err)
{
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection connection = {0};
    PH_TRY(ph_sqlite_peek(&connection, directory, err));
    return ph_sqlite_schema_separator(&connection, out_is_slash, err);
}

int ph_sqlite_key_row(const char *directory, struct ph_db_key_row *out_row, struct ph_error *err)
{
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection connection = {0};
    PH_TRY(ph_sqlite_peek(&connection, directory, err));
    PH_TRY(ph_sqlite_schema_check(&connection, false, err));
    return ph_sqlite_schema_key_row(&connection, out_row, err);
}

int ph_sqlite_open(const struct ph_sqlite_options *options, struct ph_db **out_db, struct ph_error *err)
{
    configure_library_once();
    int lock_fd = -1;
    int result = make_directory(options->directory, err);
    if (result == PH_OK) {
        result = ph_sqlite_lock(options->directory, &lock_fd, err);
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_sqlite *engine = ph_zalloc(sizeof *engine);
    engine->db.engine = &functions;
    engine->db.clock = options->clock;
    engine->db.evidence = ph_evidence_new(options->log, NULL);
    engine->path = path_in(options->directory, "posthouse.db");
    engine->lock_fd = lock_fd;
    engine->has_lost_commit = is_log_damaged(options->directory);
    engine->writer.db = &engine->db;
    engine->writer.checkpointer = &engine->checkpointer;
    engine->writer.log = options->log;
    bool is_small = options->batch_max != 0 && options->batch_max < PH_SQLITE_BATCH_MAX;
    engine->writer.batch_max = is_small ? options->batch_max : PH_SQLITE_BATCH_MAX;
    engine->damage.path = path_in(options->directory, PH_DAMAGE_FILE);
    pthread_mutex_init(&engine->damage.lock, NULL);
    ph_sqlite_damage_load(engine);
    ph_sqlite_readers_init(&engine->readers, &engine->db, engine->path);
    result = start(engine, options, err);
    if (result != PH_OK) {
        close_engine(&engine->db);
        return result;
    }
    *out_db = &engine->db;
    return PH_OK;
}
