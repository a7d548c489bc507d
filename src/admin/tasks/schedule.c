/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/tasks/schedule.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "admin/health/erasure_state.h"
#include "base/future.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "delivery/policy/rules.h"
#include "store/task_row.h"
#include "task/previews.h"
#include "task/repair/scrub_parts.h"

enum { LOOK_SECONDS = 3600 };
static const int64_t DAY_MS = INT64_C(24) * 3600 * 1000;

struct ph_schedule {
    struct ph_schedule_options options;
    struct ph_periodic *job;
    struct ph_error refusal; /* of the last task that this run could not submit */
    uint32_t settled;        /* a bit for each upgrade that was found unnecessary */
};

/* ---- What is due ---- */

enum where { ANYWHERE, ON_SQLITE, ON_CASSANDRA, BESIDE_JAMES };

/* A legal hold fills the vault even if it is off. */
static bool has_vault(const struct ph_admin *admin)
{
    return admin->vault_days > 0 ||
           (admin->accounts != NULL &&
            ph_account_state_is_used(ph_accounts_states(admin->accounts), PH_ACCOUNT_HOLD_ENDED));
}

static bool has_retention_rules(const struct ph_admin *admin)
{
    return admin->accounts != NULL && ph_rules_exist(admin->accounts, PH_RULE_RETENTION);
}

static bool has_old_previews(const struct ph_admin *admin)
{
    return admin->mailboxes != NULL && ph_previews_are_due(admin->mailboxes);
}

static const struct duty {
    const char *operation;
    const char *arguments; /* JSON */
    enum where where;
    bool (*is_needed)(const struct ph_admin *admin); /* of a daily task; NULL: a scrub */
    bool is_upgrade; /* once it is not needed, this process does not ask again */
} duties[] = {
    {"deleted purge", "{}", ANYWHERE, has_vault},
    {"retention apply", "{}", ANYWHERE, has_retention_rules},
    {"erase", "{}", ANYWHERE, ph_erasure_is_due},
    {"denormalize-metadata", "{}", ANYWHERE, has_old_previews, true},
    /* Slowly: what is wrong has been so for days. */
    {"check", "{\"repair\":true,\"scrub\":true}", ON_SQLITE, NULL},
    {"fix-pop3-inconsistencies", "{\"scrub\":true}", ON_CASSANDRA, NULL},
    {"solve-mailbox-inconsistencies", "{\"scrub\":true}", ON_CASSANDRA, NULL},
    {"solve-message-inconsistencies", "{\"scrub\":true}", ON_CASSANDRA, NULL},
    {"recompute-counters", "{\"scrub\":true}", BESIDE_JAMES, NULL},
};

static int64_t submitted_ms(const struct ph_task_row *row)
{
    return (int64_t)(ph_uuid_unix_us(&row->id) / 1000);
}

static bool is_same(const struct duty *duty, struct ph_bytes operation, struct ph_bytes arguments)
{
    return ph_bytes_eq(operation, ph_bytes_str(duty->operation)) &&
           ph_bytes_eq(arguments, ph_bytes_str(duty->arguments));
}

static bool is_part_of(const struct duty *duty, const struct ph_task_row *row, struct ph_scrub_part *out_part)
{
    return ph_bytes_eq(row->operation, ph_bytes_str(duty->operation)) &&
           ph_scrub_part_parse(row->arguments, out_part);
}

bool ph_schedule_has(struct ph_bytes operation, struct ph_bytes arguments)
{
    struct ph_scrub_part part;
    if (ph_scrub_part_parse(arguments, &part)) {
        return true;
    }
    for (size_t i = 0; i < sizeof duties / sizeof duties[0]; i++) {
        if (is_same(&duties[i], operation, arguments)) {
            return true;
        }
    }
    return false;
}

/* 0: never. */
static int64_t interval_ms(const struct ph_admin *admin, const struct duty *duty)
{
    const struct ph_db_traits *traits = ph_db_traits(admin->db);
    if ((duty->where != ANYWHERE && (duty->where == ON_SQLITE) != traits->is_local) ||
        (duty->where == BESIDE_JAMES && !traits->is_shared)) {
        return 0;
    }
    unsigned days = duty->is_needed != NULL ? (duty->is_needed(admin) ? 1 : 0) : admin->scrub_days;
    return days * DAY_MS;
}

