/* SPDX-License-Identifier: Apache-2.0 */
/* The tasks that recur, and when they last ran. admin/operations/scheduler/schedule.h submits them. Threads: any. */
#ifndef PH_ADMIN_TASKS_RECURRING_H
#define PH_ADMIN_TASKS_RECURRING_H

#include "admin/core/operations.h"
#include "store/task_row.h"

#define PH_TASK_DAY_MS (INT64_C(24) * 3600 * 1000)

enum ph_task_where { PH_TASK_ANYWHERE, PH_TASK_ON_SQLITE, PH_TASK_ON_CASSANDRA, PH_TASK_BESIDE_JAMES };

struct ph_recurring_task {
    const char *operation;
    const char *arguments; /* JSON */
    enum ph_task_where where;
    bool (*is_needed)(const struct ph_admin *admin); /* of a daily task; NULL: a scrub */
};

extern const struct ph_recurring_task ph_recurring_tasks[];
extern const size_t ph_recurring_task_count;

bool ph_recurring_task_is(const struct ph_recurring_task *task, struct ph_bytes operation,
                          struct ph_bytes arguments);
/* Returns 0 if TASK never runs on this store. */
int64_t ph_recurring_task_interval_ms(const struct ph_admin *admin, const struct ph_recurring_task *task);
int64_t ph_task_submitted_ms(const struct ph_task_row *row);

/* Reports whether a task is a recurring one, or a part of a scrub. */
bool ph_schedule_has(struct ph_bytes operation, struct ph_bytes arguments);
/* Calls EACH for every scrub of this store, with the start of its last completed run. Without one, that is the submission of the
 * first run or the start of this server, whichever is earlier. ROWS are all tasks. */
void ph_schedule_looks(const struct ph_admin *admin, const struct ph_task_row *rows,
                       void (*each)(void *ctx, const char *operation, int64_t since_ms), void *ctx);

#endif
