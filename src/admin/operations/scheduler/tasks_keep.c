/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keeper looks for what is to be done, starts it (admin/operations/scheduler/task_run.h), says every few seconds that it lives and how far it
 * is, and writes how it ended. It sleeps until somebody submits, cancels or ends something; only where other servers have
 * the store too it looks now and then by itself.
 */
#include <stdio.h>
#include <stdlib.h>

#include "admin/operations/run.h"
#include "admin/operations/scheduler/schedule.h"
#include "admin/operations/scheduler/tasks-private.h"
#include "admin/tasks/recurring.h"
#include "admin/tasks/task_share.h"
#include "base/future.h"
#include "task/repair/scrub_parts.h"

enum {
    BEAT_MS = 10 * 1000,
    LOOK_MS = 30 * 1000,
    STOP_POLL_MS = 5,
    DEAD_MS = PH_MAILDROP_NODE_SECONDS * 1000, /* the lock lives as long */
};

/* ---- Rows ---- */

static int put_row(struct ph_tasks *tasks, const struct ph_task_row *row, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_store_task_put(&plan, row);
    int result = ph_db_apply(tasks->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

static void log_task(const struct ph_tasks *tasks, const struct ph_task_row *row, const char *status)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, id);
    struct ph_log_line line;
    ph_log_begin(&line, tasks->log, row->state == PH_TASK_FAILED ? PH_LOG_ERROR : PH_LOG_INFO, "task");
    ph_log_str(&line, "id", id);
    ph_log_bytes(&line, "operation", row->operation);
    ph_log_str(&line, "status", status);
    ph_log_end(&line);
}

static void note_trouble(struct ph_tasks *tasks, int result, const struct ph_error *err)
{
    if (tasks->trouble.code == PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, tasks->log, PH_LOG_WARNING, "task-trouble");
        ph_log_error(&line, err);
        ph_log_end(&line);
        (void)ph_fail(&tasks->trouble, result, "%s", err->text);
    }
}

/* ---- The lock of an operation in the cluster ---- */

/* What comes round by itself may take days: who wants the same at once does not wait for it. */
static bool is_of_schedule(const struct ph_task_row *row)
{
    return ph_schedule_has(row->operation, row->arguments);
}

/* The lock of a maildrop that nobody has: its id is made of the operation's name. */
static int take_lock(struct ph_tasks *tasks, const struct ph_task_row *row, struct ph_node_lock *lock,
                     struct ph_error *err)
{
    *lock = (struct ph_node_lock){.node = NULL};
    if (ph_db_traits(tasks->db)->is_local) {
        return PH_OK;
    }
    char kind[32] = "";
    struct ph_scrub_part part;
    if (ph_scrub_part_parse(row->arguments, &part)) {
        (void)snprintf(kind, sizeof kind, "scrub %u", part.part);
    } else if (is_of_schedule(row)) {
        (void)snprintf(kind, sizeof kind, "scrub");
    }
    const struct ph_uuid name = ph_uuid_from_name(PH_BYTES("#task"), ph_bytes_str(kind), row->operation);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 512);
    ph_plan_init(&plan, &arena);
    ph_node_lock_take(lock, &tasks->node, &name, &plan);
    int result = ph_db_apply(tasks->db, &plan, err);
    ph_arena_fini(&arena);
    if (result == PH_OK) {
        result = ph_node_lock_look_alone(lock, err);
        result = result == PH_OK ? ph_node_lock_settle(lock, err) : result;
    }
    if (result != PH_OK) {
        ph_node_lock_release(lock);
    }
    return result;
}

/* ---- What runs ---- */

static void end_slot(struct ph_tasks *tasks, struct ph_task_slot *slot)
{
    ph_node_lock_release(&slot->lock);
    pthread_mutex_lock(&tasks->lock);
    struct ph_task_run *run = slot->run;
    slot->run = NULL;
    pthread_mutex_unlock(&tasks->lock);
    ph_task_run_free(&run);
    ph_arena_fini(&slot->arena);
}

/* Whether it was canceled, or taken by another server that did not see this one live. */
static int heed_row(struct ph_tasks *tasks, struct ph_task_slot *slot, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_task_row row;
    ph_arena_init(&arena, 0);
    int result = ph_store_task_get(tasks->db, &slot->row.id, &arena, &row, err);
    if (result == PH_OK) {
        slot->is_canceled = row.canceled_from.len > 0;
        slot->is_lost = !ph_uuid_eq(&row.node, &tasks->node.id);
    } else if (result == PH_ENOTFOUND) {
        slot->is_lost = true;
        result = PH_OK;
    }
    ph_arena_fini(&arena);
    if (slot->is_canceled || slot->is_lost) {
        ph_task_run_end_early(slot->run);
    }
    return result;
}

