/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A task while it runs: its operation, on a thread of its own, and what is known of it so far.
 *
 * The thread is told to end by what its operation hears when it next says how far it is, which operations that may be
 * tasks do every second or so.
 * Threads: any but the run's own.
 */
#ifndef PH_ADMIN_TASK_RUN_H
#define PH_ADMIN_TASK_RUN_H

#include "admin/core/operations.h"
#include "store/task_row.h"

struct ph_task_run;

struct ph_task_run_options {
    struct ph_admin *admin;
    const struct ph_task_row *row; /* copied as far as it is needed */
    void (*ended)(void *ctx);      /* called once, by the run's thread */
    void *ctx;
};

int ph_task_run_start(const struct ph_task_run_options *options, struct ph_task_run **out_run,
                      struct ph_error *err) PH_MUST_USE;
/* Waits for the thread. */
void ph_task_run_free(struct ph_task_run **run);

/* It ends soon, before its work is done. */
void ph_task_run_end_early(struct ph_task_run *run);

enum ph_task_run_state { PH_TASK_RUN_GOES_ON, PH_TASK_RUN_DONE, PH_TASK_RUN_FAILED, PH_TASK_RUN_ENDED_EARLY };
enum ph_task_run_state ph_task_run_state(struct ph_task_run *run);

/* Progress, findings, result, error: a JSON text that the caller frees. */
char *ph_task_run_information(struct ph_task_run *run);

#endif
