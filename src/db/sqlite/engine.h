/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of the embedded engine, for its own files.
 */
#ifndef PH_DB_SQLITE_ENGINE_H
#define PH_DB_SQLITE_ENGINE_H

#include <pthread.h>
#include <sqlite3.h>
#include <sys/stat.h>

#include "base/periodic.h"
#include "db/db-private.h"
#include "db/reserve.h"
#include "db/sqlite/sqlite.h"
#include "db/statement_ids.h"

/* ---- connection.c: a connection with its prepared statements ---- */

enum { PH_SQLITE_PARAMS_MAX = 24, PH_SQLITE_BUSY_MS = 5000 };

/* The usual length to which the WAL file is truncated after a reset. */
#define PH_SQLITE_LIMIT_LOG "PRAGMA journal_size_limit = 134217728"

/* What begins and ends a transaction. */
enum ph_sqlite_kept { PH_SQLITE_BEGIN, PH_SQLITE_BEGIN_READS, PH_SQLITE_COMMIT, PH_SQLITE_KEPT_COUNT };

struct ph_sqlite;

struct ph_sqlite_connection {
    sqlite3 *handle;
    bool keeps_wal;         /* closing leaves a write-ahead log; set if one existed when it connected */
    struct ph_db *db;       /* which records the damage that this connection meets; may be NULL */
    const char *store_path; /* without DB: the store's database, which a read error names; may be NULL */
    sqlite3_stmt *stmts[PH_STMT_COUNT + 1]; /* prepared when first used */
    sqlite3_stmt *kept[PH_SQLITE_KEPT_COUNT];
    uint8_t uuids[PH_SQLITE_PARAMS_MAX][PH_UUID_BYTES]; /* of the statement that is bound */
};

enum ph_sqlite_role { PH_SQLITE_READER, PH_SQLITE_WRITER, PH_SQLITE_CHECKPOINTER };

int ph_sqlite_connect(struct ph_sqlite_connection *connection, const char *path, enum ph_sqlite_role role,
                      struct ph_error *err) PH_MUST_USE;
void ph_sqlite_disconnect(struct ph_sqlite_connection *connection);
/* Returns the path of the write-ahead log, which lives as long as CONNECTION. */
const char *ph_sqlite_wal_path(const struct ph_sqlite_connection *connection);

/* Makes *OUT_STMT ready to step. COPY_TEXT: text and blobs may go away before it is stepped. */
int ph_sqlite_bind(struct ph_sqlite_connection *connection, ph_stmt_id stmt, const struct ph_value *params,
                   unsigned param_count, bool copy_text, sqlite3_stmt **out_stmt,
                   struct ph_error *err) PH_MUST_USE;

/* Runs SQL that gives no rows. */
int ph_sqlite_exec(struct ph_sqlite_connection *connection, const char *sql,
                   struct ph_error *err) PH_MUST_USE;
/* The database grows to so many pages at most, or stays as it is where it has more. */
int ph_sqlite_limit_pages(struct ph_sqlite_connection *connection, uint64_t pages,
                          struct ph_error *err) PH_MUST_USE;

/* SQLite's result; the text is parsed once. */
int ph_sqlite_run_kept(struct ph_sqlite_connection *connection, enum ph_sqlite_kept kept) PH_MUST_USE;

/* The class of what went wrong last on this connection, and its text: WHAT, SQLite's words. */
int ph_sqlite_fail(struct ph_sqlite_connection *connection, struct ph_error *err, const char *what);

/* ---- schema.c ---- */

/* Reads the first column of the one row of SQL. */
int ph_sqlite_read_number(struct ph_sqlite_connection *connection, const char *sql, int64_t *out_value,
                          struct ph_error *err) PH_MUST_USE;
int ph_sqlite_setting_put(struct ph_sqlite_connection *connection, const char *name, const char *value,
                          struct ph_error *err) PH_MUST_USE;
