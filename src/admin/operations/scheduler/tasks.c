/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/scheduler/tasks.h"

#include <stdlib.h>

#include "admin/operations/run.h"
#include "admin/operations/scheduler/schedule.h"
#include "admin/operations/scheduler/tasks-private.h"
#include "admin/tasks/recurring.h"
#include "admin/tasks/task_share.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "db/trusted_date.h"
#include "task/repair/scrub_parts.h"

enum {
    OPEN_MAX = 100, /* who submits more has a loop somewhere */
    HISTORY_MAX = 200,
};
/* Long enough to look up last month's work. */
static const int64_t HISTORY_MS = INT64_C(31) * 24 * 3600 * 1000;

/* ---- Life ---- */

int ph_tasks_new(const struct ph_tasks_options *options, struct ph_tasks **out_tasks, struct ph_error *err)
{
    struct ph_tasks *tasks = ph_zalloc(sizeof *tasks);
    tasks->options = *options;
    tasks->options.running_max = options->running_max == 0                     ? 1
                                 : options->running_max > PH_TASKS_RUNNING_MAX ? PH_TASKS_RUNNING_MAX
                                                                               : options->running_max;
    tasks->db = options->admin->db;
    tasks->clock = options->admin->clock;
    tasks->log = options->admin->log;
    tasks->node = (struct ph_node){.id = ph_uuid_gen_dated(options->ids),
                                   .ids = options->ids,
                                   .db = tasks->db,
                                   .clock = tasks->clock,
                                   .log = tasks->log,
                                   .retries = ph_retries_new(&(struct ph_retries_options){tasks->log})};
    pthread_mutex_init(&tasks->lock, NULL);
    tasks->keeper = ph_tasks_keeper_new(tasks);
    const int result = ph_periodic_start(tasks->keeper, err);
    if (result != PH_OK) {
        ph_tasks_free(&tasks);
    }
    *out_tasks = tasks;
    return result;
}

void ph_tasks_stop(struct ph_tasks *tasks)
{
    pthread_mutex_lock(&tasks->lock);
    ph_periodic_stop(tasks->keeper);
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        if (tasks->slots[i].run != NULL) {
            ph_task_run_end_early(tasks->slots[i].run);
        }
    }
    pthread_mutex_unlock(&tasks->lock);
}

bool ph_tasks_are_stopping(struct ph_tasks *tasks)
{
    return ph_periodic_is_stopping(tasks->keeper);
}

void ph_tasks_free(struct ph_tasks **tasks_ptr)
{
    struct ph_tasks *tasks = *tasks_ptr;
    *tasks_ptr = NULL;
    if (tasks == NULL) {
        return;
    }
    ph_tasks_stop(tasks);
    ph_periodic_free(&tasks->keeper);
    ph_retries_stop(tasks->node.retries);
    ph_retries_free(&tasks->node.retries);
    pthread_mutex_destroy(&tasks->lock);
    free(tasks);
}

void ph_tasks_look(struct ph_tasks *tasks)
{
    ph_periodic_wake(tasks->keeper);
}

/* ---- For others ---- */

/* Says when it was done last: of that its schedule and the figures speak, whatever else was done since. */
static bool is_last_of_its_kind(const struct ph_task_row *rows, const struct ph_task_row *row, int64_t now_ms)
{
    if (row->state != PH_TASK_COMPLETED || !ph_schedule_has(row->operation, row->arguments)) {
        return false;
    }
    struct ph_scrub_part part;
    if (ph_scrub_part_parse(row->arguments, &part)) {
        return part.round_ms >= ph_scrub_completed_round(rows, row->operation, now_ms);
    }
    for (const struct ph_task_row *other = rows; other != NULL; other = other->next) {
        if (other->state == PH_TASK_COMPLETED && ph_bytes_eq(other->operation, row->operation) &&
            ph_bytes_eq(other->arguments, row->arguments) && other->ended_ms > row->ended_ms &&
            !ph_is_future(other->ended_ms, now_ms)) {
            return false;
        }
    }
    return true;
}

struct tally {
    unsigned own;
    unsigned all;
};

/* The site has MAX to itself. The customers share it, but each one always has a tenth. */
static bool is_used_up(const struct tally *tally, struct ph_bytes submitter, unsigned max)
{
    return submitter.len == 0 ? tally->own >= max : tally->all >= max && tally->own >= max / 10;
}

static bool is_of(struct ph_tasks *tasks, const struct ph_task_row *row, struct ph_bytes submitter,
                  struct ph_arena *arena)
{
    return ph_bytes_eq(ph_task_submitter(tasks->options.admin->accounts, row->arguments, arena), submitter);
}

