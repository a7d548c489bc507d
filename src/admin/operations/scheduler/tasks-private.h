/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two halves of the keeper of tasks: tasks.c has its life and what others ask of it, tasks_keep.c what its thread does.
 */
#ifndef PH_ADMIN_TASKS_PRIVATE_H
#define PH_ADMIN_TASKS_PRIVATE_H

#include "admin/operations/scheduler/task_run.h"
#include "admin/operations/scheduler/tasks.h"
#include "base/periodic.h"
#include "mailbox/node_lock.h"

enum { PH_TASKS_RUNNING_MAX = 16 };

/* Room for one that runs. */
struct ph_task_slot {
    struct ph_task_run *run; /* NULL: free. Set and freed by the keeper alone, under the lock */
    struct ph_task_row row;
    struct ph_arena arena; /* the row's */
    struct ph_node_lock lock;
    uint64_t beat_ms;
    bool is_canceled;
    bool is_lost; /* another server has taken it */
};

struct ph_tasks {
    struct ph_tasks_options options;
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_log *log;
    struct ph_node node;
    struct ph_periodic *keeper;
    pthread_mutex_t lock;    /* as the slots say */
    struct ph_error trouble; /* the first failure of the keeper's current run */
    struct ph_task_slot slots[PH_TASKS_RUNNING_MAX];
};

static inline int64_t ph_tasks_now_ms(const struct ph_tasks *tasks)
{
    return (int64_t)(ph_real_us(tasks->clock) / 1000);
}

/* Creates the job that starts and supervises tasks. */
struct ph_periodic *ph_tasks_keeper_new(struct ph_tasks *tasks);

#endif
