/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/scheduler/schedule.h"

#include <stdlib.h>

#include "admin/tasks/recurring.h"
#include "base/future.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "store/task_row.h"
#include "task/repair/scrub_parts.h"

enum { LOOK_SECONDS = 3600, RETRY_MS = 60 * 1000 };

struct ph_schedule {
    struct ph_schedule_options options;
    struct ph_periodic *job;
    struct ph_error refusal; /* of the last task that this run could not submit */
};

/* ---- What is due ---- */

static bool is_part_of(const struct ph_recurring_task *duty, const struct ph_task_row *row,
                       struct ph_scrub_part *out_part)
{
    return ph_bytes_eq(row->operation, ph_bytes_str(duty->operation)) &&
           ph_scrub_part_parse(row->arguments, out_part);
}

/* Whether the same is under way, or was done within the interval; what failed or was canceled is tried again after a day. Who only looks, or does a
 * part of it, has not done it. */
static bool is_done_lately(const struct ph_schedule *schedule, const struct ph_recurring_task *duty,
                           const struct ph_task_row *rows, int64_t interval)
{
    int64_t now_ms = (int64_t)(ph_real_us(schedule->options.admin->clock) / 1000);
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        int64_t pause =
            row->state == PH_TASK_COMPLETED || interval < PH_TASK_DAY_MS ? interval : PH_TASK_DAY_MS;
        if (ph_recurring_task_is(duty, row->operation, row->arguments) &&
            (!ph_task_row_has_ended(row) || ph_is_recent(ph_task_submitted_ms(row), now_ms, pause))) {
            return true;
        }
    }
    return false;
}

/* Takes the reference to ARGUMENTS. */
static void submit(struct ph_schedule *schedule, const struct ph_recurring_task *duty, json_t *arguments)
{
    const struct ph_admin *admin = schedule->options.admin;
    struct ph_uuid id;
    struct ph_error err = {0};
    const int result = ph_tasks_submit(schedule->options.tasks, duty->operation, arguments, &id, &err);
    if (result != PH_OK) {
        (void)ph_fail(&schedule->refusal, result, "cannot submit %s: %s", duty->operation, err.text);
        ph_log_event(admin->log, PH_LOG_WARNING, "task-not-submitted", "%s: %s", duty->operation, err.text);
    }
    json_decref(arguments);
}

/* Submits the parts of ROUND that have no task, and retries a failed or canceled part a day after it was submitted. */
static void submit_parts(struct ph_schedule *schedule, const struct ph_recurring_task *duty,
                         const struct ph_task_row *rows, struct ph_scrub_part round, int64_t now_ms)
{
    bool is_covered[PH_SCRUB_PARTS_MAX + 1] = {false};
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct ph_scrub_part part;
        if (is_part_of(duty, row, &part) && part.round_ms == round.round_ms) {
            is_covered[part.part] |= row->state == PH_TASK_COMPLETED || !ph_task_row_has_ended(row) ||
                                     ph_is_recent(ph_task_submitted_ms(row), now_ms, PH_TASK_DAY_MS);
        }
    }
    for (round.part = 1; round.part <= round.parts; round.part++) {
        if (!is_covered[round.part]) {
            submit(schedule, duty, ph_scrub_part_arguments(&round));
        }
    }
}

/* A round of parts lasts for the interval, or until its last task has ended. */
static void submit_if_due(struct ph_schedule *schedule, const struct ph_recurring_task *duty,
                          const struct ph_task_row *rows, int64_t interval)
{
    const struct ph_admin *admin = schedule->options.admin;
    const int64_t now_ms = (int64_t)(ph_real_us(admin->clock) / 1000);
    struct ph_scrub_part round = {0};
    bool is_running = false;
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct ph_scrub_part part;
        if (is_part_of(duty, row, &part) && !ph_is_future(part.round_ms, now_ms)) {
            round = part.round_ms > round.round_ms ? part : round;
            is_running = is_running || !ph_task_row_has_ended(row);
        }
    }
    if (is_running || (round.parts > 0 && now_ms - round.round_ms < interval)) {
        submit_parts(schedule, duty, rows, round, now_ms);
    } else if (!is_done_lately(schedule, duty, rows, interval)) {
        round = (struct ph_scrub_part){.parts = ph_scrub_part_count(admin->db, duty->operation),
                                       .round_ms = now_ms};
        if (round.parts > 1) {
            submit_parts(schedule, duty, rows, round, now_ms);
        } else {
            submit(schedule, duty, json_loads(duty->arguments, 0, NULL));
        }
    }
}

static int submit_due_tasks(void *ctx, struct ph_error *err)
{
    struct ph_schedule *schedule = ctx;
    struct ph_arena arena;
    struct ph_task_row *rows = NULL;
    ph_arena_init(&arena, 0);
    schedule->refusal = (struct ph_error){0};
    const int result = ph_store_task_list(schedule->options.admin->db, &arena, &rows, err);
    for (size_t i = 0; result == PH_OK && i < ph_recurring_task_count; i++) {
        int64_t interval = ph_recurring_task_interval_ms(schedule->options.admin, &ph_recurring_tasks[i]);
        if (interval > 0) {
            submit_if_due(schedule, &ph_recurring_tasks[i], rows, interval);
        }
    }
    ph_arena_fini(&arena);
    if (result != PH_OK || schedule->refusal.code != PH_OK) {
        ph_periodic_wake_at(schedule->job, ph_after_ms(RETRY_MS));
    }
    return result != PH_OK ? result : ph_fail(err, schedule->refusal.code, "%s", schedule->refusal.text);
}

/* ---- Life ---- */

int ph_schedule_new(const struct ph_schedule_options *options, struct ph_schedule **out_schedule,
                    struct ph_error *err)
{
    struct ph_schedule *schedule = ph_zalloc(sizeof *schedule);
    schedule->options = *options;
    const uint64_t seconds = options->look_seconds == 0 ? LOOK_SECONDS : options->look_seconds;
    schedule->job = ph_periodic_new(&(struct ph_periodic_options){.name = "task-schedule",
                                                                  .interval_ms = seconds * 1000,
                                                                  .run = submit_due_tasks,
                                                                  .ctx = schedule,
                                                                  .log = options->admin->log});
    const int result = ph_periodic_start(schedule->job, err);
    if (result != PH_OK) {
        ph_schedule_free(&schedule);
    }
    *out_schedule = schedule;
    return result;
}

void ph_schedule_free(struct ph_schedule **schedule_ptr)
{
    struct ph_schedule *schedule = *schedule_ptr;
    *schedule_ptr = NULL;
    if (schedule == NULL) {
        return;
    }
    ph_periodic_free(&schedule->job);
    free(schedule);
}
