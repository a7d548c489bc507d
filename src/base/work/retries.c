/* SPDX-License-Identifier: Apache-2.0 */
/* The entries are a binary heap by due time. Each thread is a background job of the same name, and passes the wake on to an idle one. */
#include "base/work/retries.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/mem.h"
#include "base/periodic.h"

enum { BYTES_MAX = 16 << 20, PAUSE_MS = 1000 };

struct worker {
    struct ph_retries *retries;
    struct ph_periodic *job;
    bool is_busy;
    bool has_failed; /* its job counts as failing */
};

struct ph_retries {
    struct ph_retries_options options;
    pthread_mutex_t lock;   /* of the rest */
    struct ph_cond changed; /* nothing is expected any more */
    bool is_stopping;
    bool has_given_up; /* an attempt failed while stopping */
    unsigned expected;
    size_t bytes;
    size_t failing; /* entries whose last attempt failed */
    uint64_t serial;
    PH_ARRAY(struct ph_retry *) heap;
    struct worker workers[];
};

static bool is_temporary(int result)
{
    return result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME || result == PH_EBUSY;
}

/* ---- These are called with the lock ---- */

static void give_up(const struct ph_retries *retries, struct ph_retry *retry, const struct ph_error *cause)
{
    if (retries->options.drop != NULL) {
        retries->options.drop(retry, cause);
    } else {
        ph_log_event(retries->options.log, PH_LOG_WARNING, "cleanup-abandoned", "could not %s: %s",
                     retry->what, cause->text);
    }
    free(retry);
}

static bool precedes(const struct ph_retry *one, const struct ph_retry *other)
{
    return one->due_us != other->due_us ? one->due_us < other->due_us : one->serial < other->serial;
}

static void insert(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms)
{
    size_t at = retries->heap.count;
    retry->due_us = ph_after_ms(delay_ms);
    retry->serial = ++retries->serial;
    retries->bytes += retry->bytes;
    ph_array_push(&retries->heap, retry);
    struct ph_retry **heap = retries->heap.items;
    for (; at > 0 && precedes(retry, heap[(at - 1) / 2]); at = (at - 1) / 2) {
        heap[at] = heap[(at - 1) / 2];
    }
    heap[at] = retry;
}

