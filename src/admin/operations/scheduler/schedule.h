/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Periodic work: the daily purge of the vault, the daily run of the retention rules, and the scrub, which checks and repairs
 * everything that is stored.
 *
 * Each is a task like any other (admin/operations/scheduler/tasks.h), submitted when the last of its kind is old enough. The first look
 * comes an hour after the start, so that a server that starts again and again does nothing else. In a cluster the servers share the large
 * scrubs (task/repair/scrub_parts.h), and one of them runs each other task.
 *
 * A look at everything takes little at a time and long: on Cassandra as long as it has until the next, and it goes on where a server left it. Nobody waits for
 * it who wants the same done at once: the two run side by side.
 */
#ifndef PH_ADMIN_SCHEDULE_H
#define PH_ADMIN_SCHEDULE_H

#include "admin/operations/scheduler/tasks.h"
#include "store/task_row.h"

struct ph_schedule;

struct ph_schedule_options {
    struct ph_admin *admin;
    struct ph_tasks *tasks;
    unsigned look_seconds; /* between two looks at what is due; 0: an hour */
};

int ph_schedule_new(const struct ph_schedule_options *options, struct ph_schedule **out_schedule,
                    struct ph_error *err) PH_MUST_USE;
/* Before the tasks end. */
void ph_schedule_free(struct ph_schedule **schedule);

#endif
