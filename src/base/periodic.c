/* SPDX-License-Identifier: Apache-2.0 */
/* One deadline stands for the interval and all wakes. It is cleared before a run, so a wake during the run is not lost. */
#include "base/periodic.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/array.h"
#include "base/mem.h"

struct ph_periodic {
    struct ph_periodic_options options;
    struct ph_periodics *list; /* may be NULL */
    LIST_ENTRY(ph_periodic) link;
    struct ph_thread thread;
    bool has_next; /* these three belong to the thread */
    uint64_t next_us;
    uint64_t finish_by_us; /* 0: no limit */
    atomic_bool is_stopping;

    pthread_mutex_t lock; /* for the rest */
    struct ph_cond changed;
    bool is_started;
    uint64_t due_us;
    uint64_t start_us; /* of the present run, or 0 */
    struct ph_periodic_status status;
};

struct ph_periodics {
    atomic_uint finish_ms;             /* 0: no limit */
    atomic_uint_fast64_t finish_by_us; /* 0: no job has begun to finish since the limit was set */
    pthread_mutex_t lock;              /* taken before that of a job */
    LIST_HEAD(, ph_periodic) jobs;
};

/* ---- The thread ---- */

static uint64_t after_interval(const struct ph_periodic *job)
{
    return job->options.interval_ms == 0 ? PH_NEVER : ph_after_ms(job->options.interval_ms);
}

/* Needs the lock. */
static void advance(struct ph_periodic *job, uint64_t due_us)
{
    if (due_us < job->due_us) {
        job->due_us = due_us;
        ph_cond_broadcast(&job->changed);
    }
}

static void record(struct ph_periodic_status *status, int result, const struct ph_error *err,
                   uint64_t duration_us)
{
    status->runs++;
    status->last_run_us = ph_real_us(&ph_clock_system);
    status->last_duration_us = duration_us;
    status->is_failing = result == PH_PERIODIC_IDLE ? status->is_failing : result != PH_OK;
    if (!status->is_failing) {
        status->last_success_us = status->last_run_us;
    } else if (result != PH_PERIODIC_IDLE) {
        status->failures++;
        status->last_error_us = status->last_run_us;
        (void)ph_fail(&status->last_error, result, "%s",
                      err->text[0] == '\0' ? ph_error_name(result) : err->text);
    }
}

static void thread_main(void *arg)
{
    struct ph_periodic *job = arg;
    pthread_mutex_lock(&job->lock);
    while (!ph_periodic_is_stopping(job)) {
        const uint64_t start_us = ph_now_us();
        if (start_us < job->due_us) {
            (void)ph_cond_wait_until(&job->changed, &job->lock, job->due_us);
            continue;
        }
        struct ph_error err = {0};
        job->due_us = PH_NEVER;
        job->has_next = false;
        job->start_us = start_us;
        pthread_mutex_unlock(&job->lock);
        const int result = job->options.run(job->options.ctx, &err);
        pthread_mutex_lock(&job->lock);
        job->start_us = 0;
        record(&job->status, result, &err, ph_now_us() - start_us);
        advance(job, job->has_next ? job->next_us : after_interval(job));
    }
    pthread_mutex_unlock(&job->lock);
    if (job->options.finish != NULL) {
        job->finish_by_us = ph_periodics_finish_by_us(job->list);
        job->options.finish(job->options.ctx);
    }
}

void ph_periodic_wake_at(struct ph_periodic *job, uint64_t due_us)
{
    pthread_mutex_lock(&job->lock);
    advance(job, due_us);
    pthread_mutex_unlock(&job->lock);
}

void ph_periodic_set_next(struct ph_periodic *job, uint64_t due_us)
{
    job->has_next = true;
    job->next_us = due_us;
}

bool ph_periodic_pause(struct ph_periodic *job, uint64_t until_us)
{
    pthread_mutex_lock(&job->lock);
    while (!ph_periodic_is_stopping(job) && ph_cond_wait_until(&job->changed, &job->lock, until_us)) {
    }
    pthread_mutex_unlock(&job->lock);
    return !ph_periodic_is_stopping(job);
}

bool ph_periodic_is_overdue(const struct ph_periodic *job)
{
    return job->finish_by_us != 0 && ph_now_us() >= job->finish_by_us;
}

/* ---- Life cycle ---- */

struct ph_periodic *ph_periodic_new(const struct ph_periodic_options *options)
{
    struct ph_periodic *job = ph_zalloc(sizeof *job);
    job->options = *options;
    job->list = options->log == NULL ? NULL : options->log->jobs;
    job->due_us = PH_NEVER;
    job->status = (struct ph_periodic_status){.name = options->name, .interval_ms = options->interval_ms};
    pthread_mutex_init(&job->lock, NULL);
    ph_cond_init(&job->changed);
    if (job->list != NULL) {
        pthread_mutex_lock(&job->list->lock);
        LIST_INSERT_HEAD(&job->list->jobs, job, link);
        pthread_mutex_unlock(&job->list->lock);
    }
    return job;
}