static struct ph_retry *take_first(struct ph_retries *retries)
{
    struct ph_retry **heap = retries->heap.items;
    struct ph_retry *first = heap[0];
    const size_t count = --retries->heap.count;
    struct ph_retry *last = heap[count];
    size_t at = 0;
    for (size_t child = 1; child < count; child = (2 * at) + 1) {
        child += child + 1 < count && precedes(heap[child + 1], heap[child]) ? 1 : 0;
        if (precedes(last, heap[child])) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = last;
    retries->bytes -= first->bytes;
    return first;
}

static uint64_t next_due_us(const struct ph_retries *retries)
{
    return retries->heap.count == 0 ? PH_NEVER : retries->heap.items[0]->due_us;
}

/* A busy worker looks at the queue when it is done. */
static void wake_idle_worker(struct ph_retries *retries)
{
    for (unsigned i = 0; retries->heap.count > 0 && i < retries->options.threads; i++) {
        struct worker *worker = &retries->workers[i];
        if (!worker->is_busy && ph_periodic_start(worker->job, NULL) == PH_OK) {
            ph_periodic_wake_at(worker->job, next_due_us(retries));
            return;
        }
    }
}

static void note_result(struct ph_retries *retries, struct ph_retry *retry, int result,
                        const struct ph_error *err)
{
    const struct ph_retries_options *options = &retries->options;
    const bool was_failing = retry->pause_ms != 0;
    const bool is_failing = !retries->is_stopping && is_temporary(result);
    retries->failing += (size_t)is_failing - (size_t)was_failing;
    retries->has_given_up = retries->has_given_up || (retries->is_stopping && is_temporary(result));
    if (is_failing) {
        const unsigned doubled = was_failing ? 2 * retry->pause_ms : options->pause_ms;
        retry->pause_ms = doubled < options->pause_max_ms ? doubled : options->pause_max_ms;
        insert(retries, retry, retry->pause_ms);
    } else if (result != PH_OK) {
        give_up(retries, retry, err);
    } else if (!retries->is_stopping && retry->again_ms != 0) {
        insert(retries, retry, retry->again_ms);
        retry->again_ms = retry->pause_ms = 0;
    } else {
        free(retry);
    }
    for (unsigned i = 0; was_failing && retries->failing == 0 && i < options->threads; i++) {
        if (retries->workers[i].has_failed) {
            ph_periodic_wake(retries->workers[i].job);
        }
    }
}

/* Runs the first entry, and releases the lock in the meantime. */
static int run_first(struct worker *worker, struct ph_error *err)
{
    struct ph_retries *retries = worker->retries;
    struct ph_retry *retry = take_first(retries);
    const char *obstacle = ph_periodic_is_overdue(worker->job) ? "the time for the shutdown is up"
                           : retries->has_given_up             ? "the store does not answer"
                                                               : NULL;
    worker->is_busy = true;
    if (!retries->is_stopping) {
        wake_idle_worker(retries);
    }
    pthread_mutex_unlock(&retries->lock);
    const int result =
        obstacle == NULL ? retry->attempt(retry, err) : ph_fail(err, PH_EUNAVAILABLE, "%s", obstacle);
    pthread_mutex_lock(&retries->lock);
    worker->is_busy = false;
    worker->has_failed = result != PH_OK;
    note_result(retries, retry, result, err);
    return result;
}

/* ---- The jobs ---- */

static int run(void *ctx, struct ph_error *err)
{
    struct worker *worker = ctx;
    struct ph_retries *retries = worker->retries;
    int result = PH_PERIODIC_IDLE;
    pthread_mutex_lock(&retries->lock);
    if (next_due_us(retries) <= ph_now_us()) {
        result = run_first(worker, err);
    } else if (worker->has_failed && retries->failing == 0) { /* another thread has completed its entry */
        worker->has_failed = false;
        result = PH_OK;
    }
    ph_periodic_set_next(worker->job, next_due_us(retries));
    pthread_mutex_unlock(&retries->lock);
    return result;
}

static void drain(void *ctx)
{
    struct worker *worker = ctx;
    struct ph_retries *retries = worker->retries;
    pthread_mutex_lock(&retries->lock);
    while (retries->heap.count > 0) {
        (void)run_first(worker, &(struct ph_error){0});
    }
    pthread_mutex_unlock(&retries->lock);
}

/* ---- For other threads ---- */

struct ph_retries *ph_retries_new(const struct ph_retries_options *options)
{
    struct ph_retries_options own = *options;
    own.name = own.name != NULL ? own.name : "retries";
    own.threads = own.threads != 0 ? own.threads : 1;
    own.bytes_max = own.bytes_max != 0 ? own.bytes_max : BYTES_MAX;
    own.pause_ms = own.pause_ms != 0 ? own.pause_ms : PAUSE_MS;
    own.pause_max_ms = own.pause_max_ms != 0 ? own.pause_max_ms : own.pause_ms;
    struct ph_retries *retries = ph_zalloc(sizeof *retries + (own.threads * sizeof retries->workers[0]));
    retries->options = own;
    for (unsigned i = 0; i < own.threads; i++) {
        struct worker *worker = &retries->workers[i];
        worker->retries = retries;
        worker->job = ph_periodic_new(&(struct ph_periodic_options){
            .name = own.name, .run = run, .finish = drain, .ctx = worker, .log = own.log});
    }
    pthread_mutex_init(&retries->lock, NULL);
    ph_cond_init(&retries->changed);
    return retries;
}

void ph_retries_add(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms)
{
    struct ph_error cause = {0};
    pthread_mutex_lock(&retries->lock);
    int result = retries->is_stopping ? ph_fail(&cause, PH_EUNAVAILABLE, "the process is stopping")
                                      : ph_periodic_start(retries->workers[0].job, &cause);
    if (result == PH_OK && retries->bytes + retry->bytes > retries->options.bytes_max) {
        result = ph_fail(&cause, PH_EBUSY, "too much is queued");
    }
    if (result == PH_OK) {
        retry->pause_ms = 0;
        insert(retries, retry, delay_ms);
        wake_idle_worker(retries);
    } else {
        give_up(retries, retry, &cause);
    }
    pthread_mutex_unlock(&retries->lock);
}

size_t ph_retries_waiting(struct ph_retries *retries)
{
    pthread_mutex_lock(&retries->lock);
    const size_t count = retries->heap.count;
    pthread_mutex_unlock(&retries->lock);
    return count;
}

void ph_retries_expect(struct ph_retries *retries)
{
    pthread_mutex_lock(&retries->lock);
    retries->expected++;
    pthread_mutex_unlock(&retries->lock);
}

void ph_retries_report(struct ph_retries *retries, struct ph_retry *retry, int result)
{
    if (is_temporary(result)) {
        ph_retries_add(retries, retry, 0);
    } else {
        free(retry);
    }
    pthread_mutex_lock(&retries->lock);
    if (--retries->expected == 0) {
        ph_cond_broadcast(&retries->changed);
    }
    pthread_mutex_unlock(&retries->lock);
}

void ph_retries_stop(struct ph_retries *retries)
{
    pthread_mutex_lock(&retries->lock);
    while (retries->expected > 0) {
        ph_cond_wait(&retries->changed, &retries->lock);
    }
    /* All threads help, but no more than there are entries. */
    for (unsigned i = 0; !retries->is_stopping && i < retries->options.threads && i < retries->heap.count;
         i++) {
        (void)!ph_periodic_start(retries->workers[i].job, NULL);
    }
    retries->is_stopping = true;
    pthread_mutex_unlock(&retries->lock);
    for (unsigned i = 0; i < retries->options.threads; i++) {
        ph_periodic_stop(retries->workers[i].job);
    }
    for (unsigned i = 0; i < retries->options.threads; i++) {
        ph_periodic_join(retries->workers[i].job);
    }
}

void ph_retries_free(struct ph_retries **retries)
{
    if (*retries != NULL) {
        ph_retries_stop(*retries);
        for (unsigned i = 0; i < (*retries)->options.threads; i++) {
            ph_periodic_free(&(*retries)->workers[i].job);
        }
        ph_array_fini(&(*retries)->heap);
        ph_cond_fini(&(*retries)->changed);
        pthread_mutex_destroy(&(*retries)->lock);
        free(*retries);
        *retries = NULL;
    }
}
