/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one thread that writes.
 *
 * It takes every plan that waits, runs them in one transaction, takes those that came meanwhile, and commits when
 * none is left or the batch is full: one sync for all. While the sync runs the next batch gathers. Completions follow the
 * commit, in order.
 *
 * Peers that wait for their reply before they send more would fall into two groups: one commits while the other
 * gathers, at twice the syncs. So where syncs cost more time than statements, a batch waits for as many plans as the last one
 * had and came meanwhile, but no longer than the last sync took. Who writes alone never waits.
 *
 * A requirement that is not met undoes its plan alone. That takes a savepoint, and each savepoint copies every page
 * that the plan changes; so a batch runs without, and runs again with them in the rare case that it needs one.
 *
 * Any other failure undoes the transaction; the batch is then cut in halves, down to the single plan that fails, so
 * that the others do not suffer from it and a full disk still takes what fits.
 *
 * On a full disk the writer first checkpoints, so that the WAL file is reused. A plan that still fails is repeated with
 * space from the reserve (db/reserve.h), as far as its kind allows.
 *
 * What a failed COMMIT leaves: after a failed write the log has no whole commit record, so nothing was changed.
 * After a failed sync the record may or may not be on disk, which only a restart after a crash would show: unknown
 * outcome. The same if the companion's sync fails behind a good commit.
 */
#include <assert.h>
#include <errno.h>

#include "base/local.h"
#include "base/problems.h"
#include "base/thread.h"
#include "db/encrypted_values.h"
#include "db/evidence.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/open_files.h"
#include "db/statement_ids.h"

enum { GATHER_MAX_US = 5000 };
enum { PAGES_TO_REMOVE = 64 }; /* beyond a full database */

/* ---- One plan ---- */

/* Binds the encrypted parameters again. One without a name is not in the SQL, and only Cassandra uses it. */
static int bind_encrypted(struct ph_sqlite_writer *writer, ph_stmt_id id, const struct ph_value *params,
                          unsigned param_count, sqlite3_stmt *stmt, struct ph_error *err)
{
    ph_arena_reset(&writer->encrypted_arena);
    for (unsigned number = 1; number <= param_count; number++) {
        struct ph_value stored;
        if (sqlite3_bind_parameter_name(stmt, (int)number) != NULL &&
            ph_encrypt_param(writer->db, id, params, number, &writer->encrypted_arena, &stored) &&
            sqlite3_bind_blob64(stmt, (int)number, stored.bytes.ptr, stored.bytes.len, SQLITE_STATIC) !=
                SQLITE_OK) {
            return ph_sqlite_fail(&writer->connection, err, ph_stmt_info(id)->name);
        }
    }
    return PH_OK;
}

int ph_sqlite_writer_run(struct ph_sqlite_writer *writer, struct ph_plan *plan, ph_stmt_id stmt,
                         const struct ph_value *params, unsigned param_count, bool is_required,
                         int64_t *out_rows)
{
    struct ph_error *err = &plan->error;
    uint64_t started_us = ph_mono_us(writer->db->clock);
    sqlite3_stmt *bound = NULL;
    *out_rows = 0;
    int result = ph_sqlite_bind(&writer->connection, stmt, params, param_count, false, &bound, err);
    if (result == PH_OK && writer->db->cipher != NULL) {
        result = bind_encrypted(writer, stmt, params, param_count, bound, err);
    }
    if (result == PH_OK) {
        errno = 0;
        int rc = sqlite3_step(bound);
        if ((rc & 0xFF) == SQLITE_CONSTRAINT && is_required) {
            result = PH_OK; /* no row is changed: the requirement says what that means */
        } else if (rc != SQLITE_DONE && rc != SQLITE_ROW) {
            result = ph_sqlite_fail(&writer->connection, err, ph_stmt_info(stmt)->name);
        }
        sqlite3_reset(bound);
        *out_rows =
            sqlite3_stmt_readonly(bound) != 0 ? rc == SQLITE_ROW : sqlite3_changes(writer->connection.handle);
    }
    ph_db_count(writer->db, stmt, &plan->span, ph_mono_us(writer->db->clock) - started_us, result != PH_OK);
    return result;
}