/* A missing row or table leaves OUT_TEXT empty. A long value is cut. */
int ph_sqlite_setting_get(struct ph_sqlite_connection *connection, const char *name, char *out_text,
                          size_t size, struct ph_error *err) PH_MUST_USE;

/* Makes the tables of a new store, or checks the format of an existing one. */
int ph_sqlite_schema(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                     struct ph_error *err) PH_MUST_USE;
int ph_sqlite_schema_create(struct ph_sqlite_connection *connection, const struct ph_sqlite_options *options,
                            struct ph_error *err) PH_MUST_USE;
/* Reads the format, which is 0 for a file without tables. PH_EINVALID: the file is not ours, or its format is above ours. */
int ph_sqlite_schema_format(struct ph_sqlite_connection *connection, int64_t *out_format,
                            struct ph_error *err) PH_MUST_USE;
/* PH_ENOTFOUND: the file has no tables yet. PH_EINVALID: it has another format, or its upgrade is unfinished. */
int ph_sqlite_schema_check(struct ph_sqlite_connection *connection, bool is_upgrading,
                           struct ph_error *err) PH_MUST_USE;
/* PH_ECORRUPT: a table, index or trigger is missing. */
int ph_sqlite_schema_check_objects(struct ph_sqlite_connection *connection, struct ph_error *err) PH_MUST_USE;
int ph_sqlite_schema_key_row(struct ph_sqlite_connection *connection, struct ph_db_key_row *out_row,
                             struct ph_error *err) PH_MUST_USE;
/* Reads whether the store was created with the separator '/'. */
int ph_sqlite_schema_separator(struct ph_sqlite_connection *connection, bool *out_is_slash,
                               struct ph_error *err) PH_MUST_USE;

/* ---- reader.c: the connections that read ---- */

enum { PH_SQLITE_IDLE_READERS_MAX = 32 };

struct ph_sqlite_rows;

struct ph_sqlite_readers {
    struct ph_db *db;
    const char *path;
    pthread_mutex_t lock;
    struct ph_sqlite_rows *idle; /* each with its connection; last used first */
    unsigned idle_count;
};

void ph_sqlite_readers_init(struct ph_sqlite_readers *readers, struct ph_db *db, const char *path);
/* Every read has ended. */
void ph_sqlite_readers_fini(struct ph_sqlite_readers *readers);

/* Lends a connection, for queries that are not named statements. */
int ph_sqlite_reader_take(struct ph_db *db, struct ph_sqlite_connection **out_connection,
                          struct ph_error *err) PH_MUST_USE;
void ph_sqlite_reader_give_back(struct ph_sqlite_connection *connection);

int ph_sqlite_query(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                    struct ph_rows **out_rows, struct ph_error *err) PH_MUST_USE;
bool ph_sqlite_begin_reads(struct ph_db *db);
void ph_sqlite_end_reads(void);
int ph_sqlite_next(struct ph_rows *rows, struct ph_error *err) PH_MUST_USE;
void ph_sqlite_end(struct ph_rows *rows);
bool ph_sqlite_cell_i64(const struct ph_rows *rows, unsigned column, int64_t *out_value);
bool ph_sqlite_cell_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value);
bool ph_sqlite_cell_uuid(const struct ph_rows *rows, unsigned column, struct ph_uuid *out_value);

/* ---- checkpoint.c: moving the log into the file ---- */

enum { PH_SQLITE_CHECKPOINT_BYTES = 64 << 20 }; /* by default: a page that is written often is copied once */

struct ph_sqlite_checkpointer {
    struct ph_sqlite_connection connection;
    const struct ph_log *log;
    const struct ph_clock *clock;
    uint64_t frame_bytes;
    uint64_t threshold_bytes;
    struct ph_periodic *job;
    atomic_bool is_wanted; /* otherwise a run moves the log only if nobody has written since the last one */
    atomic_uint quiet_frames; /* the length of the log at that time */
    atomic_bool has_moved;    /* the log is in the file, all but what was written meanwhile */
    atomic_uint frames;       /* in the log, after the last transaction */
    atomic_uint moved;        /* of them, after the last round */
    unsigned long_frames;     /* the writer's: how long the log was when it last found it long */
    uint64_t asked_bytes;     /* the writer's: how long the log was when it last asked */
    bool is_log_shortened;    /* the writer's: journal_size_limit is lowered, because the disk was full */
};

