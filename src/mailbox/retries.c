/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/retries.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/periodic.h"

enum { QUEUED_BYTES_MAX = 16 << 20, PAUSE_MS = 1000 };

struct ph_retries {
    const struct ph_log *log;
    struct ph_periodic *job;
    pthread_mutex_t lock;
    struct ph_cond changed; /* nothing is expected any more */
    bool is_stopping;
    bool has_given_up; /* an attempt failed while stopping */
    unsigned expected;
    size_t bytes;
    struct ph_retry *first; /* by due time */
    struct ph_retry *last;
};

static bool is_temporary(int result)
{
    return result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME || result == PH_EBUSY;
}

static void give_up(const struct ph_retries *retries, struct ph_retry *retry, const char *reason)
{
    ph_log_event(retries->log, PH_LOG_WARNING, "cleanup-abandoned", "could not %s: %s", retry->what, reason);
    free(retry);
}

/* Called with the lock. */
static void insert(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms)
{
    retry->due_us = ph_after_ms(delay_ms);
    struct ph_retry **at = retries->first != NULL && retries->last->due_us <= retry->due_us
                               ? &retries->last->next
                               : &retries->first;
    while (*at != NULL && (*at)->due_us <= retry->due_us) {
        at = &(*at)->next;
    }
    retry->next = *at;
    *at = retry;
    retries->last = retry->next == NULL ? retry : retries->last;
    retries->bytes += retry->bytes;
}

/* Runs the first entry. Called with the lock, which is released in the meantime. */
static int run_first(struct ph_retries *retries, struct ph_error *err)
{
    struct ph_retry *retry = retries->first;
    const char *obstacle = ph_periodic_is_overdue(retries->job) ? "the time for the shutdown is up"
                           : retries->has_given_up              ? "the store does not answer"
                                                                : NULL;
    retries->first = retry->next;
    retries->bytes -= retry->bytes;
    pthread_mutex_unlock(&retries->lock);
    const int result =
        obstacle == NULL ? retry->attempt(retry, err) : ph_fail(err, PH_EUNAVAILABLE, "%s", obstacle);
    pthread_mutex_lock(&retries->lock);
    if (!retries->is_stopping && is_temporary(result)) {
        insert(retries, retry, PAUSE_MS);
    } else if (result != PH_OK) {
        give_up(retries, retry, err->text);
    } else if (!retries->is_stopping && retry->again_ms != 0) {
        insert(retries, retry, retry->again_ms);
        retry->again_ms = 0;
    } else {
        free(retry);
    }
    retries->has_given_up = retries->is_stopping && is_temporary(result);
    return result;
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_retries *retries = ctx;
    pthread_mutex_lock(&retries->lock);
    const bool is_due = retries->first != NULL && retries->first->due_us <= ph_now_us();
    const int result = is_due ? run_first(retries, err) : PH_PERIODIC_IDLE;
    ph_periodic_set_next(retries->job, retries->first == NULL ? PH_NEVER : retries->first->due_us);
    pthread_mutex_unlock(&retries->lock);
    return result;
}

static void drain(void *ctx)
{
    struct ph_retries *retries = ctx;
    pthread_mutex_lock(&retries->lock);
    while (retries->first != NULL) {
        (void)run_first(retries, &(struct ph_error){0});
    }
    pthread_mutex_unlock(&retries->lock);
}

struct ph_retries *ph_retries_new(const struct ph_log *log)
{
    struct ph_retries *retries = ph_zalloc(sizeof *retries);
    retries->log = log;
    retries->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "retries", .run = run, .finish = drain, .ctx = retries, .log = log});
    pthread_mutex_init(&retries->lock, NULL);
    ph_cond_init(&retries->changed);
    return retries;
}

void ph_retries_add(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms)
{
    pthread_mutex_lock(&retries->lock);
    if (retries->is_stopping || ph_periodic_start(retries->job, NULL) != PH_OK ||
        retries->bytes + retry->bytes > QUEUED_BYTES_MAX) {
        give_up(retries, retry, retries->is_stopping ? "the process is stopping" : "too much is queued");
    } else {
        insert(retries, retry, delay_ms);
        ph_periodic_wake_at(retries->job, retry->due_us);
    }
    pthread_mutex_unlock(&retries->lock);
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
    retries->is_stopping = true;
    pthread_mutex_unlock(&retries->lock);
    ph_periodic_join(retries->job);
}

void ph_retries_free(struct ph_retries **retries)
{
    if (*retries != NULL) {
        ph_retries_stop(*retries);
        ph_periodic_free(&(*retries)->job);
        ph_cond_fini(&(*retries)->changed);
        pthread_mutex_destroy(&(*retries)->lock);
        free(*retries);
        *retries = NULL;
    }
}
