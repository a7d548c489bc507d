/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runner's life cycle and its scheduler thread. The thread takes due messages, records deferrals and runs timers. It
 * waits for nothing else, and without a timer it sleeps until the queue wakes it.
 *
 * The router and the queue may complete their work after ph_runner_free, so each attempt holds a reference to the runner.
 */
#include <limits.h>

#include "base/mem.h"
#include "base/thread.h"
#include "outbound/runner/runner-private.h"
#include "queue/retry_limit.h"

enum {
    JOB_THREADS = 2,
    TAKES_PER_TURN = 256,
    END_WAIT_SECONDS = 5,
    SLEEP_MAX_SECONDS = 60, /* while mail is deferred, in case the wall clock is stepped */
};

/* ---- The bell ---- */

static void ring(void *ctx)
{
    struct ph_runner_bell *bell = ctx;
    pthread_mutex_lock(&bell->lock);
    bool is_news = !bell->has_rung;
    bell->has_rung = true;
    pthread_mutex_unlock(&bell->lock);
    if (is_news) {
        ph_cond_signal(&bell->rung);
    }
}

static void sleep_until(struct ph_runner *runner, uint64_t alarm_us)
{
    struct ph_runner_bell *bell = &runner->bell;
    const uint64_t now_us = ph_runner_now_us(runner);
    pthread_mutex_lock(&bell->lock);
    if (!bell->has_rung && alarm_us == UINT64_MAX) {
        ph_cond_wait(&bell->rung, &bell->lock);
    } else if (!bell->has_rung && alarm_us > now_us) {
        (void)ph_cond_wait_until(&bell->rung, &bell->lock, ph_now_us() + (alarm_us - now_us) + 1);
    }
    bell->has_rung = false;
    pthread_mutex_unlock(&bell->lock);
}

/* ---- For the other files ---- */

void ph_runner_lock(struct ph_runner *runner)
{
    pthread_mutex_lock(&runner->lock);
}

void ph_runner_unlock(struct ph_runner *runner)
{
    ph_destinations_dispatch(runner);
    pthread_mutex_unlock(&runner->lock);
}

void ph_runner_set_alarm(struct ph_runner *runner, uint64_t at_us)
{
    if (at_us < runner->alarm_us) {
        runner->alarm_us = at_us;
        if (!runner->is_scheduling) {
            ring(&runner->bell);
        }
    }
}

bool ph_runner_begin_write(struct ph_runner *runner)
{
    ph_runner_lock(runner);
    const bool is_running = !runner->is_ended;
    runner->writing += is_running;
    ph_runner_unlock(runner);
    return is_running;
}

void ph_runner_end_write(struct ph_runner *runner)
{
    ph_runner_lock(runner);
    if (--runner->writing == 0 && runner->is_stopping) {
        ph_cond_signal(&runner->quiet);
    }
    ph_runner_unlock(runner);
}

bool ph_runner_submit(struct ph_runner *runner, struct ph_job *job, bool is_urgent)
{
    ph_runner_lock(runner);
    bool is_submitted = !runner->is_ended && ph_jobs_submit(runner->jobs[is_urgent], job) == PH_OK;
    runner->writing += is_submitted;
    ph_runner_unlock(runner);
    return is_submitted;
}

void ph_runner_unref(struct ph_runner *runner)
{
    if (atomic_fetch_sub(&runner->references, 1) == 1) {
        ph_map_fini(&runner->destinations, NULL);
        ph_cache_fini(&runner->refusals);
        ph_cond_fini(&runner->quiet);
        pthread_mutex_destroy(&runner->lock);
        ph_cond_fini(&runner->bell.rung);
        pthread_mutex_destroy(&runner->bell.lock);
        free(runner);
    }
}

/* ---- The scheduler ---- */

/* Returns the monotonic time at which to take messages again. */
static uint64_t take_due(struct ph_runner *runner)
{
    uint64_t next_us = 0;
    for (unsigned i = 0; i < TAKES_PER_TURN; i++) {
        struct ph_queue_item *item = ph_queue_take(runner->options.queue, &next_us);
        if (item == NULL && next_us == 0) {
            return UINT64_MAX;
        }
        if (item == NULL) {
            const uint64_t real_us = ph_real_us(runner->options.clock);
            const uint64_t wait_us = next_us > real_us ? next_us - real_us : 0;
            const uint64_t max_us = SLEEP_MAX_SECONDS * PH_RETRY_SECOND_US;
            return ph_runner_now_us(runner) + (wait_us < max_us ? wait_us : max_us);
        }
        ph_attempt_begin(runner, item);
    }
    return 0;
}