/* *OUT_HAS_ROW: the statement changed a row or, if it is a query, found one. */
static int run_entry(struct ph_sqlite_writer *writer, struct ph_plan *plan, const struct ph_plan_entry *entry,
                     bool *out_has_row)
{
    const char *sql = ph_stmt_info(entry->stmt)->sql;
    if (sql != NULL && sql[0] == '\0') {
        return PH_OK;
    }
    if (entry->stmt == PH_STMT_MESSAGE_ID_SET_FLAGS_RANGE) {
        return ph_sqlite_set_flags_range(writer, plan, entry, out_has_row);
    }
    if (entry->stmt == PH_STMT_MESSAGE_ID_INSERT || entry->stmt == PH_STMT_MESSAGE_ID_INSERT_KEPT) {
        PH_TRY(ph_sqlite_add_summary(writer, plan, entry));
    }
    int64_t rows = 0;
    PH_TRY(ph_sqlite_writer_run(writer, plan, entry->stmt, entry->params, entry->param_count,
                                entry->required != 0, &rows));
    *out_has_row = rows > 0;
    return PH_OK;
}

static int run_entries(struct ph_sqlite_writer *writer, struct ph_plan *plan, bool *out_is_unmet)
{
    for (unsigned stage = 0; stage < PH_STAGE_COUNT; stage++) {
        if ((plan->stages & (1U << stage)) == 0) {
            continue;
        }
        for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
            if ((unsigned)entry->stage != stage) {
                continue;
            }
            bool has_row = true;
            int result = run_entry(writer, plan, entry, &has_row);
            if (result != PH_OK) {
                return result;
            }
            if (entry->required != 0 && !has_row) {
                *out_is_unmet = true;
                return ph_fail(&plan->error, entry->required, "%s changed nothing",
                               ph_stmt_info(entry->stmt)->name);
            }
        }
    }
    return PH_OK;
}

/* Decides how much of the reserve PLAN may use. A copy may use some, because clients copy to Trash before they delete. */
static enum ph_loan_limit loan_limit_of(const struct ph_plan *plan)
{
    long added = 0;
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        switch (entry->stmt) {
        case PH_STMT_BLOB_INSERT: return ph_reserve_is_allowed(plan) ? PH_LOAN_HALF : PH_LOAN_NONE;
        case PH_STMT_ANNOTATION_PUT:
        case PH_STMT_MESSAGE_ID_INSERT:
        case PH_STMT_MESSAGE_ID_INSERT_KEPT: added++; break;
        case PH_STMT_MESSAGE_ID_DELETE:
        case PH_STMT_MESSAGE_ID_DELETE_MARKED:
        case PH_STMT_MESSAGE_ID_DELETE_OF: added--; break;
        default: break;
        }
    }
    return added > 0 ? PH_LOAN_HALF : PH_LOAN_ALL;
}

/* Checks before PLAN runs: a reused WAL lets it commit without space, and the checkpoint would pay for it later. */
static bool is_over_loan_limit(const struct ph_sqlite_writer *writer, const struct ph_plan *plan)
{
    if (ph_reserve_is_settled(writer->db->reserve)) {
        return false;
    }
    const struct ph_loan loan = {.reserve = writer->db->reserve, .limit = loan_limit_of(plan)};
    return !ph_loan_covers(&loan, 0);
}

enum mode { WITHOUT_SAVEPOINTS, WITH_SAVEPOINTS };

/* *OUT_RESULT is the plan's. Fails only if the transaction cannot go on; *OUT_IS_UNMET says that it could, with a
 * savepoint. */
