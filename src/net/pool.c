/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The workers, which net/scheduler.h gives sessions to, and the housekeeper.
 *
 * The thread that calls ph_pool_run is the housekeeper: deadlines, paused listeners, the stop.
 */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/thread.h"
#include "net/compress.h"
#include "net/net-private.h"
#include "net/stopping.h"
#include "net/tls.h"
#include "net/tls_batch.h"

enum {
    TICK_MS = 100,
    ARENA_BYTES = 16 * 1024,
    DEFAULT_THREADS = 64,
    DEFAULT_CONNECTIONS = 10000,
    DEFAULT_HANDSHAKE_MS = 30000,
};

static _Thread_local struct ph_pool *current_pool;
static _Thread_local unsigned blocking_depth;

/* ---- Waiting for what is not the peer ---- */

void ph_pool_blocking_begin(void)
{
    if (current_pool != NULL && blocking_depth++ == 0) {
        ph_scheduler_blocking_begin(current_pool->scheduler);
    }
}

void ph_pool_blocking_end(void)
{
    if (current_pool != NULL && --blocking_depth == 0) {
        ph_scheduler_blocking_end(current_pool->scheduler);
    }
}

void ph_pool_wait(sem_t *semaphore)
{
    if (sem_trywait(semaphore) != 0) {
        ph_pool_blocking_begin();
        while (sem_wait(semaphore) != 0) {
            assert(errno == EINTR);
        }
        ph_pool_blocking_end();
    }
}

void ph_pool_pause(uint64_t us)
{
    ph_pool_blocking_begin();
    ph_sleep_us(us);
    ph_pool_blocking_end();
}

void ph_pool_pause_below(const struct ph_rand *rand, uint32_t bound_us)
{
    uint32_t random;
    ph_rand_fill(rand, &random, sizeof random);
    ph_pool_pause(random % bound_us);
}

/* ---- Workers ---- */

static void *worker_main(void *arg)
{
    struct ph_pool *pool = arg;
    struct ph_worker worker = {.pool = pool, .out = PH_BUF(PH_CONN_OUTPUT_MAX), .frames = PH_BUF(SIZE_MAX)};
    worker.in = ph_alloc((size_t)PH_CONN_INPUT_MAX + PH_CONN_READ_BYTES);
    ph_arena_init(&worker.arena, ARENA_BYTES);
    worker.shard = ph_metrics_shard_new(pool->metrics);
    current_pool = pool;
    struct ph_pollable *pollable;
    uint32_t events;
    while ((pollable = ph_scheduler_next(pool->scheduler, &events)) != NULL) {
        atomic_fetch_add_explicit(&pool->busy, 1, memory_order_relaxed);
        pollable->ready(pollable, &worker, events);
        atomic_fetch_sub_explicit(&pool->busy, 1, memory_order_relaxed);
        if (worker.out.cap > PH_CONN_OUTPUT_KEPT) {
            ph_buf_fini(&worker.out); /* one great answer is no reason to keep a megabyte a thread */
            ph_buf_fini(&worker.frames);
            ph_tls_batch_free(&worker.tls_batch);
        }
    }
    current_pool = NULL;
    ph_compress_worker_fini(&worker);
    ph_tls_batch_free(&worker.tls_batch);
    ph_buf_fini(&worker.out);
    ph_buf_fini(&worker.frames);
    ph_arena_fini(&worker.arena);
    free(worker.in);
    return NULL;
}

/* ---- Life ---- */

static void apply_defaults(struct ph_pool_options *options)
{
    if (options->workers == 0) {
        long processors = sysconf(_SC_NPROCESSORS_ONLN);
        options->workers = processors > 0 ? (unsigned)processors * 2U : 2U;
    }
    if (options->threads_max == 0) {
        options->threads_max = DEFAULT_THREADS;
    }
    if (options->threads_max < options->workers) {
        options->threads_max = options->workers;
    }
    if (options->connections_max == 0) {
        options->connections_max = DEFAULT_CONNECTIONS;
    }
    if (options->clients_max == 0) {
        options->clients_max =
            ph_clients_default_max(options->connections_max * (options->has_front ? 2 : 1));
    }
    if (options->tls_handshake_ms == 0) {
        options->tls_handshake_ms = DEFAULT_HANDSHAKE_MS;
    }
}

int ph_pool_new(const struct ph_pool_options *options, struct ph_pool **out_pool, struct ph_error *err)
{
    struct ph_pool *pool = ph_zalloc(sizeof *pool);
    pool->options = *options;
    apply_defaults(&pool->options);
    ph_registry_init(pool);
    pool->metrics = ph_metrics_new();
    pthread_mutex_init(&pool->list_lock, NULL);
    const struct ph_scheduler_options scheduling = {pool->options.workers, pool->options.threads_max,
                                                    worker_main, pool};
    pool->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int result = pool->wake_fd < 0
                     ? ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot set up the worker pool")
                     : ph_scheduler_new(&scheduling, &pool->scheduler, err);
    if (result != PH_OK) {
        ph_pool_free(&pool);
        return result;
    }
    *out_pool = pool;
    return PH_OK;
}

