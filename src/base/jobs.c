/* SPDX-License-Identifier: Apache-2.0 */
#include "base/jobs.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/fair_queue.h"
#include "base/mem.h"
#include "base/thread.h"

struct ph_jobs {
    pthread_mutex_t lock;
    struct ph_cond has_work;
    struct ph_fair_queue queue;
    unsigned queue_max;
    bool is_stopping;
    unsigned thread_count;
    struct ph_thread threads[];
};

static void thread_main(void *arg)
{
    struct ph_jobs *jobs = arg;
    pthread_mutex_lock(&jobs->lock);
    for (;;) {
        struct ph_owners owners;
        struct ph_job *job = ph_fair_queue_pop(&jobs->queue, &owners);
        if (job == NULL && jobs->is_stopping) {
            break; /* a job that waits for a key is left to the thread that holds it */
        }
        if (job == NULL) {
            ph_cond_wait(&jobs->has_work, &jobs->lock);
            continue;
        }
        if (ph_fair_queue_first(&jobs->queue) != NULL) {
            ph_cond_signal(&jobs->has_work);
        }
        pthread_mutex_unlock(&jobs->lock);
        job->run(job);
        pthread_mutex_lock(&jobs->lock);
        ph_fair_queue_release(&jobs->queue, &owners);
    }
    pthread_mutex_unlock(&jobs->lock);
}

int ph_jobs_new(unsigned threads, unsigned queue_max, const char *thread_name, struct ph_jobs **out_jobs,
                struct ph_error *err)
{
    struct ph_jobs *jobs = ph_zalloc(sizeof *jobs + threads * sizeof jobs->threads[0]);
    pthread_mutex_init(&jobs->lock, NULL);
    ph_cond_init(&jobs->has_work);
    jobs->queue_max = queue_max;
    for (unsigned i = 0; i < threads; i++) {
        const int result = ph_thread_start(&jobs->threads[i], thread_name, thread_main, jobs, err);
        if (result != PH_OK) {
            ph_jobs_free(&jobs);
            return result;
        }
        jobs->thread_count++;
    }
    *out_jobs = jobs;
    return PH_OK;
}

void ph_jobs_free(struct ph_jobs **jobs_ptr)
{
    struct ph_jobs *jobs = *jobs_ptr;
    if (jobs == NULL) {
        return;
    }
    pthread_mutex_lock(&jobs->lock);
    jobs->is_stopping = true;
    ph_cond_broadcast(&jobs->has_work);
    pthread_mutex_unlock(&jobs->lock);
    for (unsigned i = 0; i < jobs->thread_count; i++) {
        ph_thread_join(&jobs->threads[i]);
    }
    ph_fair_queue_fini(&jobs->queue);
    ph_cond_fini(&jobs->has_work);
    pthread_mutex_destroy(&jobs->lock);
    free(jobs);
    *jobs_ptr = NULL;
}

int ph_jobs_submit_for(struct ph_jobs *jobs, struct ph_job *job, const struct ph_owners *owners)
{
    pthread_mutex_lock(&jobs->lock);
    const size_t count = jobs->queue.count;
    const bool is_accepted =
        !jobs->is_stopping && (count < jobs->queue_max || (count / 2 < jobs->queue_max &&
                                                           ph_fair_queue_is_newcomer(&jobs->queue, owners)));
    if (is_accepted) {
        ph_fair_queue_push(&jobs->queue, job, owners);
        ph_cond_signal(&jobs->has_work);
    }
    pthread_mutex_unlock(&jobs->lock);
    return is_accepted ? PH_OK : PH_EBUSY;
}

int ph_jobs_submit(struct ph_jobs *jobs, struct ph_job *job)
{
    return ph_jobs_submit_for(jobs, job, NULL);
}

unsigned ph_jobs_waiting(struct ph_jobs *jobs)
{
    pthread_mutex_lock(&jobs->lock);
    unsigned waiting = (unsigned)jobs->queue.count;
    pthread_mutex_unlock(&jobs->lock);
    return waiting;
}