static int run_plan(struct ph_sqlite_writer *writer, struct ph_plan *plan, enum mode mode, int *out_result,
                    bool *out_is_unmet)
{
    plan->error = (struct ph_error){0};
    *out_is_unmet = false;
    if (is_over_loan_limit(writer, plan)) {
        *out_result = ph_fail_errno(&plan->error, PH_EFULL, ENOSPC,
                                    "the remaining disk reserve is kept for deleting mail");
        return *out_result;
    }
    if (!plan->has_requirements || mode == WITHOUT_SAVEPOINTS) {
        *out_result = run_entries(writer, plan, out_is_unmet);
        return *out_result;
    }
    int result = ph_sqlite_exec(&writer->connection, "SAVEPOINT plan", &plan->error);
    if (result == PH_OK) {
        result = run_entries(writer, plan, out_is_unmet);
    }
    *out_result = result;
    if (*out_is_unmet) {
        struct ph_error *err = &plan->error;
        struct ph_error unmet = *err;
        result = ph_sqlite_exec(&writer->connection, "ROLLBACK TO plan", err);
        *err = result == PH_OK ? unmet : *err;
    }
    if (result == PH_OK) {
        result = ph_sqlite_exec(&writer->connection, "RELEASE plan", &plan->error);
    }
    if (result != PH_OK) {
        *out_result = result;
    }
    return result;
}

/* ---- The transaction ---- */

static void roll_back(struct ph_sqlite_writer *writer)
{
    if (sqlite3_get_autocommit(writer->connection.handle) == 0) {
        sqlite3_exec(writer->connection.handle, "ROLLBACK", NULL, NULL, NULL);
    }
}

static int begin_companion(struct ph_sqlite_writer *writer, const struct ph_db_companion *companion,
                           struct ph_error *err)
{
    struct ph_plan plan;
    ph_arena_reset(&writer->companion_arena);
    ph_plan_init(&plan, &writer->companion_arena);
    int result = companion->begin(companion->ctx, &plan);
    if (result != PH_OK) {
        return ph_fail(err, result, "%s",
                       result == PH_ECONFLICT ? plan.error.text
                                              : "cannot write message content to the segment files");
    }
    bool is_unmet;
    result = run_entries(writer, &plan, &is_unmet);
    if (result != PH_OK) {
        *err = plan.error;
        struct ph_error ignored = {.code = result};
        (void)companion->finish(companion->ctx, &ignored);
    }
    return result;
}

static int commit(struct ph_sqlite_writer *writer, struct ph_error *err)
{
    int rc = ph_sqlite_run_kept(&writer->connection, PH_SQLITE_COMMIT);
    if (rc == SQLITE_OK) {
        return PH_OK;
    }
    int result = ph_sqlite_fail(&writer->connection, err, "COMMIT");
    writer->is_index_full = rc == SQLITE_IOERR_SHMSIZE;
    bool has_written_nothing = rc == SQLITE_FULL || rc == SQLITE_IOERR_WRITE || (rc & 0xFF) == SQLITE_BUSY ||
                               rc == SQLITE_NOMEM || rc == SQLITE_IOERR_NOMEM;
    if (!has_written_nothing) {
        result = PH_EUNKNOWN_OUTCOME;
        err->code = result;
    }
    return result;
}

static void take_waiting(struct ph_sqlite_writer *writer);

/* Runs the plans from FROM up to *TO, and with CAN_GROW those that come meanwhile. */
static int run_plans(struct ph_sqlite_writer *writer, unsigned from, unsigned *to, bool can_grow,
                     enum mode mode, bool *out_is_unmet, struct ph_error *err)
{
    for (unsigned i = from; i < *to; i++) {
        int result = run_plan(writer, writer->batch[i], mode, &writer->results[i], out_is_unmet);
        if (result != PH_OK) {
            *err = writer->batch[i]->error;
            return result;
        }
        if (can_grow && i + 1 == *to) {
            take_waiting(writer);
            *to = writer->batch_count;
        }
    }
    return PH_OK;
}