int ph_sqlite_checkpointer_start(struct ph_sqlite_checkpointer *checkpointer, const char *path,
                                 uint64_t threshold_bytes, unsigned page_bytes, const struct ph_clock *clock,
                                 const struct ph_log *log, struct ph_error *err) PH_MUST_USE;
void ph_sqlite_checkpointer_stop(struct ph_sqlite_checkpointer *checkpointer);
/* On the writer thread, between transactions; FRAMES is the length of the log. May start the log anew. */
void ph_sqlite_checkpointer_look(struct ph_sqlite_checkpointer *checkpointer,
                                 struct ph_sqlite_connection *writer, unsigned frames);
/* On the writer thread, between transactions, when the disk is full: copies the whole WAL, with space from LOAN. Returns
 * whether it did. The next commit then reuses the start of the WAL file and frees the rest. */
bool ph_sqlite_checkpoint_for_space(struct ph_sqlite_checkpointer *checkpointer,
                                    struct ph_sqlite_connection *writer, struct ph_loan *loan);

/* ---- writer.c: the one thread that writes ---- */

enum { PH_SQLITE_BATCH_MAX = 512 };

struct ph_sqlite_writer {
    struct ph_db *db;
    struct ph_sqlite_connection connection;
    struct ph_sqlite_checkpointer *checkpointer;
    const struct ph_log *log;
    uint64_t pages_max; /* of the database; 0: no limit but the disk */
    struct ph_thread thread;

    pthread_mutex_t lock;
    struct ph_cond has_work;
    struct ph_plan *first;
    struct ph_plan **last;
    unsigned waiting;  /* plans in the list */
    unsigned expected; /* as many come soon, if those come back that were there lately */
    bool is_stopping;
    struct ph_db_companion companion; /* ctx and functions NULL: none */

    /* The thread's own. */
    unsigned log_frames;
    int64_t journal_asked_s; /* when a copy last renewed the change journal; 0: there is none */
    bool is_index_full;      /* the last commit failed because the WAL index could not grow */
    uint64_t run_us;         /* what the last transaction's statements took */
    uint64_t sync_us;        /* and its commit, with all syncs */
    struct ph_arena companion_arena;
    struct ph_arena encrypted_arena; /* the encrypted values of the statement that runs */
    unsigned batch_max;
    unsigned batch_count;
    struct ph_plan *batch[PH_SQLITE_BATCH_MAX];
    int results[PH_SQLITE_BATCH_MAX];
};

/* WRITER's connection stands already. */
int ph_sqlite_writer_start(struct ph_sqlite_writer *writer, struct ph_error *err) PH_MUST_USE;
/* Applies what waits first. */
void ph_sqlite_writer_stop(struct ph_sqlite_writer *writer);
void ph_sqlite_submit(struct ph_db *db, struct ph_plan *plan);
unsigned ph_sqlite_waiting(struct ph_db *db);
void ph_sqlite_set_companion(struct ph_db *db, const struct ph_db_companion *companion);
/* Runs one statement of PLAN on the writer's thread. *OUT_ROWS is how many rows it changed or, for a query, 1 if it found any.
 * With IS_REQUIRED a violated constraint is no error. */
int ph_sqlite_writer_run(struct ph_sqlite_writer *writer, struct ph_plan *plan, ph_stmt_id stmt,
                         const struct ph_value *params, unsigned param_count, bool is_required,
                         int64_t *out_rows) PH_MUST_USE;

/* ---- listing_writes.c: the entries of a plan that take more than one statement ---- */

