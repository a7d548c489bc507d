/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tasks: operations that the server does by itself, with nobody waiting. Their rows (store/task_row.h) outlive the server:
 * one that stops or is killed goes on with them when it starts again, each from where its operation noted how far it was.
 *
 * Few run at a time, the others wait for the turn of their submitter (task_share.h). Two of the same operation never run at once (but for one
 * that comes round by itself beside one that somebody asked for), in the whole cluster: a row of the lock across nodes (mailbox/node_lock.h) that dies of itself says who has it. A task
 * belongs to the server that it was submitted to, as long as that says that it lives; any other takes it over then. Between
 * datacenters the lock is advisory, and an operation that may be a task bears to run twice.
 *
 * Threads: any. The rows of what runs are written by one thread, so a task that has ended in its row has ended.
 */
#ifndef PH_ADMIN_TASKS_H
#define PH_ADMIN_TASKS_H

#include "admin/core/operations.h"

struct ph_tasks;

struct ph_tasks_options {
    struct ph_admin *admin; /* what their operations work on */
    struct ph_uuid_gen *ids;
    const char *hostname;
    unsigned running_max; /* 0: 1 */
};

/* Begins with what an earlier process left. */
int ph_tasks_new(const struct ph_tasks_options *options, struct ph_tasks **out_tasks,
                 struct ph_error *err) PH_MUST_USE;
/* Returns at once: nothing new begins, and what runs ends soon, to be gone on with by another process. */
void ph_tasks_stop(struct ph_tasks *tasks);
bool ph_tasks_are_stopping(struct ph_tasks *tasks);
/* Waits for that. */
void ph_tasks_free(struct ph_tasks **tasks);

/* ARGUMENTS as operations take them. What could not even begin is refused as ph_admin_rehearse says; PH_ELIMIT: too many wait. */
int ph_tasks_submit(struct ph_tasks *tasks, const char *operation, const json_t *arguments,
                    struct ph_uuid *out_id, struct ph_error *err) PH_MUST_USE;
/* Removes from the history what was submitted longer ago than AGE_MS and has ended; the last that a schedule goes by stays. */
int ph_tasks_forget(struct ph_tasks *tasks, int64_t age_ms, uint64_t *out_count,
                    struct ph_error *err) PH_MUST_USE;
/* To be called when a row was changed that it may have to heed: it is canceled. */
void ph_tasks_look(struct ph_tasks *tasks);

/* The newest there is of a task that runs here, as its row has it some seconds later: a JSON text that the caller frees.
 * NULL: it does not run here. */
char *ph_tasks_information(struct ph_tasks *tasks, const struct ph_uuid *id);
/* Of this process, in the whole cluster. */
const struct ph_uuid *ph_tasks_process(const struct ph_tasks *tasks);
/* This server's, for who cancels. */
const char *ph_tasks_hostname(const struct ph_tasks *tasks);

#endif
