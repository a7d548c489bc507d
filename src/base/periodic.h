/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A background job: a function that a thread of its own calls after each interval, and whenever the job is woken. The job records
 * its runs and its last error, which `posthouse status` and the metrics show. The function itself logs what is worth logging.
 *
 * Times named `_us` in the functions are deadlines (base/thread.h). A job's lock is the innermost, so a caller may hold its own.
 * Threads: any, unless a function says otherwise. Blocking: only join, free and pause.
 */
#ifndef PH_BASE_PERIODIC_H
#define PH_BASE_PERIODIC_H

#include "base/log.h"
#include "base/thread.h"

struct ph_periodic;

/* The result of a run that had nothing to do. It counts as a success, unless the job is failing. */
enum { PH_PERIODIC_IDLE = 1 };

struct ph_periodic_options {
    const char *name;     /* a constant of at most 15 bytes; operators see it, and it names the thread */
    uint64_t interval_ms; /* from the end of a run to the next; 0: the job runs only on demand */
    bool runs_at_start;   /* otherwise the first run comes after one interval */
    int (*run)(void *ctx, struct ph_error *err); /* returns PH_OK, PH_PERIODIC_IDLE or an error */
    void (*finish)(void *ctx);                   /* the thread's last call; may be NULL */
    void *ctx;
    const struct ph_log *log; /* the job is added to its `jobs`; may be NULL */
};

/* Creates a job without a thread. It can be woken already. */
struct ph_periodic *ph_periodic_new(const struct ph_periodic_options *options);
/* Starts the thread, unless the job was started or stopped before. */
int ph_periodic_start(struct ph_periodic *job, struct ph_error *err) PH_MUST_USE;
/* Reports whether the thread was ever started. */
bool ph_periodic_is_started(struct ph_periodic *job);
/* Asks the job to end. No further run begins. */
void ph_periodic_stop(struct ph_periodic *job);
bool ph_periodic_is_stopping(const struct ph_periodic *job);
/* Stops the job and waits for its thread. Waking it afterwards does nothing. For the owner only. */
void ph_periodic_join(struct ph_periodic *job);
/* Joins and frees the job. *JOB may be NULL. */
void ph_periodic_free(struct ph_periodic **job);

/* Makes a run begin by DUE_US. A run that is in progress does not count, but any later one does, even if it is early. */
void ph_periodic_wake_at(struct ph_periodic *job, uint64_t due_us);

static inline void ph_periodic_wake(struct ph_periodic *job)
{
    ph_periodic_wake_at(job, 0);
}

/* For `run`: replaces the interval once, by DUE_US or PH_NEVER. A wake still applies. */
void ph_periodic_set_next(struct ph_periodic *job, uint64_t due_us);
/* For `run`: sleeps until UNTIL_US, even if the job is woken. Returns false, and early, if the job is stopping. */
bool ph_periodic_pause(struct ph_periodic *job, uint64_t until_us);
/* For `finish`: reports whether it has used up the time of ph_periodics_limit_finish, and should drop the rest of its work. */
bool ph_periodic_is_overdue(const struct ph_periodic *job);

/* ---- The jobs of one server ---- */

/* Times are Unix time, and 0 for never. */
struct ph_periodic_status {
    const char *name;
    uint64_t interval_ms;
    uint64_t runs; /* that have ended */
    uint64_t failures;
    bool is_failing; /* no run has succeeded since the last error */
    uint64_t last_run_us;
    uint64_t last_duration_us;
    uint64_t last_success_us;
    uint64_t last_error_us;
    struct ph_error last_error;
    uint64_t running_us; /* how long the present run has lasted; 0: none is in progress */
};

struct ph_periodics *ph_periodics_new(void);
/* All its jobs must have been freed. */
void ph_periodics_free(struct ph_periodics **jobs);
/* Gives all `finish` functions together LIMIT_MS, from when the next one begins. Without this call there is no limit. */
void ph_periodics_limit_finish(struct ph_periodics *jobs, unsigned limit_ms);
/* Returns that deadline for other work at shutdown, and starts the time if need be. Returns 0 if there is none, or JOBS is NULL. */
uint64_t ph_periodics_finish_by_us(struct ph_periodics *jobs);
/* Returns the started jobs, sorted by name. Jobs of the same name are merged. JOBS may be NULL. The caller frees the result. */
struct ph_periodic_status *ph_periodics_list(struct ph_periodics *jobs, size_t *out_count);

#endif
