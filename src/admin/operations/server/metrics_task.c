/* SPDX-License-Identifier: Apache-2.0 */
/* How far tasks are and what they found, on all servers of the store, for the operation `metrics`. */
#include "admin/operations/metrics-private.h"
#include "admin/operations/scheduler/schedule.h"
#include "admin/tasks/recurring.h"
#include "base/metric_ids.h"

enum { OPERATION_BYTES = 64 };

void ph_scrape_tasks_begin(struct ph_scrape *scrape)
{
    ph_arena_init(&scrape->arena, 0);
    scrape->has_tasks = ph_store_task_list(scrape->admin->db, &scrape->arena, &scrape->tasks, NULL) == PH_OK;
}

void ph_scrape_tasks_end(struct ph_scrape *scrape)
{
    ph_arena_fini(&scrape->arena);
}

void ph_scrape_tasks(struct ph_scrape *scrape, enum ph_metric metric)
{
    uint64_t waiting = 0;
    uint64_t running = 0;
    for (const struct ph_task_row *row = scrape->tasks; row != NULL; row = row->next) {
        waiting += row->state == PH_TASK_WAITING;
        running += row->state == PH_TASK_IN_PROGRESS;
    }
    if (scrape->has_tasks) {
        ph_scrape_value(scrape, metric, "waiting", waiting);
        ph_scrape_value(scrape, metric, "running", running);
    }
}

/* Whether no later one of the same operation is in the same state. */
static bool is_last(const struct ph_task_row *row)
{
    for (const struct ph_task_row *later = row->next; later != NULL; later = later->next) {
        if (later->state == row->state && ph_bytes_eq(later->operation, row->operation)) {
            return false;
        }
    }
    return true;
}

/* Of a task that runs or has come to its end. */
static void put_figure(struct ph_scrape *scrape, enum ph_metric metric, const struct ph_task_row *row,
                       const char *operation)
{
    json_t *information =
        json_loadb((const char *)row->information.ptr, row->information.len, 0, NULL); /* NULL: none yet */
    const json_t *progress = json_object_get(information, "progress");
    const json_t *figure = metric == PH_METRIC_TASK_FINDINGS ? json_object_get(information, "findingCount")
                           : metric == PH_METRIC_TASK_DONE   ? json_object_get(progress, "done")
                                                             : json_object_get(progress, "secondsLeft");
    if (json_is_integer(figure)) {
        uint64_t number = (uint64_t)json_integer_value(figure);
        ph_scrape_value(scrape, metric, operation,
                        metric == PH_METRIC_TASK_LEFT ? number * UINT64_C(1000000) : number);
    }
    json_decref(information);
}

void ph_scrape_task(struct ph_scrape *scrape, enum ph_metric metric)
{
    bool is_of_ended = metric == PH_METRIC_TASK_COMPLETED || metric == PH_METRIC_TASK_FINDINGS;
    for (const struct ph_task_row *row = scrape->tasks; row != NULL; row = row->next) {
        char operation[OPERATION_BYTES];
        if (row->state != (is_of_ended ? PH_TASK_COMPLETED : PH_TASK_IN_PROGRESS) || !is_last(row)) {
            continue;
        }
        snprintf(operation, sizeof operation, "%.*s", (int)row->operation.len,
                 (const char *)row->operation.ptr);
        if (metric == PH_METRIC_TASK_COMPLETED) {
            ph_scrape_value(scrape, metric, operation, (uint64_t)row->ended_ms * 1000U);
        } else {
            put_figure(scrape, metric, row, operation);
        }
    }
}

static void put_look(void *ctx, const char *operation, int64_t since_ms)
{
    ph_scrape_value(ctx, PH_METRIC_LOOKED_AT, operation, (uint64_t)since_ms * 1000U);
}

void ph_scrape_looks(struct ph_scrape *scrape, enum ph_metric metric)
{
    (void)metric;
    if (scrape->has_tasks) {
        ph_schedule_looks(scrape->admin, scrape->tasks, put_look, scrape);
    }
}