/* What its row says from now on. */
static void judge(struct ph_tasks *tasks, struct ph_task_slot *slot, enum ph_task_run_state state)
{
    struct ph_task_row *row = &slot->row;
    row->heartbeat_ms = ph_tasks_now_ms(tasks);
    if (state == PH_TASK_RUN_GOES_ON) {
        return;
    }
    if (state == PH_TASK_RUN_ENDED_EARLY && !slot->is_canceled) {
        row->heartbeat_ms = 0; /* whoever looks next goes on with it */
        return;
    }
    row->ended_ms = row->heartbeat_ms;
    row->state = state == PH_TASK_RUN_DONE     ? PH_TASK_COMPLETED
                 : state == PH_TASK_RUN_FAILED ? PH_TASK_FAILED
                                               : PH_TASK_CANCELED;
}

static int write_slot(struct ph_tasks *tasks, struct ph_task_slot *slot, enum ph_task_run_state state,
                      struct ph_error *err)
{
    char *information = ph_task_run_information(slot->run);
    slot->row.information = ph_bytes_str(information);
    judge(tasks, slot, state);
    int result = put_row(tasks, &slot->row, err);
    slot->row.information = (struct ph_bytes){NULL, 0};
    free(information);
    slot->beat_ms = ph_mono_ms(tasks->clock);
    ph_node_lock_renew(&slot->lock);
    return result;
}

static void attend(struct ph_tasks *tasks, struct ph_task_slot *slot)
{
    struct ph_error err = {0};
    int result = heed_row(tasks, slot, &err);
    enum ph_task_run_state state = ph_task_run_state(slot->run);
    bool has_ended = state != PH_TASK_RUN_GOES_ON;
    if (has_ended && slot->is_lost) {
        end_slot(tasks, slot);
        return;
    }
    if (result == PH_OK && (has_ended || ph_mono_ms(tasks->clock) - slot->beat_ms >= BEAT_MS)) {
        result = write_slot(tasks, slot, state, &err);
    }
    if (result != PH_OK) {
        note_trouble(tasks, result, &err);
    } else if (has_ended) {
        bool is_over = ph_task_row_has_ended(&slot->row);
        log_task(tasks, &slot->row, is_over ? ph_task_state_name(slot->row.state) : "interrupted");
        end_slot(tasks, slot);
    }
}

/* ---- What waits ---- */

static void run_ended(void *ctx)
{
    ph_tasks_look(ctx);
}

static void fill_slot(struct ph_tasks *tasks, struct ph_task_slot *slot, const struct ph_task_row *row,
                      const struct ph_node_lock *lock)
{
    struct ph_arena *arena = &slot->arena;
    int64_t now_ms = ph_tasks_now_ms(tasks);
    ph_arena_init(arena, 1024);
    slot->row = (struct ph_task_row){
        .id = row->id,
        .operation = ph_arena_bytes(arena, row->operation),
        .arguments = ph_arena_bytes(arena, row->arguments),
        .submitted_from = ph_arena_bytes(arena, row->submitted_from),
        .state = PH_TASK_IN_PROGRESS,
        .node = tasks->node.id,
        .executed_on = ph_bytes_str(tasks->options.hostname),
        .started_ms = row->started_ms == 0 ? now_ms : row->started_ms,
        .heartbeat_ms = now_ms,
        .information = ph_arena_bytes(arena, row->information),
    };
    slot->lock = *lock;
    slot->beat_ms = ph_mono_ms(tasks->clock);
    slot->is_canceled = false;
    slot->is_lost = false;
}

/* ROW was read under the operation's lock, which the slot has if this succeeds. */
static int begin(struct ph_tasks *tasks, struct ph_task_slot *slot, const struct ph_task_row *row,
                 const struct ph_node_lock *lock, struct ph_error *err)
{
    const struct ph_task_run_options options = {
        .admin = tasks->options.admin, .row = row, .ended = run_ended, .ctx = tasks};
    struct ph_task_run *run = NULL;
    fill_slot(tasks, slot, row, lock);
    int result = put_row(tasks, &slot->row, err);
    if (result == PH_OK) {
        result = ph_task_run_start(&options, &run, err);
    }
    if (result != PH_OK) {
        ph_arena_fini(&slot->arena);
        return result;
    }
    log_task(tasks, &slot->row, row->started_ms == 0 ? "started" : "resumed");
    pthread_mutex_lock(&tasks->lock);
    slot->run = run;
    if (ph_tasks_are_stopping(tasks)) {
        ph_task_run_end_early(run);
    }
    pthread_mutex_unlock(&tasks->lock);
    return PH_OK;
}

/* No server is at it, as far as its row says. */
static bool is_free(const struct ph_tasks *tasks, const struct ph_task_row *row)
{
    return !ph_task_row_has_ended(row) &&
           (ph_db_traits(tasks->db)->is_local || ph_uuid_eq(&row->node, &tasks->node.id) ||
            !ph_is_recent(row->heartbeat_ms, ph_tasks_now_ms(tasks), DEAD_MS));
}

static int cancel_waiting(struct ph_tasks *tasks, const struct ph_task_row *row, struct ph_error *err)
{
    struct ph_task_row canceled = *row;
    canceled.state = PH_TASK_CANCELED;
    canceled.ended_ms = ph_tasks_now_ms(tasks);
    int result = put_row(tasks, &canceled, err);
    if (result == PH_OK) {
        log_task(tasks, &canceled, ph_task_state_name(canceled.state));
    }
    return result;
}

