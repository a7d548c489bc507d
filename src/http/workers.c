/* SPDX-License-Identifier: Apache-2.0 */
#include "http/workers.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"

enum { IDLE_MS = 2000 };
/* Opening a resolver takes 256 KiB in libunbound, and ThreadSanitizer reserves 768 KiB. Below 2 MiB, no stack gets a huge page. */
enum { STACK_BYTES = 1792 * 1024 };

struct sleeper {
    LIST_ENTRY(sleeper) link;
    struct ph_cond woken;
    bool is_woken;
};

struct ph_http_workers {
    const char *name;
    unsigned threads_max;
    pthread_mutex_t lock; /* for the rest */
    struct ph_cond all_exited;
    struct ph_fair_queue queue;
    LIST_HEAD(, sleeper) sleepers; /* most recent first, so that surplus threads time out */
    unsigned threads;
    bool is_starting; /* a thread was created or woken, and has not checked the queue yet */
    bool is_stopping;
    struct ph_thread exited; /* joined by the next thread that exits, or by ph_http_workers_free */
};

static void work(void *ctx);

/* Locked. */
static int add_thread(struct ph_http_workers *workers, struct ph_error *err)
{
    struct ph_thread thread = {.stack_bytes = STACK_BYTES};
    PH_TRY(ph_thread_start(&thread, workers->name, work, workers, err));
    workers->threads++;
    workers->is_starting = true;
    return PH_OK;
}

/* Starts one thread at a time, which then starts the next: a burst of short jobs needs few threads. Locked. */
static void find_thread(struct ph_http_workers *workers)
{
    struct sleeper *sleeper = LIST_FIRST(&workers->sleepers);
    if (workers->queue.count == 0 || workers->is_starting) {
        return;
    }
    if (sleeper != NULL) {
        LIST_REMOVE(sleeper, link);
        sleeper->is_woken = true;
        workers->is_starting = true;
        ph_cond_signal(&sleeper->woken);
    } else if (workers->threads < workers->threads_max) {
        (void)add_thread(workers, NULL); /* on failure the job waits for a running thread */
    }
}

/* Returns false if the thread is no longer needed. Locked. */
static bool wait_for_job(struct ph_http_workers *workers, struct sleeper *self)
{
    const uint64_t until_us = ph_after_ms(IDLE_MS);
    self->is_woken = false;
    LIST_INSERT_HEAD(&workers->sleepers, self, link);
    while (!self->is_woken && !workers->is_stopping &&
           ph_cond_wait_until(&self->woken, &workers->lock, until_us)) {
    }
    if (self->is_woken) {
        workers->is_starting = false;
        return true;
    }
    LIST_REMOVE(self, link);
    return workers->queue.count > 0 || workers->threads == 1;
}

/* Locked, except while the job runs. */
static void run_first(struct ph_http_workers *workers)
{
    const struct ph_http_job job = *(struct ph_http_job *)ph_fair_queue_pop(&workers->queue, NULL);
    find_thread(workers);
    pthread_mutex_unlock(&workers->lock);
    job.run(job.ctx);
    pthread_mutex_lock(&workers->lock);
}

static void work(void *ctx)
{
    struct ph_http_workers *workers = ctx;
    struct sleeper self = {.is_woken = false};
    ph_cond_init(&self.woken);
    pthread_mutex_lock(&workers->lock);
    workers->is_starting = false;
    do {
        while (workers->queue.count > 0) {
            run_first(workers);
        }
    } while (!workers->is_stopping && wait_for_job(workers, &self));
    struct ph_thread previous = workers->exited;
    workers->exited = ph_thread_self();
    if (--workers->threads == 0) {
        ph_cond_signal(&workers->all_exited);
    }
    pthread_mutex_unlock(&workers->lock);
    ph_cond_fini(&self.woken);
    ph_thread_join(&previous);
}

void ph_http_workers_submit(struct ph_http_workers *workers, struct ph_http_job *job)
{
    pthread_mutex_lock(&workers->lock);
    ph_fair_queue_push(&workers->queue, job, &job->owners);
    find_thread(workers);
    pthread_mutex_unlock(&workers->lock);
}

int ph_http_workers_new(const char *name, unsigned threads_max, struct ph_http_workers **out_workers,
                        struct ph_error *err)
{
    struct ph_http_workers *workers = ph_zalloc(sizeof *workers);
    workers->name = name;
    workers->threads_max = threads_max;
    pthread_mutex_init(&workers->lock, NULL);
    ph_cond_init(&workers->all_exited);
    pthread_mutex_lock(&workers->lock);
    const int result = add_thread(workers, err);
    pthread_mutex_unlock(&workers->lock);
    if (result != PH_OK) {
        ph_http_workers_free(&workers);
    }
    *out_workers = workers;
    return result;
}

void ph_http_workers_free(struct ph_http_workers **workers_ptr)
{
    struct ph_http_workers *workers = *workers_ptr;
    struct sleeper *sleeper = NULL;
    if (workers == NULL) {
        return;
    }
    pthread_mutex_lock(&workers->lock);
    workers->is_stopping = true;
    LIST_FOREACH(sleeper, &workers->sleepers, link)
    {
        ph_cond_signal(&sleeper->woken);
    }
    while (workers->threads > 0) {
        ph_cond_wait(&workers->all_exited, &workers->lock);
    }
    pthread_mutex_unlock(&workers->lock);
    ph_thread_join(&workers->exited);
    ph_fair_queue_fini(&workers->queue);
    ph_cond_fini(&workers->all_exited);
    pthread_mutex_destroy(&workers->lock);
    free(workers);
    *workers_ptr = NULL;
}
