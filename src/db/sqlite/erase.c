/* SPDX-License-Identifier: Apache-2.0 */
/* Wipes the store's database (wipe.h). Each step runs on the writer's thread, as the hook of an empty plan. */
#include "db/erase.h"

#include "base/local.h"
#include "db/sqlite/guard_vfs.h"
#include "db/sqlite/log_file.h"
#include "db/sqlite/overwrite_watch.h"
#include "db/sqlite/wipe.h"
#include "db/statement_ids.h"

enum { WRITER_FRAMES_MAX = 1024 }; /* that a step is left to checkpoint while it blocks writes */

struct run {
    struct ph_plan_hook hook;
    struct ph_sqlite_writer *writer;
    struct ph_page_wipe *wipe;
    uint64_t budget_bytes;
    struct ph_page_wipe_step step;
    int result;
    struct ph_error *err;
};

/* A damaged freelist or b-tree could make a page with live rows look unused. */
static int check_structure(struct ph_db *db, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    struct ph_bytes verdict = {0};
    int result = ph_db_query_values(db, PH_STMT_CHECK_DATABASE_QUICKLY, NULL, 0, &rows, err);
    result = result == PH_OK ? ph_rows_next(rows, err) : result;
    const bool is_intact =
        result == 1 && ph_row_bytes(rows, 0, &verdict) && ph_bytes_eq(verdict, PH_BYTES("ok"));
    ph_rows_end(&rows);
    if (result < 0 && result != PH_ECORRUPT) {
        return result;
    }
    return is_intact ? PH_OK
                     : ph_fail(err, PH_ECORRUPT,
                               "the database is damaged, so nothing was erased in it: run `posthouse check`");
}

static void take_step(struct ph_plan *plan, struct ph_plan_hook *hook, int plan_result)
{
    (void)plan;
    (void)plan_result;
    struct run *run = (struct run *)hook;
    struct ph_sqlite_writer *writer = run->writer;
    struct ph_overwrite_watch *watch = ((struct ph_sqlite *)writer->db)->watch;
    run->result = ph_overwrite_watch_begin(watch, run->err);
    if (run->result != PH_OK) {
        return;
    }
    ph_log_file_watch(writer->connection.handle, writer->checkpointer->frame_bytes, ph_page_wipe_note_write,
                      run->wipe);
    run->result = ph_page_wipe_step(run->wipe, run->budget_bytes, &run->step, run->err);
    if (run->result == PH_EFULL) {
        struct ph_loan loan = {.reserve = writer->db->reserve, .limit = PH_LOAN_MOST};
        if (ph_sqlite_checkpoint_for_space(writer->checkpointer, &writer->connection, &loan)) {
            run->result = ph_page_wipe_step(run->wipe, run->budget_bytes, &run->step, run->err);
        }
        ph_loan_end(&loan);
    }
    ph_overwrite_watch_end(watch);
    writer->log_frames = run->step.is_blocked ? writer->log_frames : 0;
}

static void stop_watching(struct ph_plan *plan, struct ph_plan_hook *hook, int plan_result)
{
    (void)plan;
    (void)plan_result;
    ph_log_file_watch(((struct run *)hook)->writer->connection.handle, 0, NULL, NULL);
}

/* The plan's own result does not matter: the hook runs in any case. */
static void run_on_writer(struct run *run, void (*work)(struct ph_plan *, struct ph_plan_hook *, int))
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    run->hook = (struct ph_plan_hook){.done = work};
    ph_plan_hook_add(&plan, &run->hook);
    (void)!ph_db_apply(run->writer->db, &plan, &(struct ph_error){0});
}

/* Checkpoints without blocking writes, and reports whether the rest is short. It leaves errors for the step to report. */
static bool shorten_log(const struct ph_sqlite_connection *helper)
{
    int frames = 0;
    int moved = 0;
    const int rc =
        sqlite3_wal_checkpoint_v2(helper->handle, NULL, SQLITE_CHECKPOINT_PASSIVE, &frames, &moved);
    return rc == SQLITE_OK ? frames - moved <= WRITER_FRAMES_MAX : (rc & 0xFF) != SQLITE_BUSY;
}

int ph_sqlite_wipe(struct ph_db *db, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
                   struct ph_error *err)
{
    struct ph_sqlite *engine = (struct ph_sqlite *)db;
    struct ph_sqlite_connection helper;
    int result = check_structure(db, err);
    result = result == PH_OK ? ph_sqlite_connect(&helper, engine->path, PH_SQLITE_CHECKPOINTER, err) : result;
    if (result != PH_OK) {
        return result;
    }
    ph_guard_vfs_watch(helper.handle, engine->watch);
    struct run run = {.writer = &engine->writer,
                      .wipe = ph_page_wipe_new(&engine->writer.connection),
                      .budget_bytes = pace->step_bytes,
                      .err = err};
    while (result == PH_OK && !run.step.is_done) {
        run.step = (struct ph_page_wipe_step){.is_blocked = true};
        if (shorten_log(&helper)) {
            run_on_writer(&run, take_step);
        }
        *wiped_bytes += run.step.wiped_bytes;
        result = run.result == PH_OK ? ph_page_wipe_pace(&run.step, pace, err) : run.result;
    }
    run_on_writer(&run, stop_watching);
    ph_page_wipe_free(&run.wipe);
    ph_sqlite_disconnect(&helper);
    return result;
}
