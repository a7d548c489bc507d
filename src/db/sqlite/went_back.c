/* SPDX-License-Identifier: Apache-2.0 */
/* Skips the numbers of a SQLite store that went back (db/restored.h), in one transaction. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/local.h"
#include "db/restored.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/open_files.h"

/* The row of taskprogress with the MODSEQ that this store wrote to PH_ISSUED_FILE. */
#define ISSUED_ROW "issued"

/* For mailboxes that were created faster than one a second, or by a clock that was ahead. */
enum { UID_VALIDITY_LEAD = 3600 };
/* An imported mailbox can have far higher numbers. Beyond this many allowances above the floor, it does not raise the others. */
enum { ORDINARY_ALLOWANCES = 16 };

struct skipping {
    struct ph_sqlite_connection *store;
    const char *directory;
    uint64_t age_s;
    struct ph_issued floor;
    struct ph_arena *arena;
    struct ph_error *err;
};

/* Reads the first column of the first row of SQL, or 0. */
static int read_number(struct ph_sqlite_connection *store, const char *sql, uint64_t *out_number,
                       struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    errno = 0;
    int rc = sqlite3_prepare_v2(store->handle, sql, -1, &stmt, NULL);
    rc = rc == SQLITE_OK ? sqlite3_step(stmt) : rc;
    *out_number = rc == SQLITE_ROW ? (uint64_t)sqlite3_column_int64(stmt, 0) : 0;
    const int result = rc == SQLITE_ROW || rc == SQLITE_DONE ? PH_OK : ph_sqlite_fail(store, err, sql);
    sqlite3_finalize(stmt);
    return result;
}

/* ---- The stores that restores have replaced ---- */

static const struct {
    const char *read;
    const char *raise;
    uint64_t max;
} counters[] = {
    {"SELECT mailboxId, nextUid FROM messageCounter",
     "UPDATE messageCounter SET nextUid = max(nextUid, ?2) WHERE mailboxId = ?1", UINT32_MAX},
    {"SELECT mailboxId, nextModseq FROM modseq",
     "UPDATE modseq SET nextModseq = max(nextModseq, ?2) WHERE mailboxId = ?1", UINT64_C(1) << 41},
    {"SELECT name, updated FROM taskprogress WHERE name = 'uidvalidity'",
     "UPDATE taskprogress SET updated = max(updated, ?2) WHERE name = ?1",
     UINT64_C(1000) * UINT32_MAX /* stored as a time in milliseconds */},
};
enum { UIDS, MODSEQS, UID_VALIDITY, COUNTER_COUNT };

/* Returns where to continue after a replaced store's NUMBER, or 0 if that must be damaged. */
static uint64_t continue_after(size_t counter, uint64_t number)
{
    const struct ph_issued none = {0};
    if (number > counters[counter].max) {
        return 0;
    }
    return counter == UIDS      ? ph_restored_next_uid(number, 0, none)
           : counter == MODSEQS ? ph_restored_next_modseq(number, 0, none)
                                : number;
}

/* OLD may be damaged, since it was replaced. Whatever can be read of it counts. */
static int pass_counter(struct skipping *s, sqlite3 *old, size_t counter)
{
    sqlite3_stmt *from = NULL;
    sqlite3_stmt *to = NULL;
    int result = PH_OK;
    if (sqlite3_prepare_v2(old, counters[counter].read, -1, &from, NULL) == SQLITE_OK &&
        sqlite3_prepare_v2(s->store->handle, counters[counter].raise, -1, &to, NULL) == SQLITE_OK) {
        while (result == PH_OK && sqlite3_step(from) == SQLITE_ROW) {
            const uint64_t next = continue_after(counter, (uint64_t)sqlite3_column_int64(from, 1));
            errno = 0;
            if (sqlite3_bind_value(to, 1, sqlite3_column_value(from, 0)) != SQLITE_OK ||
                sqlite3_bind_int64(to, 2, (int64_t)next) != SQLITE_OK || sqlite3_step(to) != SQLITE_DONE) {
                result = ph_sqlite_fail(s->store, s->err, counters[counter].raise);
            }
            (void)sqlite3_reset(to);
        }
    }
    sqlite3_finalize(from);
    sqlite3_finalize(to);
    return result;
}