/* Runs and commits, as above. On failure nothing of them stands (or, with PH_EUNKNOWN_OUTCOME, perhaps all). */
static int run_transaction(struct ph_sqlite_writer *writer, unsigned from, unsigned *to, bool can_grow,
                           enum mode mode, bool *out_is_unmet, struct ph_error *err)
{
    *out_is_unmet = false;
    if (ph_evidence_check_kind(writer->db->evidence, PH_PROBLEM_STORE_FILES, err) != PH_OK) {
        return PH_EUNAVAILABLE; /* the next start would not find this commit or its content */
    }
    uint64_t started_us = ph_mono_us(writer->db->clock);
    if (ph_sqlite_run_kept(&writer->connection, PH_SQLITE_BEGIN) != SQLITE_OK) {
        return ph_sqlite_fail(&writer->connection, err, "BEGIN IMMEDIATE");
    }
    int result = run_plans(writer, from, to, can_grow, mode, out_is_unmet, err);
    if (result != PH_OK) {
        roll_back(writer);
        return result;
    }
    pthread_mutex_lock(&writer->lock);
    struct ph_db_companion companion = writer->companion;
    pthread_mutex_unlock(&writer->lock);
    result = ph_sqlite_check_commit(writer->db, err);
    if (result == PH_OK && companion.begin != NULL) {
        result = begin_companion(writer, &companion, err);
    }
    if (result == PH_ECONFLICT) { /* an open file has lost its path */
        ph_sqlite_doubt_open_files(writer->db, err->text);
        result = err->code = PH_EUNAVAILABLE;
    }
    if (result != PH_OK) {
        roll_back(writer);
        return result;
    }
    uint64_t ran_us = ph_mono_us(writer->db->clock);
    result = commit(writer, err);
    if (result != PH_OK) {
        roll_back(writer);
    }
    if (companion.finish != NULL) {
        struct ph_error finish_error = {.code = result}; /* passes the result of the commit */
        int finished = companion.finish(companion.ctx, &finish_error);
        if (finished != PH_OK && result == PH_OK) {
            result =
                ph_fail(err, PH_EUNKNOWN_OUTCOME, "cannot sync the segment files: %s", finish_error.text);
        }
    }
    writer->run_us = ran_us - started_us;
    writer->sync_us = ph_mono_us(writer->db->clock) - ran_us;
    return result;
}

static void log_failure(struct ph_sqlite_writer *writer, unsigned plans, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, writer->log, PH_LOG_ERROR, "store-write-failed");
    ph_log_u64(&line, "plans", plans);
    ph_log_error(&line, err);
    ph_log_end(&line);
}

/* Flag changes count: IMAP clients set \Deleted before they expunge. So do copies, which may go to Trash or the vault. */
static bool has_removals(const struct ph_plan *plan)
{
    const struct ph_plan_entry *entry = plan->first;
    while (entry != NULL && entry->stmt != PH_STMT_IMAP_UID_SET_FLAGS &&
           entry->stmt != PH_STMT_MESSAGE_ID_SET_FLAGS_RANGE && entry->stmt != PH_STMT_MESSAGE_ID_REQUIRE &&
           strncmp(ph_stmt_info(entry->stmt)->sql, "DELETE", 6) != 0) {
        entry = entry->next;
    }
    return entry != NULL;
}

/* What removes rows notes so first, which may take room before it gives any: a store that is full can be emptied all the same. */
static int run_removal(struct ph_sqlite_writer *writer, unsigned at, struct ph_error *err)
{
    unsigned to = at + 1;
    bool is_unmet = false;
    int result = ph_sqlite_limit_pages(&writer->connection,
                                       writer->pages_max + writer->pages_max / 16 + PAGES_TO_REMOVE, err);
    if (result == PH_OK) {
        result = run_transaction(writer, at, &to, false, WITHOUT_SAVEPOINTS, &is_unmet, err);
    }
    struct ph_error ignored = {0};
    int restored = ph_sqlite_limit_pages(&writer->connection, writer->pages_max,
                                         &ignored); /* or as many pages as there are */
    (void)restored;
    return result;
}

static int try_range(struct ph_sqlite_writer *writer, unsigned from, unsigned *to, bool can_grow,
                     struct ph_error *err)
{
    bool is_unmet = false;
    writer->is_index_full = false;
    int result = run_transaction(writer, from, to, can_grow, WITHOUT_SAVEPOINTS, &is_unmet, err);
    if (result == PH_EFULL && *to - from == 1 && writer->pages_max != 0 &&
        has_removals(writer->batch[from])) {
        result = run_removal(writer, from, err);
    }
    if (is_unmet) {
        result = run_transaction(writer, from, to, false, WITH_SAVEPOINTS, &is_unmet, err);
    }
    return result;
}

