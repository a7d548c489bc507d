/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections that wait for their peer and for news at once.
 *
 * A waker outlives its connection. What is in it stands under its lock, inside which the scheduler's is taken.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "net/net-private.h"

struct ph_waker {
    pthread_mutex_t lock;
    atomic_uint references;
    struct ph_conn *conn; /* NULL: it is gone */
    bool is_pending;      /* a woken() is owed */
};

/* ---- Life ---- */

struct ph_waker *ph_conn_waker(struct ph_conn *conn)
{
    if (conn->waker == NULL) {
        struct ph_waker *waker = ph_zalloc(sizeof *waker);
        pthread_mutex_init(&waker->lock, NULL);
        waker->references = 1;
        waker->conn = conn;
        conn->waker = waker;
    }
    atomic_fetch_add(&conn->waker->references, 1);
    return conn->waker;
}

void ph_waker_unref(struct ph_waker **waker_ptr)
{
    struct ph_waker *waker = *waker_ptr;
    *waker_ptr = NULL;
    if (waker != NULL && atomic_fetch_sub(&waker->references, 1) == 1) {
        pthread_mutex_destroy(&waker->lock);
        free(waker);
    }
}

void ph_wake_forget(struct ph_conn *conn)
{
    if (conn->waker != NULL) {
        pthread_mutex_lock(&conn->waker->lock);
        conn->waker->conn = NULL;
        pthread_mutex_unlock(&conn->waker->lock);
        ph_waker_unref(&conn->waker);
    }
}

void ph_conn_expect_wakes(struct ph_conn *conn, bool expects, unsigned interval_ms)
{
    if (expects) {
        struct ph_waker *waker = ph_conn_waker(conn);
        ph_waker_unref(&waker);
    }
    conn->expects_wakes = expects;
    conn->tick_ms = expects ? interval_ms : 0;
}

/* ---- Waking ---- */

void ph_conn_wake(struct ph_waker *waker)
{
    pthread_mutex_lock(&waker->lock);
    if (waker->conn != NULL && !waker->is_pending) {
        waker->is_pending = true;
        ph_scheduler_signal(waker->conn->listener->pool->scheduler, &waker->conn->pollable, PH_EVENT_WAKE);
    }
    pthread_mutex_unlock(&waker->lock);
}

bool ph_wake_take(struct ph_conn *conn)
{
    pthread_mutex_lock(&conn->waker->lock);
    bool was_pending = conn->waker->is_pending;
    conn->waker->is_pending = false;
    pthread_mutex_unlock(&conn->waker->lock);
    return was_pending;
}

/* ---- Intervals ---- */

void ph_wake_idle(struct ph_conn *conn)
{
    const uint64_t at_ms =
        conn->tick_ms == 0 ? 0 : ph_mono_ms(conn->listener->pool->options.clock) + conn->tick_ms;
    atomic_store(&conn->tick_at_ms, at_ms);
    ph_registry_schedule(conn->listener->pool, at_ms);
}

void ph_wake_tick(struct ph_conn *conn, uint64_t now_ms)
{
    uint64_t at = atomic_load_explicit(&conn->tick_at_ms, memory_order_acquire);
    if (at != 0 && now_ms >= at &&
        atomic_compare_exchange_strong_explicit(&conn->tick_at_ms, &at, 0, memory_order_acq_rel,
                                                memory_order_relaxed)) {
        ph_conn_wake(conn->waker);
    }
}
