/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/retries.h"

#include <pthread.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/mem.h"

enum { QUEUED_BYTES_MAX = 16 << 20, PAUSE_MS = 1000, SECOND_US = 1000 * 1000 };

struct ph_retries {
    const struct ph_log *log;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    pthread_t thread;
    bool has_thread;
    bool is_stopping;
    unsigned expected;
    size_t bytes;
    struct ph_retry *first; /* by due time */
    struct ph_retry *last;
};

struct ph_retries *ph_retries_new(const struct ph_log *log)
{
    struct ph_retries *retries = ph_zalloc(sizeof *retries);
    pthread_condattr_t monotonic;
    retries->log = log;
    pthread_mutex_init(&retries->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&retries->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    return retries;
}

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
    retry->due_us = ph_mono_us(&ph_clock_system) + (delay_ms * UINT64_C(1000));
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

/* Runs the first entry. Returns false if it failed while stopping. Called with the lock, which is released in the meantime. */
static bool run_first(struct ph_retries *retries, bool may_try)
{
    struct ph_retry *retry = retries->first;
    struct ph_error err = {0};
    retries->first = retry->next;
    retries->bytes -= retry->bytes;
    pthread_mutex_unlock(&retries->lock);
    const int result =
        may_try ? retry->attempt(retry, &err) : ph_fail(&err, PH_EUNAVAILABLE, "the store does not answer");
    pthread_mutex_lock(&retries->lock);
    if (!retries->is_stopping && is_temporary(result)) {
        insert(retries, retry, PAUSE_MS);
    } else if (result != PH_OK) {
        give_up(retries, retry, err.text);
    } else if (!retries->is_stopping && retry->again_ms != 0) {
        insert(retries, retry, retry->again_ms);
        retry->again_ms = 0;
    } else {
        free(retry);
    }
    return !(retries->is_stopping && is_temporary(result));
}

static void *run(void *arg)
{
    struct ph_retries *retries = arg;
    bool may_try = true;
    pthread_mutex_lock(&retries->lock);
    while (retries->first != NULL || !retries->is_stopping) {
        if (retries->first == NULL) {
            pthread_cond_wait(&retries->changed, &retries->lock);
        } else if (retries->is_stopping || retries->first->due_us <= ph_mono_us(&ph_clock_system)) {
            may_try = run_first(retries, may_try);
        } else {
            const uint64_t due_us = retries->first->due_us;
            const struct timespec until = {(time_t)(due_us / SECOND_US), (long)(due_us % SECOND_US * 1000)};
            (void)pthread_cond_timedwait(&retries->changed, &retries->lock, &until);
        }
    }
    pthread_mutex_unlock(&retries->lock);
    return NULL;
}

void ph_retries_add(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms)
{
    pthread_mutex_lock(&retries->lock);
    if (!retries->has_thread && !retries->is_stopping) {
        retries->has_thread = pthread_create(&retries->thread, NULL, run, retries) == 0;
    }
    if (!retries->has_thread || retries->is_stopping || retries->bytes + retry->bytes > QUEUED_BYTES_MAX) {
        give_up(retries, retry, retries->is_stopping ? "the process is stopping" : "too much is queued");
    } else {
        insert(retries, retry, delay_ms);
        pthread_cond_broadcast(&retries->changed);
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
        pthread_cond_broadcast(&retries->changed);
    }
    pthread_mutex_unlock(&retries->lock);
}

void ph_retries_stop(struct ph_retries *retries)
{
    pthread_mutex_lock(&retries->lock);
    while (retries->expected > 0) {
        pthread_cond_wait(&retries->changed, &retries->lock);
    }
    retries->is_stopping = true;
    pthread_cond_broadcast(&retries->changed);
    pthread_mutex_unlock(&retries->lock);
    if (retries->has_thread) {
        pthread_join(retries->thread, NULL);
    }
}

void ph_retries_free(struct ph_retries **retries)
{
    if (*retries != NULL) {
        pthread_cond_destroy(&(*retries)->changed);
        pthread_mutex_destroy(&(*retries)->lock);
        free(*retries);
        *retries = NULL;
    }
}