static bool lacks_space(const struct ph_sqlite_writer *writer, int result)
{
    return result == PH_EFULL || writer->is_index_full;
}

/* Repeats plans that failed with RESULT for lack of space. Only a single plan gets a loan; the caller splits a batch. */
static int retry_with_space(struct ph_sqlite_writer *writer, unsigned from, unsigned to, int result,
                            struct ph_error *err)
{
    struct ph_reserve *reserve = writer->db->reserve;
    const enum ph_loan_limit limit = to - from == 1 ? loan_limit_of(writer->batch[from]) : PH_LOAN_NONE;
    struct ph_loan loan = {.reserve = reserve, .limit = limit == PH_LOAN_ALL ? PH_LOAN_ALL : PH_LOAN_MOST};
    bool has_space = ph_sqlite_checkpoint_for_space(writer->checkpointer, &writer->connection, &loan);
    if (has_space) {
        writer->log_frames = 0;
    }
    loan.limit = limit;
    bool is_unknown = false;
    while (lacks_space(writer, result) && (has_space || ph_loan_retry(&loan, PH_EFULL))) {
        /* The index grows after the commit record is synced, so a crash could still reveal that attempt. */
        is_unknown = is_unknown || writer->is_index_full;
        has_space = false;
        result = try_range(writer, from, &to, false, err);
    }
    ph_loan_end(&loan);
    (void)ph_reserve_space(reserve);
    if (result != PH_OK && is_unknown) {
        result = PH_EUNKNOWN_OUTCOME;
        err->code = result;
    }
    return result;
}

static void run_range(struct ph_sqlite_writer *writer, unsigned from, unsigned to, bool can_grow)
{
    struct ph_error err = {0};
    int result = try_range(writer, from, &to, can_grow, &err);
    if (lacks_space(writer, result) && writer->db->reserve != NULL) {
        result = retry_with_space(writer, from, to, result, &err);
    }
    if (result == PH_OK) {
        ph_problem_clear(writer->log, PH_PROBLEM_STORE_WRITES, NULL);
        return;
    }
    if (to - from == 1 || result == PH_EUNKNOWN_OUTCOME) {
        log_failure(writer, to - from, &err);
        for (unsigned i = from; i < to; i++) {
            writer->results[i] = result;
            writer->batch[i]->error = err;
        }
        return;
    }
    unsigned middle = from + (to - from) / 2;
    run_range(writer, from, middle, false);
    run_range(writer, middle, to, false);
}

/* ---- The queue ---- */

/* Moves waiting plans into the batch, as far as it has room. */
static void take_waiting(struct ph_sqlite_writer *writer)
{
    unsigned from = writer->batch_count;
    pthread_mutex_lock(&writer->lock);
    while (writer->first != NULL && writer->batch_count < writer->batch_max) {
        struct ph_plan *plan = writer->first;
        writer->first = plan->next;
        writer->waiting--;
        writer->batch[writer->batch_count++] = plan;
    }
    if (writer->first == NULL) {
        writer->last = &writer->first;
    }
    pthread_mutex_unlock(&writer->lock);
    for (unsigned i = from; i < writer->batch_count; i++) {
        ph_plan_run_hooks(writer->batch[i]);
    }
}

/* With the lock. Until those are back who were there lately, or not much later. */
static void let_gather(struct ph_sqlite_writer *writer)
{
    if (writer->sync_us <= writer->run_us) {
        return;
    }
    uint64_t wait_us = writer->sync_us < GATHER_MAX_US ? writer->sync_us : GATHER_MAX_US;
    const uint64_t until_us = ph_now_us() + wait_us;
    while (writer->waiting < writer->expected && !writer->is_stopping &&
           ph_cond_wait_until(&writer->has_work, &writer->lock, until_us)) {
    }
}