void ph_pool_free(struct ph_pool **pool_ptr)
{
    struct ph_pool *pool = *pool_ptr;
    *pool_ptr = NULL;
    if (pool == NULL) {
        return;
    }
    for (struct ph_listener *listener = pool->listeners; listener != NULL;) {
        struct ph_listener *next = listener->next;
        ph_listener_free(listener);
        listener = next;
    }
    ph_scheduler_free(&pool->scheduler);
    if (pool->wake_fd >= 0) {
        close(pool->wake_fd);
    }
    ph_tls_context_unref(&pool->tls);
    ph_registry_fini(pool);
    ph_metrics_free(&pool->metrics);
    pthread_mutex_destroy(&pool->list_lock);
    free(pool);
}

void ph_pool_set_tls(struct ph_pool *pool, struct ph_tls_context *tls)
{
    pthread_mutex_lock(&pool->list_lock);
    struct ph_tls_context *old = pool->tls;
    pool->tls = tls == NULL ? NULL : ph_tls_context_ref(tls);
    pthread_mutex_unlock(&pool->list_lock);
    ph_tls_context_unref(&old);
}

struct ph_tls_context *ph_pool_tls(struct ph_pool *pool)
{
    pthread_mutex_lock(&pool->list_lock);
    struct ph_tls_context *tls = pool->tls == NULL ? NULL : ph_tls_context_ref(pool->tls);
    pthread_mutex_unlock(&pool->list_lock);
    return tls;
}

bool ph_pool_is_stopping(const struct ph_pool *pool)
{
    return atomic_load(&pool->is_stopping);
}

void ph_pool_stop(struct ph_pool *pool)
{
    atomic_store(&pool->is_stopping, true);
    (void)eventfd_write(pool->wake_fd, 1);
}

static int start_workers(struct ph_pool *pool, struct ph_error *err)
{
    sigset_t all;
    sigset_t old;
    /* Signals are the main thread's; a write to a closed socket must not end the process. */
    sigfillset(&all);
    sigdelset(&all, SIGBUS); /* while it is blocked, a read error in a mapped file ends the process */
    pthread_sigmask(SIG_SETMASK, &all, &old);
    int result = ph_scheduler_start(pool->scheduler, err);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    return result;
}

static unsigned count_connections(struct ph_pool *pool, bool with_outgoing)
{
    pthread_mutex_lock(&pool->list_lock);
    unsigned count = pool->connection_count + (with_outgoing ? pool->client_count : 0);
    pthread_mutex_unlock(&pool->list_lock);
    return count;
}

void ph_pool_hold(struct ph_pool *pool, bool is_held)
{
    atomic_store(&pool->is_held, is_held);
}

void ph_pool_await_sessions(struct ph_pool *pool, unsigned wait_ms)
{
    const uint64_t end_ms = ph_mono_ms(pool->options.clock) + wait_ms;
    while ((atomic_load(&pool->accepting) > 0 || count_connections(pool, false) > 0) &&
           ph_mono_ms(pool->options.clock) < end_ms) {
        ph_sleep_ms(10);
    }
}

void ph_pool_end_sessions(struct ph_pool *pool, unsigned grace_ms)
{
    uint64_t give_up_ms = ph_mono_ms(pool->options.clock) + grace_ms;
    while (atomic_load(&pool->accepting) > 0) {
        ph_sleep_ms(1); /* from here on nobody is added: each is told below */
    }
    ph_registry_sweep(pool, 0, true);
    while (count_connections(pool, true) > 0) {
        uint64_t now_ms = ph_mono_ms(pool->options.clock);
        if (now_ms >= give_up_ms) {
            ph_registry_break(pool);
        } else {
            ph_registry_sweep(pool, now_ms, false);
        }
        atomic_fetch_add(&pool->rounds, 1);
        ph_sleep_ms(10);
    }
}

int ph_pool_run(struct ph_pool *pool, struct ph_error *err)
{
    int result = start_workers(pool, err);
    while (result == PH_OK && !atomic_load(&pool->is_stopping)) {
        struct pollfd wake = {.fd = pool->wake_fd, .events = POLLIN};
        poll(&wake, 1, TICK_MS);
        ph_registry_sweep(pool, ph_mono_ms(pool->options.clock), false);
        if (atomic_load(&pool->is_draining) && ph_drain_round(pool, ph_mono_ms(pool->options.clock))) {
            atomic_store(&pool->is_stopping, true);
        }
        atomic_fetch_add(&pool->rounds, 1);
        for (struct ph_listener *listener = pool->listeners; listener != NULL; listener = listener->next) {
            if (atomic_exchange(&listener->is_paused, false)) {
                (void)ph_listener_arm(listener);
            }
        }
    }
    atomic_store(&pool->is_stopping, true);
    for (struct ph_listener *listener = pool->listeners; listener != NULL; listener = listener->next) {
        ph_listener_close(listener);
    }
    ph_pool_end_sessions(pool, pool->options.stop_grace_ms);
    ph_scheduler_stop(pool->scheduler);
    assert(count_connections(pool, true) == 0);
    return result;
}

struct ph_metrics *ph_pool_metrics(struct ph_pool *pool)
{
    return pool->metrics;
}

void ph_pool_get_stats(struct ph_pool *pool, struct ph_pool_stats *out_stats)
{
    pthread_mutex_lock(&pool->list_lock);
    out_stats->connections = pool->connection_count;
    out_stats->accepted = pool->accepted;
    out_stats->refused = pool->refused;
    pthread_mutex_unlock(&pool->list_lock);
    struct ph_scheduler_stats scheduled;
    ph_scheduler_get_stats(pool->scheduler, &scheduled);
    out_stats->threads = scheduled.threads;
    out_stats->events = scheduled.taken;
    out_stats->busy = atomic_load_explicit(&pool->busy, memory_order_relaxed);
}