/* Called with the lock; returns with it. */
static uint64_t run_turn(struct ph_runner *runner)
{
    runner->is_scheduling = true;
    ph_runner_unlock(runner);
    const uint64_t take_us = take_due(runner);
    ph_batches_record_unsent(runner);
    ph_runner_lock(runner);
    runner->alarm_us = ph_batches_can_record_unsent(runner) ? 0 : take_us;
    ph_outgoing_close_idle(runner);
    ph_destinations_run_timers(runner);
    ph_destinations_dispatch(runner);
    runner->is_scheduling = false;
    return runner->alarm_us;
}

static void schedule(void *ctx)
{
    struct ph_runner *runner = ctx;
    ph_runner_lock(runner);
    while (!runner->is_stopping) {
        const uint64_t alarm_us = runner->is_started ? run_turn(runner) : UINT64_MAX;
        ph_runner_unlock(runner);
        sleep_until(runner, alarm_us);
        ph_runner_lock(runner);
    }
    ph_runner_unlock(runner);
}

/* ---- Life cycle ---- */

int ph_runner_new(const struct ph_runner_options *options, struct ph_runner **out_runner,
                  struct ph_error *err)
{
    struct ph_runner *runner = ph_zalloc(sizeof *runner);
    runner->options = *options;
    runner->references = 1;
    runner->rest_us = UINT64_MAX;
    ph_rand_fill(&ph_rand_system, &runner->hash_key, sizeof runner->hash_key);
    pthread_mutex_init(&runner->bell.lock, NULL);
    ph_cond_init(&runner->bell.rung);
    pthread_mutex_init(&runner->lock, NULL);
    ph_cond_init(&runner->quiet);
    ph_refusals_init(runner);
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < 2; i++) {
        result = ph_jobs_new(JOB_THREADS, UINT_MAX, "ph-bounces", &runner->jobs[i], err);
    }
    if (result == PH_OK) {
        result = ph_thread_start(&runner->thread, "ph-runner", schedule, runner, err);
    }
    if (result == PH_OK) {
        ph_queue_limit_retries(options->queue,
                               options->schedule.max_seconds * (PH_RETRY_SECOND_US / 10 * 11));
        ph_queue_set_wake(options->queue, ring, &runner->bell);
    } else {
        ph_runner_free(&runner);
    }
    *out_runner = runner;
    return result;
}

void ph_runner_start(struct ph_runner *runner)
{
    ph_runner_retry_resumed(runner);
    ph_runner_lock(runner);
    runner->is_started = true;
    ph_runner_unlock(runner);
    ring(&runner->bell);
}

void ph_runner_stop(struct ph_runner *runner)
{
    ph_runner_lock(runner);
    runner->is_stopping = true;
    ph_outgoing_close_idle(runner);
    ph_runner_unlock(runner);
    ring(&runner->bell);
}

static void await_writes(struct ph_runner *runner)
{
    const uint64_t deadline_us = ph_after_ms(END_WAIT_SECONDS * 1000);
    ph_runner_lock(runner);
    while (runner->writing > 0 && ph_cond_wait_until(&runner->quiet, &runner->lock, deadline_us)) {
    }
    runner->is_ended = true;
    ph_runner_unlock(runner);
}

static void abandon_batches(struct ph_runner *runner)
{
    ph_runner_lock(runner);
    ph_destinations_abandon(runner);
    for (struct ph_link *link; (link = ph_fair_pop(&runner->unsent)) != NULL;) {
        ph_runner_unlock(runner);
        ph_batch_end(PH_OWNER(link, struct ph_batch, link));
        ph_runner_lock(runner);
    }
    ph_runner_unlock(runner);
}

void ph_runner_free(struct ph_runner **runner_ptr)
{
    struct ph_runner *runner = *runner_ptr;
    if (runner == NULL) {
        return;
    }
    *runner_ptr = NULL;
    ph_queue_set_wake(runner->options.queue, NULL, NULL);
    ph_runner_stop(runner);
    ph_thread_join(&runner->thread);
    await_writes(runner);
    for (unsigned i = 0; i < 2; i++) {
        if (runner->jobs[i] != NULL) {
            ph_jobs_free(&runner->jobs[i]);
        }
    }
    abandon_batches(runner);
    ph_runner_unref(runner);
}

void ph_runner_get_stats(struct ph_runner *runner, struct ph_runner_stats *out_stats)
{
    ph_runner_lock(runner);
    *out_stats = runner->stats;
    ph_runner_unlock(runner);
}