static bool wait_for_work(struct ph_sqlite_writer *writer)
{
    pthread_mutex_lock(&writer->lock);
    writer->expected = writer->batch_count + writer->waiting;
    if (writer->expected > writer->batch_max) {
        writer->expected = writer->batch_max;
    }
    while (writer->first == NULL && !writer->is_stopping) {
        ph_cond_wait(&writer->has_work, &writer->lock);
    }
    let_gather(writer);
    bool has_work = writer->first != NULL;
    pthread_mutex_unlock(&writer->lock);
    return has_work;
}

static void thread_main(void *arg)
{
    struct ph_sqlite_writer *writer = arg;
    while (wait_for_work(writer)) {
        writer->batch_count = 0;
        take_waiting(writer);
        run_range(writer, 0, writer->batch_count, true);
        for (unsigned i = 0; i < writer->batch_count; i++) {
            ph_db_lists_note(writer->db, writer->batch[i]);
        }
        for (unsigned i = 0; i < writer->batch_count; i++) {
            ph_plan_finish(writer->batch[i], writer->results[i]);
        }
        ph_sqlite_change_journal_expire(writer);
        ph_sqlite_checkpointer_look(writer->checkpointer, &writer->connection, writer->log_frames);
    }
}

void ph_sqlite_submit(struct ph_db *db, struct ph_plan *plan)
{
    struct ph_sqlite_writer *writer = &((struct ph_sqlite *)db)->writer;
    pthread_mutex_lock(&writer->lock);
    assert(!writer->is_stopping);
    bool was_empty = writer->first == NULL;
    *writer->last = plan;
    writer->last = &plan->next;
    writer->waiting++;
    bool is_enough = was_empty || writer->waiting == writer->expected;
    pthread_mutex_unlock(&writer->lock);
    if (is_enough) {
        ph_cond_signal(&writer->has_work);
    }
}

unsigned ph_sqlite_waiting(struct ph_db *db)
{
    struct ph_sqlite_writer *writer = &((struct ph_sqlite *)db)->writer;
    pthread_mutex_lock(&writer->lock);
    unsigned waiting = writer->waiting;
    pthread_mutex_unlock(&writer->lock);
    return waiting;
}

void ph_sqlite_set_companion(struct ph_db *db, const struct ph_db_companion *companion)
{
    struct ph_sqlite_writer *writer = &((struct ph_sqlite *)db)->writer;
    pthread_mutex_lock(&writer->lock);
    writer->companion = companion == NULL ? (struct ph_db_companion){0} : *companion;
    pthread_mutex_unlock(&writer->lock);
}

/* ---- Life ---- */

static int after_commit(void *ctx, sqlite3 *handle, const char *name, int frames)
{
    (void)handle;
    (void)name;
    struct ph_sqlite_writer *writer = ctx;
    writer->log_frames = (unsigned)frames;
    return SQLITE_OK;
}

int ph_sqlite_writer_start(struct ph_sqlite_writer *writer, struct ph_error *err)
{
    pthread_mutex_init(&writer->lock, NULL);
    ph_cond_init(&writer->has_work);
    writer->last = &writer->first;
    ph_arena_init(&writer->companion_arena, 0);
    ph_arena_init(&writer->encrypted_arena, 0);
    sqlite3_wal_hook(writer->connection.handle, after_commit, writer);
    return ph_thread_start(&writer->thread, "store-writer", thread_main, writer, err);
}

void ph_sqlite_writer_stop(struct ph_sqlite_writer *writer)
{
    if (!writer->thread.is_started) {
        return;
    }
    pthread_mutex_lock(&writer->lock);
    writer->is_stopping = true;
    ph_cond_signal(&writer->has_work);
    pthread_mutex_unlock(&writer->lock);
    ph_thread_join(&writer->thread);
    ph_cond_fini(&writer->has_work);
    pthread_mutex_destroy(&writer->lock);
    ph_arena_fini(&writer->companion_arena);
    ph_arena_fini(&writer->encrypted_arena);
}
