/* SPDX-License-Identifier: Apache-2.0 */
#include "task/long_walk.h"

#include "base/thread.h"

enum { TELL_MS = 1000, PAUSE_MS = 100, PATIENCE_MS = 60 * 1000, RETRY_MS = 2000, HURRY = 20 };
/* What a slow store cost is caught up on, but not with all its hours at once. */
static const uint64_t BEHIND_MAX_US = 1000000;

/* ---- Time ---- */

static int tell(struct ph_long_walk *walk, struct ph_error *err)
{
    uint64_t now_ms = ph_mono_ms(walk->clock);
    if (now_ms - walk->told_ms < TELL_MS) {
        return PH_OK;
    }
    walk->told_ms = now_ms;
    return walk->tell(walk->ctx, err);
}

int ph_long_walk_wait(struct ph_long_walk *walk, uint64_t due_ms, struct ph_error *err)
{
    int result = tell(walk, err);
    for (uint64_t now_ms; result == PH_OK && (now_ms = ph_mono_ms(walk->clock)) < due_ms;) {
        ph_sleep_ms(due_ms - now_ms < PAUSE_MS ? due_ms - now_ms : PAUSE_MS);
        result = tell(walk, err);
    }
    return result;
}

void ph_long_walk_begin(struct ph_long_walk *walk)
{
    walk->started_us = ph_mono_us(walk->clock);
    walk->pace = (struct ph_pace){.catch_up_us = BEHIND_MAX_US, .due_us = walk->started_us};
    walk->first_part = -1;
}

/* Whether it would not be through in time. */
static bool is_late(struct ph_long_walk *walk, uint64_t now_us)
{
    if (walk->first_part < 0) {
        walk->first_part = walk->part;
    }
    double due_ms = (walk->part - walk->first_part) * (double)walk->within_ms;
    return walk->within_ms > 0 && (double)(now_us - walk->started_us) / 1000 > due_ms;
}

int ph_long_walk_pace(struct ph_long_walk *walk, uint64_t rows, struct ph_error *err)
{
    uint64_t now_us = ph_mono_us(walk->clock);
    walk->pace.per_second = walk->rows_per_second * (is_late(walk, now_us) ? (uint64_t)HURRY : 1);
    return ph_long_walk_wait(walk, ph_pace_add(&walk->pace, rows, now_us) / 1000, err);
}

/* ---- The place ---- */

int ph_long_walk_write_checkpoint(struct ph_long_walk *walk, const struct ph_bytes *position,
                                  struct ph_error *err)
{
    if (walk->is_dry_run) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 512);
    ph_plan_init(&plan, &arena);
    if (position == NULL) {
        ph_store_task_progress_remove(&plan, ph_bytes_str(walk->task));
    } else {
        const struct ph_task_progress progress = {*position, ph_bytes_str(walk->passes[walk->pass])};
        ph_store_task_progress_put(&plan, ph_bytes_str(walk->task), &progress,
                                   (int64_t)(ph_real_us(walk->clock) / 1000));
    }
    int result = ph_db_apply(walk->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

int ph_long_walk_save(struct ph_long_walk *walk, int64_t position, struct ph_error *err)
{
    walk->position = position;
    walk->saved_ms = ph_mono_ms(walk->clock);
    const struct ph_bytes bytes = ph_bytes_of(&position, sizeof position);
    return ph_long_walk_write_checkpoint(walk, &bytes, err);
}

static void take_place(struct ph_long_walk *walk, const struct ph_task_progress *progress)
{
    for (unsigned i = 0; walk->passes[i] != NULL; i++) {
        bool is_this = ph_bytes_eq(progress->state, ph_bytes_str(walk->passes[i]));
        if (is_this && progress->position.len == sizeof walk->position) {
            memcpy(&walk->position, progress->position.ptr, sizeof walk->position);
            walk->pass = i;
            walk->was_resumed = i > 0 || walk->position != PH_WALK_START;
        }
    }
}

int ph_long_walk_read_checkpoint(struct ph_long_walk *walk, struct ph_arena *arena,
                                 struct ph_task_progress *out_checkpoint, bool *out_exists,
                                 struct ph_error *err)
{
    *out_exists = false;
    if (walk->starts_anew || walk->is_dry_run) {
        /* Delete it now, so that a restart that is interrupted early does not resume from the old checkpoint. */
        return ph_long_walk_write_checkpoint(walk, NULL, err);
    }
    struct ph_error failure = {0};
    int result = ph_store_task_progress_get_expendable(walk->db, ph_bytes_str(walk->task), arena,
                                                       out_checkpoint, &failure);
    *out_exists = result == PH_OK;
    if (result == PH_OK || result == PH_ENOTFOUND) {
        return PH_OK;
    }
    *err = failure;
    return result;
}

static int find_place(struct ph_long_walk *walk, struct ph_error *err)
{
    walk->pass = 0;
    walk->position = PH_WALK_START;
    struct ph_arena arena;
    struct ph_task_progress checkpoint = {0};
    bool exists = false;
    ph_arena_init(&arena, 512);
    int result = ph_long_walk_read_checkpoint(walk, &arena, &checkpoint, &exists, err);
    if (exists) {
        take_place(walk, &checkpoint);
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- The passes ---- */

bool ph_long_walk_is_transient(int result)
{
    return result == PH_EUNAVAILABLE || result == PH_EBUSY || result == PH_EUNKNOWN_OUTCOME;
}

/* Trouble lasts as long as nothing more is settled or done. */
int ph_long_walk_retry(struct ph_long_walk *walk, int (*run)(void *ctx, struct ph_error *err),
                       struct ph_error *err)
{
    uint64_t trouble_ms = 0;
    int64_t from = walk->position;
    uint64_t headway = walk->headway;
    for (;;) {
        ph_long_walk_begin(walk);
        int result = run(walk->ctx, err);
        uint64_t now_ms = ph_mono_ms(walk->clock);
        if (!ph_long_walk_is_transient(result)) {
            return result;
        }
        if (trouble_ms == 0 || walk->position != from || walk->headway != headway) {
            trouble_ms = now_ms;
            from = walk->position;
            headway = walk->headway;
        }
        if (now_ms - trouble_ms >= PATIENCE_MS) {
            return result;
        }
        int waited = ph_long_walk_wait(walk, now_ms + RETRY_MS, err);
        if (waited != PH_OK) {
            return waited;
        }
    }
}

int ph_long_walk_run(struct ph_long_walk *walk, int (*run)(void *ctx, struct ph_error *err),
                     struct ph_error *err)
{
    int result = find_place(walk, err);
    while (result == PH_OK && walk->passes[walk->pass] != NULL) {
        result = ph_long_walk_retry(walk, run, err);
        if (result == PH_OK) {
            walk->pass++;
            result = walk->passes[walk->pass] == NULL ? ph_long_walk_write_checkpoint(walk, NULL, err)
                                                      : ph_long_walk_save(walk, PH_WALK_START, err);
        }
    }
    return result;
}