static int pass_store(struct skipping *s, const char *directory)
{
    /* Even a reader creates these files. The replaced store is left as it was. */
    const char *side_files[] = {ph_arena_printf(s->arena, "%s/posthouse.db-wal", directory),
                                ph_arena_printf(s->arena, "%s/posthouse.db-shm", directory)};
    const bool existed[] = {access(side_files[0], F_OK) == 0, access(side_files[1], F_OK) == 0};
    sqlite3 *old = NULL;
    int result = PH_OK;
    if (sqlite3_open_v2(ph_arena_printf(s->arena, "%s/posthouse.db", directory), &old,
                        SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, NULL) == SQLITE_OK) {
        for (size_t counter = 0; result == PH_OK && counter < COUNTER_COUNT; counter++) {
            result = pass_counter(s, old, counter);
        }
    }
    (void)sqlite3_close(old);
    for (size_t i = 0; i < sizeof existed / sizeof existed[0]; i++) {
        if (!existed[i]) {
            (void)unlink(side_files[i]);
        }
    }
    return result;
}

static int read_floor(struct skipping *s, const char *directory)
{
    ph_issued_read(directory, &s->floor);
    return PH_OK;
}

static int is_replaced_store(const struct dirent *entry)
{
    return ph_bytes_starts(ph_bytes_str(entry->d_name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

static int each_replaced_store(struct skipping *s, int (*each)(struct skipping *s, const char *directory))
{
    struct dirent **entries = NULL;
    const int count = scandir(s->directory, &entries, is_replaced_store, NULL);
    int result = PH_OK;
    for (int i = 0; i < count; i++) {
        result = result == PH_OK
                     ? each(s, ph_arena_printf(s->arena, "%s/%s", s->directory, entries[i]->d_name))
                     : result;
        free(entries[i]);
    }
    free((void *)entries);
    return result;
}

/* ---- The steps ---- */

static void sql_next_uid(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct skipping *s = sqlite3_user_data(context);
    (void)count;
    sqlite3_result_int64(
        context, (int64_t)ph_restored_next_uid((uint64_t)sqlite3_value_int64(values[0]), s->age_s, s->floor));
}

static void sql_next_modseq(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct skipping *s = sqlite3_user_data(context);
    (void)count;
    sqlite3_result_int64(context, (int64_t)ph_restored_next_modseq((uint64_t)sqlite3_value_int64(values[0]),
                                                                   s->age_s, s->floor));
}

static int raise_counters(struct skipping *s)
{
    /* A mailbox that never had a message has no counters. */
    static const char sql[] =
        "INSERT INTO messageCounter (mailboxId, nextUid) SELECT id, 0 FROM mailbox WHERE true ON CONFLICT DO NOTHING; "
        "INSERT INTO modseq (mailboxId, nextModseq) SELECT id, 0 FROM mailbox WHERE true ON CONFLICT DO NOTHING; "
        "UPDATE messageCounter SET nextUid = next_uid(nextUid); "
        "UPDATE modseq SET nextModseq = next_modseq(nextModseq)";
    sqlite3 *handle = s->store->handle;
    errno = 0;
    return sqlite3_create_function(handle, "next_uid", 1, SQLITE_UTF8, s, sql_next_uid, NULL, NULL) ==
                       SQLITE_OK &&
                   sqlite3_create_function(handle, "next_modseq", 1, SQLITE_UTF8, s, sql_next_modseq, NULL,
                                           NULL) == SQLITE_OK
               ? ph_sqlite_exec(s->store, sql, s->err)
               : ph_sqlite_fail(s->store, s->err, "skipping numbers");
}

static int renew_progress(struct skipping *s)
{
    const char *sql = ph_arena_printf(
        s->arena,
        "DELETE FROM taskprogress WHERE name IN ('" PH_RESTORED_BACKUP_FAILURE "', '" PH_RESTORED_SITE_MARK
        "'); "
        "INSERT OR REPLACE INTO taskprogress (name, position) VALUES ('" PH_RESTORED_MARKER
        "', randomblob(16)); "
        "INSERT OR REPLACE INTO taskprogress (name) VALUES ('" PH_RESTORED_NEW_EPOCH "'); "
        "INSERT INTO taskprogress (name, updated) VALUES ('uidvalidity', %llu * 1000) "
        "ON CONFLICT (name) DO UPDATE SET updated = max(updated + %d * 1000, excluded.updated)",
        (unsigned long long)ph_real_seconds(&ph_clock_system) + UID_VALIDITY_LEAD, UID_VALIDITY_LEAD);
    return ph_sqlite_exec(s->store, sql, s->err);
}

static int read_highest(struct skipping *s, const char *table, const char *column, uint64_t limit,
                        uint64_t *highest)
{
    return read_number(
        s->store,
        ph_arena_printf(s->arena, "SELECT max(%llu, coalesce(max(%s), 0)) FROM %s WHERE %s <= %llu",
                        (unsigned long long)*highest, column, table, column, (unsigned long long)limit),
        highest, s->err);
}

/* The file is written before the commit, so it never lags. */
static int record_issued(struct skipping *s)
{
    struct ph_issued issued = {ph_restored_next_uid(0, 0, s->floor), ph_restored_next_modseq(0, 0, s->floor)};
    const uint64_t uid_limit = issued.uid + (ORDINARY_ALLOWANCES * ph_restored_uids(0));
    PH_TRY(read_highest(s, "messageCounter", "nextUid",
                        uid_limit < PH_RESTORED_UID_LAST ? uid_limit : PH_RESTORED_UID_LAST, &issued.uid));
    PH_TRY(read_highest(s, "modseq", "nextModseq",
                        issued.modseq + (ORDINARY_ALLOWANCES * ph_restored_modseqs(0)), &issued.modseq));
    PH_TRY(ph_issued_raise(s->directory, issued, s->err));
    const char *sql = ph_arena_printf(
        s->arena, "INSERT OR REPLACE INTO taskprogress (name, updated) VALUES ('" ISSUED_ROW "', %llu)",
        (unsigned long long)issued.modseq);
    return ph_sqlite_exec(s->store, sql, s->err);
}

/* After a failure, closing the connection rolls the transaction back. */
static int skip_numbers(struct ph_sqlite_connection *store, const char *directory, uint64_t age_s,
                        struct ph_error *err)
{
    /* The new rows are those of ph_store_expunged_add_start. JMAP would take an empty log for a complete one. */
    static const char new_expunge_log[] =
        "DELETE FROM expunged; "
        "INSERT INTO expunged (mailboxId, modseq, uids) SELECT mailboxId, nextModseq, '0' FROM modseq";
    PH_LOCAL_ARENA(arena);
    struct skipping s = {.store = store,
                         .directory = directory,
                         .age_s = age_s,
                         .floor = ph_restored_floor((uint64_t)ph_real_seconds(&ph_clock_system)),
                         .arena = &arena,
                         .err = err};
    ph_issued_read(directory, &s.floor);
    PH_TRY(each_replaced_store(&s, read_floor));
    PH_TRY(ph_sqlite_exec(store, "PRAGMA synchronous = FULL; BEGIN IMMEDIATE", err));
    PH_TRY(raise_counters(&s));
    PH_TRY(renew_progress(&s));
    PH_TRY(each_replaced_store(&s, pass_store));
    PH_TRY(ph_sqlite_exec(store, new_expunge_log, err));
    PH_TRY(record_issued(&s));
    return ph_sqlite_exec(store, "COMMIT", err);
}

/* ---- The three ways in which a store goes back ---- */

int ph_sqlite_skip_numbers(struct ph_db *db, uint64_t age_s, struct ph_error *err)
{
    const struct ph_sqlite *engine = (struct ph_sqlite *)db;
    const char *path = engine->path;
    /* The second connection would create or change whatever has the path now. */
    if (engine->watch != NULL && ph_sqlite_check_open_files(db, err) != PH_OK) {
        return err->code = PH_EUNAVAILABLE;
    }
    char *directory = ph_bytes_dup(ph_bytes_of(path, (size_t)(strrchr(path, '/') - path)));
    struct ph_sqlite_connection store;
    int result = ph_sqlite_connect(&store, path, PH_SQLITE_WRITER, err);
    if (result == PH_OK) {
        result = skip_numbers(&store, directory, age_s, err);
        if (result == PH_OK && engine->has_lost_commit) {
            /* The rest of the dropped frames would be taken for a further loss after the next crash. */
            result = ph_sqlite_exec(&store, "PRAGMA wal_checkpoint(TRUNCATE)", err);
        }
        ph_sqlite_disconnect(&store);
    }
    free(directory);
    return result;
}

int ph_sqlite_skip_if_replaced(struct ph_db *db, const char *directory, struct ph_error *err)
{
    struct ph_issued issued = {0};
    uint64_t is_older = 0;
    uint64_t has_mailboxes = 0;
    char sql[192];
    ph_issued_read(directory, &issued);
    if (issued.modseq == 0) {
        return PH_OK;
    }
    (void)snprintf(sql, sizeof sql,
                   "SELECT NOT EXISTS (SELECT 1 FROM taskprogress WHERE name = '" ISSUED_ROW
                   "' AND updated >= %llu)",
                   (unsigned long long)issued.modseq);
    struct ph_sqlite_connection *store = &((struct ph_sqlite *)db)->writer.connection;
    const int result = read_number(store, sql, &is_older, err);
    PH_TRY(is_older != 0 ? read_number(store, "SELECT 1 FROM mailbox LIMIT 1", &has_mailboxes, err) : result);
    if (is_older == 0) {
        return PH_OK;
    }
    /* A new store, such as a mirror that starts again, has issued nothing. */
    (void)snprintf(sql, sizeof sql,
                   "INSERT OR REPLACE INTO taskprogress (name, updated) VALUES ('" ISSUED_ROW "', %llu)",
                   (unsigned long long)issued.modseq);
    return has_mailboxes != 0 ? ph_sqlite_skip_numbers(db, 0, err) : ph_sqlite_exec(store, sql, err);
}

int ph_sqlite_restored(const char *path, const char *directory, uint64_t age_s, struct ph_error *err)
{
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection store = {0};
    errno = 0;
    if (sqlite3_open_v2(path, &store.handle,
                        SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE,
                        NULL) != SQLITE_OK) {
        return ph_sqlite_fail(&store, err, path);
    }
    PH_TRY(ph_sqlite_exec(&store, "BEGIN IMMEDIATE", err));
    PH_TRY(ph_sqlite_change_journal_drop(&store, err));
    PH_TRY(ph_sqlite_exec(&store, "COMMIT", err));
    PH_TRY(skip_numbers(&store, directory, age_s, err));
    /* Into the file itself, which is moved alone. */
    return ph_sqlite_exec(&store, "PRAGMA wal_checkpoint(TRUNCATE)", err);
}

/* ---- A restored store that continues the replaced one ---- */

/* These rows describe the segment files, which come from the backup. */
#define ROWS_OF_FILES "('erasure', 'content scrub')"

static int attach(struct ph_sqlite_connection *store, const char *directory, struct ph_error *err)
{
    char *sql = sqlite3_mprintf("ATTACH '%q/posthouse.db' AS old; BEGIN", directory);
    const int result = ph_sqlite_exec(store, sql, err);
    sqlite3_free(sql);
    return result;
}

int ph_sqlite_take_bookkeeping(struct ph_db *db, const char *replaced, bool is_same_store,
                               struct ph_error *err)
{
    static const char counts[] =
        "DELETE FROM main.outboundSentCount; INSERT INTO main.outboundSentCount SELECT * FROM old.outboundSentCount; "
        "INSERT OR REPLACE INTO main.outboundStsPolicy SELECT * FROM old.outboundStsPolicy";
    static const char tasks[] =
        "DELETE FROM main.tasks; INSERT INTO main.tasks SELECT * FROM old.tasks; "
        "DELETE FROM main.taskprogress WHERE name NOT IN " ROWS_OF_FILES "; "
        "INSERT INTO main.taskprogress SELECT * FROM old.taskprogress WHERE name NOT IN " ROWS_OF_FILES;
    PH_LOCAL(ph_sqlite_disconnect) struct ph_sqlite_connection store = {0};
    PH_TRY(ph_sqlite_connect(&store, ((struct ph_sqlite *)db)->path, PH_SQLITE_WRITER, err));
    PH_TRY(attach(&store, replaced, err));
    PH_TRY(ph_sqlite_exec(&store, counts, err));
    PH_TRY(is_same_store ? ph_sqlite_exec(&store, tasks, err) : PH_OK);
    return ph_sqlite_exec(&store, "COMMIT", err);
}