/* Whether the same is under way, or was done within the interval; what failed or was canceled is tried again after a day. Who only looks, or does a
 * part of it, has not done it. */
static bool is_done_lately(const struct ph_schedule *schedule, const struct duty *duty,
                           const struct ph_task_row *rows, int64_t interval)
{
    int64_t now_ms = (int64_t)(ph_real_us(schedule->options.admin->clock) / 1000);
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        int64_t pause = row->state == PH_TASK_COMPLETED || interval < DAY_MS ? interval : DAY_MS;
        if (is_same(duty, row->operation, row->arguments) &&
            (!ph_task_row_has_ended(row) || ph_is_recent(submitted_ms(row), now_ms, pause))) {
            return true;
        }
    }
    return false;
}

/* Takes the reference to ARGUMENTS. */
static void submit(struct ph_schedule *schedule, const struct duty *duty, json_t *arguments)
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
static void submit_parts(struct ph_schedule *schedule, const struct duty *duty,
                         const struct ph_task_row *rows, struct ph_scrub_part round, int64_t now_ms)
{
    bool is_covered[PH_SCRUB_PARTS_MAX + 1] = {false};
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct ph_scrub_part part;
        if (is_part_of(duty, row, &part) && part.round_ms == round.round_ms) {
            is_covered[part.part] |= row->state == PH_TASK_COMPLETED || !ph_task_row_has_ended(row) ||
                                     ph_is_recent(submitted_ms(row), now_ms, DAY_MS);
        }
    }
    for (round.part = 1; round.part <= round.parts; round.part++) {
        if (!is_covered[round.part]) {
            submit(schedule, duty, ph_scrub_part_arguments(&round));
        }
    }
}

/* A round of parts lasts for the interval, or until its last task has ended. */
static void submit_if_due(struct ph_schedule *schedule, const struct duty *duty,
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
    for (size_t i = 0; result == PH_OK && i < sizeof duties / sizeof duties[0]; i++) {
        int64_t interval =
            (schedule->settled >> i & 1U) != 0 ? 0 : interval_ms(schedule->options.admin, &duties[i]);
        schedule->settled |= (uint32_t)(duties[i].is_upgrade && interval == 0) << i;
        if (interval > 0) {
            submit_if_due(schedule, &duties[i], rows, interval);
        }
    }
    ph_arena_fini(&arena);
    return result != PH_OK ? result : ph_fail(err, schedule->refusal.code, "%s", schedule->refusal.text);
}

/* ---- What was done ---- */

/* Of those of the same operation, whoever asked for them. */
static int64_t looked_at_since(const struct ph_admin *admin, const char *operation,
                               const struct ph_task_row *rows)
{
    const int64_t now_ms = ph_real_ms(admin->clock);
    int64_t since_ms = ph_scrub_completed_round(rows, ph_bytes_str(operation), now_ms);
    int64_t first_ms = (int64_t)(admin->started_us / 1000);
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        if (ph_bytes_eq(row->operation, ph_bytes_str(operation)) && !ph_is_future(row->started_ms, now_ms)) {
            first_ms = submitted_ms(row) < first_ms ? submitted_ms(row) : first_ms;
            struct ph_scrub_part part;
            const bool is_whole =
                row->state == PH_TASK_COMPLETED && !ph_scrub_part_parse(row->arguments, &part);
            since_ms = is_whole && row->started_ms > since_ms ? row->started_ms : since_ms;
        }
    }
    return since_ms == 0 ? first_ms : since_ms;
}

void ph_schedule_looks(const struct ph_admin *admin, const struct ph_task_row *rows,
                       void (*each)(void *ctx, const char *operation, int64_t since_ms), void *ctx)
{
    for (size_t i = 0; i < sizeof duties / sizeof duties[0]; i++) {
        if (duties[i].is_needed == NULL && interval_ms(admin, &duties[i]) > 0) {
            each(ctx, duties[i].operation, looked_at_since(admin, duties[i].operation, rows));
        }
    }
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