int ph_periodic_start(struct ph_periodic *job, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&job->lock);
    if (!job->is_started && !ph_periodic_is_stopping(job)) {
        advance(job, job->options.runs_at_start ? 0 : after_interval(job));
        result = ph_thread_start(&job->thread, job->options.name, thread_main, job, err);
        job->is_started = result == PH_OK;
    }
    pthread_mutex_unlock(&job->lock);
    return result;
}

bool ph_periodic_is_started(struct ph_periodic *job)
{
    pthread_mutex_lock(&job->lock);
    const bool is_started = job->is_started;
    pthread_mutex_unlock(&job->lock);
    return is_started;
}

void ph_periodic_stop(struct ph_periodic *job)
{
    pthread_mutex_lock(&job->lock);
    atomic_store(&job->is_stopping, true);
    ph_cond_broadcast(&job->changed);
    pthread_mutex_unlock(&job->lock);
}

bool ph_periodic_is_stopping(const struct ph_periodic *job)
{
    return atomic_load(&job->is_stopping);
}

void ph_periodic_join(struct ph_periodic *job)
{
    ph_periodic_stop(job);
    ph_thread_join(&job->thread);
}

void ph_periodic_free(struct ph_periodic **job_ptr)
{
    struct ph_periodic *job = *job_ptr;
    if (job == NULL) {
        return;
    }
    ph_periodic_join(job);
    *job_ptr = NULL; /* not earlier: the thread reads it */
    if (job->list != NULL) {
        pthread_mutex_lock(&job->list->lock);
        LIST_REMOVE(job, link);
        pthread_mutex_unlock(&job->list->lock);
    }
    ph_cond_fini(&job->changed);
    pthread_mutex_destroy(&job->lock);
    free(job);
}

/* ---- The jobs of one server ---- */

struct ph_periodics *ph_periodics_new(void)
{
    struct ph_periodics *jobs = ph_zalloc(sizeof *jobs);
    pthread_mutex_init(&jobs->lock, NULL);
    return jobs;
}

void ph_periodics_free(struct ph_periodics **jobs)
{
    pthread_mutex_destroy(&(*jobs)->lock);
    free(*jobs);
    *jobs = NULL;
}

void ph_periodics_limit_finish(struct ph_periodics *jobs, unsigned limit_ms)
{
    atomic_store(&jobs->finish_ms, limit_ms);
}

uint64_t ph_periodics_finish_by_us(struct ph_periodics *jobs)
{
    const unsigned limit_ms = jobs == NULL ? 0 : atomic_load(&jobs->finish_ms);
    uint_fast64_t none = 0;
    if (limit_ms == 0) {
        return 0;
    }
    (void)atomic_compare_exchange_strong(&jobs->finish_by_us, &none, ph_after_ms(limit_ms));
    return atomic_load(&jobs->finish_by_us);
}

static void merge(struct ph_periodic_status *sum, const struct ph_periodic_status *one)
{
    sum->runs += one->runs;
    sum->failures += one->failures;
    sum->is_failing = sum->is_failing || one->is_failing;
    sum->running_us = one->running_us > sum->running_us ? one->running_us : sum->running_us;
    if (one->last_run_us > sum->last_run_us) {
        sum->last_run_us = one->last_run_us;
        sum->last_duration_us = one->last_duration_us;
    }
    if (one->last_success_us > sum->last_success_us) {
        sum->last_success_us = one->last_success_us;
    }
    if (one->last_error_us > sum->last_error_us) {
        sum->last_error_us = one->last_error_us;
        sum->last_error = one->last_error;
    }
}

struct ph_periodic_status *ph_periodics_list(struct ph_periodics *jobs, size_t *out_count)
{
    PH_ARRAY(struct ph_periodic_status) list = {0};
    if (jobs != NULL) {
        pthread_mutex_lock(&jobs->lock);
        for (struct ph_periodic *job = LIST_FIRST(&jobs->jobs); job != NULL; job = LIST_NEXT(job, link)) {
            size_t at = 0;
            while (at < list.count && strcmp(list.items[at].name, job->options.name) < 0) {
                at++;
            }
            pthread_mutex_lock(&job->lock);
            job->status.running_us = job->start_us == 0 ? 0 : ph_now_us() - job->start_us;
            if (at < list.count && strcmp(list.items[at].name, job->options.name) == 0) {
                merge(&list.items[at], &job->status);
            } else if (job->is_started) {
                ph_array_insert(&list, at, job->status);
            }
            pthread_mutex_unlock(&job->lock);
        }
        pthread_mutex_unlock(&jobs->lock);
    }
    *out_count = list.count;
    return list.items;
}