/* Writes the summary for an entry that inserts into messageIdTable, before that entry runs. */
int ph_sqlite_add_summary(struct ph_sqlite_writer *writer, struct ph_plan *plan,
                          const struct ph_plan_entry *entry) PH_MUST_USE;
/* Runs an entry of PH_STMT_MESSAGE_ID_SET_FLAGS_RANGE. */
int ph_sqlite_set_flags_range(struct ph_sqlite_writer *writer, struct ph_plan *plan,
                              const struct ph_plan_entry *entry, bool *out_is_applied) PH_MUST_USE;

/* ---- change_journal.c ---- */

/* Before the writer's thread starts. */
int ph_sqlite_change_journal_open(struct ph_sqlite_writer *writer, struct ph_error *err) PH_MUST_USE;
/* On the writer's thread, between transactions: drops a journal that no copy uses. */
void ph_sqlite_change_journal_expire(struct ph_sqlite_writer *writer);
/* Drops the journal, if there is one, in the caller's transaction. */
int ph_sqlite_change_journal_drop(struct ph_sqlite_connection *connection, struct ph_error *err) PH_MUST_USE;

/* ---- key_row.c ---- */

int ph_sqlite_key_row_get(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err) PH_MUST_USE;
int ph_sqlite_key_row_replace(struct ph_db *db, const char *before, const char *after, bool *out_is_applied,
                              struct ph_error *err) PH_MUST_USE;

/* ---- went_back.c ---- */

/* Skips numbers if the database is older than PH_ISSUED_FILE in DIRECTORY. Call it before the writer starts. */
int ph_sqlite_skip_if_replaced(struct ph_db *db, const char *directory, struct ph_error *err) PH_MUST_USE;
int ph_sqlite_skip_numbers(struct ph_db *db, uint64_t age_s, struct ph_error *err) PH_MUST_USE;

/* ---- erase.c ---- */

int ph_sqlite_wipe(struct ph_db *db, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
                   struct ph_error *err) PH_MUST_USE;

/* ---- damage.c ---- */

struct ph_sqlite_damage {
    char *path;
    pthread_mutex_t lock;
    atomic_uint count; /* of findings */
};

/* Restores the doubt that an earlier process has recorded. */
void ph_sqlite_damage_load(struct ph_sqlite *engine);

/* ---- open.c ---- */

struct ph_sqlite {
    struct ph_db db;
    char *path;
    const char *wal_path;
    struct stat opened; /* the two files at those paths */
    struct stat opened_wal;
    struct ph_overwrite_watch *watch; /* of their content */
    atomic_bool checks_paths;         /* before each commit */
    int lock_fd;
    bool is_encrypted;
    bool is_refused;
    bool has_lost_commit; /* by the write-ahead log, as it was before the open */
    struct ph_sqlite_damage damage;
    struct ph_sqlite_readers readers;
    struct ph_sqlite_writer writer;
    struct ph_sqlite_checkpointer checkpointer;
};

/* Takes the lock of the store in DIRECTORY, until *OUT_FD is closed. PH_EBUSY: ERR names the process that has it. */
int ph_sqlite_lock(const char *directory, int *out_fd, struct ph_error *err) PH_MUST_USE;
/* Connects a reader to the existing store in DIRECTORY. Disconnecting it leaves the database and its write-ahead log as they were. */
int ph_sqlite_peek(struct ph_sqlite_connection *connection, const char *directory,
                   struct ph_error *err) PH_MUST_USE;

/* open_files.c. Notes which files the writer has opened, and creates the watch. */
int ph_sqlite_note_open_files(struct ph_sqlite *engine, struct ph_error *err) PH_MUST_USE;
/* Returns PH_ECONFLICT if the files are watched, and the next start would not find a commit. */
int ph_sqlite_check_commit(struct ph_db *db, struct ph_error *err) PH_MUST_USE;
int ph_sqlite_check_source(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* last_activity.c */
int ph_sqlite_last_activity(struct ph_db *db, int64_t until_ms, int64_t *out_ms, struct ph_error *err);

#endif