/* Under the lock of its operation its row is read again: it may have been done meanwhile. */
static int try_to_begin(struct ph_tasks *tasks, struct ph_task_slot *slot, const struct ph_task_row *seen,
                        struct ph_arena *arena, struct ph_error *err)
{
    struct ph_node_lock lock;
    int result = take_lock(tasks, seen, &lock, err);
    if (result != PH_OK) {
        return result == PH_EBUSY ? PH_OK : result; /* another server is at such a task */
    }
    struct ph_task_row row;
    result = ph_store_task_get(tasks->db, &seen->id, arena, &row, err);
    if (result == PH_OK && is_free(tasks, &row) && row.canceled_from.len == 0) {
        result = begin(tasks, slot, &row, &lock, err);
    }
    if (slot->run == NULL) {
        ph_node_lock_release(&lock);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* Reports whether SUBMITTER is a customer whose tasks occupy half of the slots. */
static bool has_used_share(struct ph_tasks *tasks, struct ph_bytes submitter, struct ph_arena *arena)
{
    unsigned running = 0;
    for (unsigned i = 0; submitter.len > 0 && i < tasks->options.running_max; i++) {
        const struct ph_task_slot *slot = &tasks->slots[i];
        if (slot->run != NULL &&
            ph_bytes_eq(ph_task_submitter(tasks->options.admin->accounts, slot->row.arguments, arena),
                        submitter)) {
            running++;
        }
    }
    return 2 * running >= tasks->options.running_max;
}

static int consider(struct ph_tasks *tasks, const struct ph_task_turn *turn, struct ph_arena *arena,
                    struct ph_error *err)
{
    const struct ph_task_row *row = turn->row;
    struct ph_task_slot *room = NULL;
    bool has_same_operation = false;
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        struct ph_task_slot *slot = &tasks->slots[i];
        if (slot->run == NULL) {
            room = slot;
        } else if (ph_uuid_eq(&slot->row.id, &row->id)) {
            return PH_OK;
        } else if (ph_bytes_eq(slot->row.operation, row->operation) &&
                   is_of_schedule(&slot->row) == is_of_schedule(row)) {
            has_same_operation = true;
        }
    }
    if (!is_free(tasks, row)) {
        return PH_OK;
    }
    if (row->canceled_from.len > 0) {
        return cancel_waiting(tasks, row, err);
    }
    /* Of a server that has started anew, or never will. */
    bool is_lost = ph_admin_is_bound(row->operation) && !ph_db_traits(tasks->db)->is_local &&
                   !ph_uuid_eq(&row->node, &tasks->node.id);
    if (is_lost) {
        return cancel_waiting(tasks, row, err);
    }
    return room == NULL || has_same_operation || has_used_share(tasks, turn->submitter, arena)
               ? PH_OK
               : try_to_begin(tasks, room, row, arena, err);
}

static void look_for_work(struct ph_tasks *tasks)
{
    struct ph_arena arena;
    struct ph_task_row *row = NULL;
    struct ph_error err = {0};
    ph_arena_init(&arena, 0);
    int result = ph_store_task_list(tasks->db, &arena, &row, &err);
    size_t count = 0;
    const struct ph_task_turn *turns = ph_task_turns(tasks->options.admin->accounts, row, &arena, &count);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = consider(tasks, &turns[i], &arena, &err);
    }
    if (result != PH_OK) {
        note_trouble(tasks, result, &err);
    }
    ph_arena_fini(&arena);
}

/* ---- The job ---- */

static int keep(void *ctx, struct ph_error *err)
{
    struct ph_tasks *tasks = ctx;
    tasks->trouble = (struct ph_error){0};
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        if (tasks->slots[i].run != NULL) {
            attend(tasks, &tasks->slots[i]);
        }
    }
    look_for_work(tasks);
    ph_db_measure(tasks->db);
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        if (tasks->slots[i].run != NULL || tasks->trouble.code != PH_OK) {
            ph_periodic_set_next(tasks->keeper, ph_after_ms(BEAT_MS));
        }
    }
    *err = tasks->trouble;
    return err->code;
}

/* A store that does not answer now is not waited for: the next process finds the rows as they are. */
static void leave(void *ctx)
{
    struct ph_tasks *tasks = ctx;
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        struct ph_task_slot *slot = &tasks->slots[i];
        if (slot->run == NULL) {
            continue;
        }
        while (ph_task_run_state(slot->run) == PH_TASK_RUN_GOES_ON) {
            ph_sleep_ms(STOP_POLL_MS);
        }
        attend(tasks, slot);
        if (slot->run != NULL) {
            end_slot(tasks, slot);
        }
    }
}

struct ph_periodic *ph_tasks_keeper_new(struct ph_tasks *tasks)
{
    return ph_periodic_new(
        &(struct ph_periodic_options){.name = "tasks",
                                      .interval_ms = ph_db_traits(tasks->db)->is_local ? 0 : LOOK_MS,
                                      .runs_at_start = true,
                                      .run = keep,
                                      .finish = leave,
                                      .ctx = tasks,
                                      .log = tasks->log});
}