/* Adds to PLAN the removal of old history, and of the surplus history of ADDED's submitter. PH_ELIMIT: too many of their tasks wait. */
static int make_room(struct ph_tasks *tasks, const struct ph_task_row *added, struct ph_plan *plan,
                     struct ph_error *err)
{
    struct ph_task_row *rows = NULL;
    int result = ph_store_task_list(tasks->db, plan->arena, &rows, err);
    const int64_t trusted_ms = ph_trusted_ms(tasks->db, tasks->clock);
    const struct ph_bytes submitter =
        ph_task_submitter(tasks->options.admin->accounts, added->arguments, plan->arena);
    struct tally open = {0};
    struct tally ended = {0};
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct tally *tally = ph_task_row_has_ended(row) ? &ended : &open;
        tally->all++;
        tally->own += is_of(tasks, row, submitter, plan->arena) ? 1 : 0;
    }
    const char *subject = ph_arena_printf(plan->arena, "tasks %s", ph_arena_strdup(plan->arena, submitter));
    if (result == PH_OK && is_used_up(&open, submitter, OPEN_MAX)) {
        ph_problem_raise(
            tasks->log,
            &(struct ph_problem){
                PH_PROBLEM_SHARE_USED, "a task was refused, because too many are queued", subject,
                ph_arena_strdup(plan->arena, ph_task_first_domain(added->arguments, plan->arena))});
        return ph_fail(err, PH_ELIMIT, "too many tasks: %u are already queued; wait for them, or cancel some",
                       open.own);
    }
    ph_problem_clear(tasks->log, PH_PROBLEM_SHARE_USED, subject);
    for (const struct ph_task_row *row = rows; result == PH_OK && row != NULL; row = row->next) {
        const bool is_old = trusted_ms - row->ended_ms > HISTORY_MS;
        const bool is_own = is_of(tasks, row, submitter, plan->arena);
        if (ph_task_row_has_ended(row) &&
            (is_old || (is_own && is_used_up(&ended, submitter, HISTORY_MAX))) &&
            !is_last_of_its_kind(rows, row, ph_tasks_now_ms(tasks))) {
            ph_store_task_remove(plan, &row->id);
            ended.all--;
            ended.own -= is_own ? 1 : 0;
        }
    }
    return result;
}

/* A task can run after its account was renamed, or after the address has changed hands. */
static char *stored_arguments(const struct ph_admin *admin, const char *operation, const json_t *arguments)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_id account = ph_admin_resolve(admin, operation, arguments, &arena).id;
    json_auto_t *stored = json_deep_copy(arguments);
    if (ph_id_is_set(account)) {
        json_object_set_new(stored, PH_TASK_ACCOUNT, ph_json_string(account.text));
    }
    return json_dumps(stored, JSON_COMPACT);
}

int ph_tasks_submit(struct ph_tasks *tasks, const char *operation, const json_t *arguments,
                    struct ph_uuid *out_id, struct ph_error *err)
{
    int result = ph_admin_rehearse(tasks->options.admin, operation, arguments, err);
    if (result != PH_OK) {
        return result;
    }
    char *text = stored_arguments(tasks->options.admin, operation, arguments);
    if (text == NULL) {
        return ph_fail(err, PH_EINVALID, "expected an object of arguments");
    }
    struct ph_scrub_part part;
    const bool is_for_any_server = ph_scrub_part_parse(ph_bytes_str(text), &part);
    const struct ph_task_row row = {
        .id = ph_uuid_gen_dated(tasks->options.ids),
        .operation = ph_bytes_str(operation),
        .arguments = ph_bytes_str(text),
        .submitted_from = ph_bytes_str(tasks->options.hostname),
        .state = PH_TASK_WAITING,
        .node = tasks->node.id,
        .heartbeat_ms = is_for_any_server ? 0 : ph_tasks_now_ms(tasks),
    };
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    result = make_room(tasks, &row, &plan, err);
    if (result == PH_OK) {
        ph_store_task_put(&plan, &row);
        result = ph_db_apply(tasks->db, &plan, err);
    }
    ph_arena_fini(&arena);
    free(text);
    if (result == PH_OK) {
        *out_id = row.id;
        ph_tasks_look(tasks);
    }
    return result;
}

int ph_tasks_forget(struct ph_tasks *tasks, int64_t age_ms, uint64_t *out_count, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_task_row *rows = NULL;
    const int64_t before_ms = ph_trusted_ms(tasks->db, tasks->clock) - age_ms;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    int result = ph_store_task_list(tasks->db, &arena, &rows, err);
    *out_count = 0;
    for (const struct ph_task_row *row = rows; result == PH_OK && row != NULL; row = row->next) {
        if (ph_task_row_has_ended(row) && (int64_t)(ph_uuid_unix_us(&row->id) / 1000) < before_ms &&
            !is_last_of_its_kind(rows, row, ph_tasks_now_ms(tasks))) {
            ph_store_task_remove(&plan, &row->id);
            ++*out_count;
        }
    }
    if (result == PH_OK && *out_count > 0) {
        result = ph_db_apply(tasks->db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

char *ph_tasks_information(struct ph_tasks *tasks, const struct ph_uuid *id)
{
    char *information = NULL;
    pthread_mutex_lock(&tasks->lock);
    for (unsigned i = 0; i < tasks->options.running_max; i++) {
        const struct ph_task_slot *slot = &tasks->slots[i];
        if (slot->run != NULL && ph_uuid_eq(&slot->row.id, id)) {
            information = ph_task_run_information(slot->run);
        }
    }
    pthread_mutex_unlock(&tasks->lock);
    return information;
}

const char *ph_tasks_hostname(const struct ph_tasks *tasks)
{
    return tasks->options.hostname;
}

const struct ph_uuid *ph_tasks_process(const struct ph_tasks *tasks)
{
    return &tasks->node.id;
}
