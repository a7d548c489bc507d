/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One connection on one worker: from an event to the next hand-over.
 *
 * ph_conn_run is a loop over "what comes next" (net/turn.c). Each turn does one thing, never waits, and either goes
 * on or hands the connection over: to the scheduler (armed for input or output) or to whoever finishes a park. Replies
 * gather in the worker's buffer and go out in one write before a hand-over, so a pipelined group costs one write.
 *
 * What was left of the output is written before anything new is made, so a connection never keeps more than the
 * high-water mark and one answer for a peer that does not read. The mark is higher while the socket takes output as
 * fast as it is produced, because larger writes are cheaper. It drops again as soon as the socket blocks.
 */
#include <openssl/ssl.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/metric_ids.h"
#include "net/compress.h"
#include "net/front/link.h"
#include "net/net-private.h"

/* What epoll always tells; and what it tells of input that is not all octets. */
enum { BROKEN = EPOLLERR | EPOLLHUP, MARKS = EPOLLRDHUP | EPOLLPRI };

/* ---- Life ---- */

static void ready(struct ph_pollable *pollable, struct ph_worker *worker, uint32_t events)
{
    ph_conn_run((struct ph_conn *)(void *)pollable, worker, events);
}

struct ph_conn *ph_conn_new(struct ph_listener *listener, int fd, const struct ph_address *peer,
                            const struct ph_address *local)
{
    const struct ph_service *service = listener->options.service;
    struct ph_conn *conn = ph_zalloc(sizeof *conn + service->session_bytes);
    conn->pollable = (struct ph_pollable){.ready = ready, .fd = fd};
    conn->listener = listener;
    conn->peer = *peer;
    conn->local = *local;
    conn->timeout_ms = service->timeout_ms;
    conn->close_reason = PH_CLOSE_PEER;
    conn->since_s = (uint32_t)(ph_mono_ms(listener->pool->options.clock) / 1000U);
    if (listener->options.has_proxy_header) {
        conn->next_action = PH_NEXT_PROXY;
    } else if (listener->options.tls == PH_LISTENER_TLS_IMPLICIT) {
        conn->next_action = PH_NEXT_START_TLS;
    } else {
        conn->next_action = PH_NEXT_OPEN;
    }
    return conn;
}

static void finish(struct ph_conn *conn)
{
    _Static_assert(PH_COUNT_SESSION_ENDS_LAST - PH_COUNT_SESSION_ENDS == PH_CLOSE_OUTPUT,
                   "base/metrics.def has a label for each reason");
    if (ph_id_is_set(conn->user)) {
        ph_conn_set_user(conn, PH_NO_ID); /* the text goes with the session */
    }
    if (conn->is_open || ph_conn_is_outgoing(conn)) {
        conn->listener->options.service->closed(conn, conn->close_reason);
        ph_conn_count(conn, PH_COUNT_SESSION_ENDS + (unsigned)conn->close_reason, 1);
        ph_arena_reset(&conn->worker->arena);
    }
    ph_compress_stop(conn);
    ph_io_stop_tls(conn);
    /* Out of the list first: the housekeeper must not meet a closed, perhaps reused, descriptor. */
    ph_registry_remove(conn->listener->pool, conn);
    ph_wake_forget(conn);
    ph_scheduler_forget(conn->listener->pool->scheduler, &conn->pollable);
    if (conn->front != NULL) {
        ph_link_free(conn);
    }
    close(conn->pollable.fd);
    free(conn->in_left);
    free(conn->out_left);
    free(conn->peer_text);
    free(conn->credential);
    free(conn->span);
    free(conn->listener->client);
    free(conn);
}

/* Whether a peer that does not take its last line is cut off soon. At a stop the grace is for all. */
static bool has_no_patience(unsigned close_request)
{
    return close_request == 1 + PH_CLOSE_TIMEOUT || close_request == 1 + PH_CLOSE_OPERATOR;
}

/* The housekeeper's, under the list lock (or the owner's); conn->next_action is the owner's and not looked at. */
void ph_conn_ask_close(struct ph_conn *conn, enum ph_close_reason reason)
{
    unsigned char before = atomic_load(&conn->close_request);
    bool is_first = false;
    while (!is_first && (before == 0 || before == PH_CLOSE_AT_REST ||
                         (before == PH_CLOSE_PROTECTED && reason == PH_CLOSE_TIMEOUT))) {
        is_first = atomic_compare_exchange_weak(&conn->close_request, &before, (unsigned char)(1 + reason));
    }
    if (!is_first && reason != PH_CLOSE_TIMEOUT) {
        return; /* it has been told */
    }
    uint64_t deadline = atomic_load_explicit(&conn->deadline_ms, memory_order_relaxed);
    if (is_first && has_no_patience(1 + reason) && deadline != 0) {
        /* An owner that has taken it meanwhile has set 0, finishes what it is at, and sets one of its own. */
        uint64_t soon_ms = ph_mono_ms(conn->listener->pool->options.clock) + PH_CONN_DRAIN_MS;
        atomic_compare_exchange_strong(&conn->deadline_ms, &deadline, soon_ms);
        ph_registry_schedule(conn->listener->pool, soon_ms);
    }
    /* Ending our input wakes the owner through epoll and leaves a way for the last line. A peer that had its
     * time to read that line, or that does not read at all, is cut off. */
    ph_conn_interrupt(conn, !is_first);
}

void ph_conn_interrupt(struct ph_conn *conn, bool is_final)
{
    if (is_final || !ph_link_is_active(conn)) {
        shutdown(conn->pollable.fd, is_final ? SHUT_RDWR : SHUT_RD);
    } else {
        /* The end of the stream has to mean that the front has written the last line. */
        ph_scheduler_signal(conn->listener->pool->scheduler, &conn->pollable, EPOLLIN);
    }
}

/* ---- Hand-over ---- */

/* The end of a phase is fixed when it begins: octet by octet it gets no longer. */
static uint64_t phase_end(struct ph_conn *conn, uint64_t now_ms, unsigned phase_ms)
{
    if (conn->phase_end_ms == 0) {
        conn->phase_end_ms = now_ms + phase_ms;
    }
    return conn->phase_end_ms;
}

static void store_deadline(struct ph_conn *conn, uint64_t deadline_ms)
{
    atomic_store(&conn->deadline_ms, deadline_ms);
    ph_registry_schedule(conn->listener->pool, deadline_ms);
}

static void set_deadline(struct ph_conn *conn)
{
    const struct ph_pool_options *options = &conn->listener->pool->options;
    uint64_t now_ms = ph_mono_ms(options->clock);
    uint64_t deadline = conn->timeout_ms == 0 ? 0 : now_ms + conn->timeout_ms;
    const struct ph_client *client = conn->listener->client;
    unsigned handshake_ms = options->tls_handshake_ms;
    if (client != NULL) {
        deadline = client->deadline_ms != 0 ? client->deadline_ms : deadline;
        handshake_ms = client->handshake_ms != 0 ? client->handshake_ms : handshake_ms;
    }
    bool is_late = has_no_patience(atomic_load(&conn->close_request));
    /* The front may still hold the end of an answer, for which a stop waits as it does for our own. */
    bool is_orderly = conn->close_reason == PH_CLOSE_SERVICE || conn->close_reason == PH_CLOSE_PEER ||
                      (conn->close_reason == PH_CLOSE_SHUTDOWN && ph_link_is_active(conn));
    switch (conn->next_action) {
    case PH_NEXT_PROXY:
    case PH_NEXT_HANDSHAKE: deadline = phase_end(conn, now_ms, handshake_ms); break;
    case PH_NEXT_DRAIN: deadline = phase_end(conn, now_ms, PH_CONN_DRAIN_MS); break;
    case PH_NEXT_CLOSE: deadline = is_orderly ? deadline : now_ms + PH_CONN_DRAIN_MS; break;
    default: deadline = is_late ? now_ms + PH_CONN_DRAIN_MS : deadline; break;
    }
    store_deadline(conn, deadline);
}

static void keep_input(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    size_t len = worker->in_len - worker->in_at;
    if (len > 0) {
        conn->in_left = ph_alloc(len);
        memcpy(conn->in_left, worker->in + worker->in_at, len);
        conn->in_left_len = (uint32_t)len;
    }
    if (conn->compress != NULL) {
        ph_compress_leave_worker(conn);
    }
}

static void take_input(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    worker->in_at = 0;
    worker->in_len = conn->in_left_len;
    if (conn->in_left != NULL) {
        memcpy(worker->in, conn->in_left, conn->in_left_len);
        free(conn->in_left);
        conn->in_left = NULL;
        conn->in_left_len = 0;
    }
    if (conn->compress != NULL) {
        ph_compress_join_worker(conn);
    }
}

/* It waits for its peer's next command, and nothing was begun that a goodbye would undo. */
static bool is_at_rest(struct ph_conn *conn)
{
    const struct ph_service *service = conn->listener->options.service;
    return !ph_conn_is_outgoing(conn) && conn->next_action == PH_NEXT_INPUT &&
           conn->worker->in_at == conn->worker->in_len && conn->out_left == NULL &&
           !(ph_link_is_framed(conn) && conn->front->is_incomplete) &&
           (service->is_engaged == NULL || !service->is_engaged(conn));
}

static void note_rest(struct ph_conn *conn)
{
    unsigned char none = 0;
    if (is_at_rest(conn)) {
        atomic_compare_exchange_strong(&conn->close_request, &none, PH_CLOSE_AT_REST);
    }
}

static void hand_over(struct ph_conn *conn, uint32_t events)
{
    ph_link_pass(conn);
    keep_input(conn);
    conn->worker = NULL;
    ph_scheduler_give_back(conn->listener->pool->scheduler, &conn->pollable, events);
}

/* Whether what it waits for is its peer's next input, or news. */
static bool may_idle(const struct ph_conn *conn)
{
    return conn->expects_wakes && conn->next_action == PH_NEXT_INPUT && conn->out_left == NULL;
}

/* Between a command and the next one the kernel need not be told anything: all that comes to a socket that is empty is an event. */
static bool watch(struct ph_conn *conn, uint32_t events)
{
    const bool goes_by_edges = events == EPOLLIN && !conn->has_mark;
    const uint32_t watched = goes_by_edges ? events | MARKS : events;
    return (goes_by_edges && conn->is_drained && conn->pollable.watched == watched) ||
           ph_scheduler_watch(conn->listener->pool->scheduler, &conn->pollable, watched);
}

/* False: it is still ours, and cannot be served. */
static bool arm(struct ph_conn *conn, uint32_t events)
{
    if (ph_conn_is_outgoing(conn) && conn->listener->client->is_interruptible) {
        events |= EPOLLIN;
    }
    if (!watch(conn, events)) {
        ph_conn_log_refused(conn, "cannot watch more file descriptors: raise fs.epoll.max_user_watches");
        return false;
    }
    note_rest(conn);
    set_deadline(conn);
    if (events == EPOLLIN && may_idle(conn)) {
        if (conn->was_woken && conn->deadline_before_ms != 0 && !ph_conn_is_outgoing(conn) &&
            conn->bytes_in + conn->bytes_out == conn->bytes_before) {
            store_deadline(conn, conn->deadline_before_ms);
        }
        ph_wake_idle(conn);
        events |= PH_EVENT_WAKE;
    }
    hand_over(conn, events | BROKEN);
    return true;
}

void ph_conn_resume(struct ph_conn *conn)
{
    ph_scheduler_signal(conn->listener->pool->scheduler, &conn->pollable, PH_EVENT_RESUME);
}

/* ---- The loop ---- */

/* What the housekeeper asked for, at a place between two commands. */
static void obey_close_request(struct ph_conn *conn)
{
    unsigned request = atomic_load_explicit(&conn->close_request, memory_order_acquire);
    enum ph_conn_next next = (enum ph_conn_next)conn->next_action;
    if (request == 0 || request == PH_CLOSE_PROTECTED) {
        return;
    }
    if (next == PH_NEXT_CLOSE || next == PH_NEXT_DRAIN || next == PH_NEXT_RESUME) {
        return; /* a resume() is owed to whoever parked */
    }
    const struct ph_service *service = conn->listener->options.service;
    enum ph_close_reason reason = (enum ph_close_reason)(request - 1);
    bool is_answering = next == PH_NEXT_PRODUCE || conn->out_left != NULL;
    if (is_answering && reason != PH_CLOSE_TIMEOUT && !ph_conn_is_outgoing(conn)) {
        return; /* as long as the pool's grace lasts, or the peer goes on reading */
    }
    if (is_answering) {
        /* The peer did not read; a last line would only wait behind the rest, or stand inside an answer. */
        reason = reason == PH_CLOSE_TIMEOUT ? PH_CLOSE_OUTPUT : reason;
        shutdown(conn->pollable.fd, SHUT_RDWR);
    } else if ((next == PH_NEXT_OPEN || next == PH_NEXT_INPUT) && service->goodbye != NULL) {
        service->goodbye(conn, reason);
    }
    (void)ph_conn_close_for(conn, reason);
}

/* What the socket did not take goes first. (A closing connection writes it as its next turn.) */
static enum ph_turn write_what_was_left(struct ph_conn *conn)
{
    if (conn->out_left == NULL || conn->next_action == PH_NEXT_CLOSE) {
        return PH_TURN_GO_ON;
    }
    enum ph_turn turn = ph_conn_flush(conn);
    if (turn == PH_TURN_GO_ON) {
        obey_close_request(conn); /* it has waited for the end of this answer */
    }
    /* Whoever parked is owed its resume() though the socket is broken, which is met again right after. */
    return turn == PH_TURN_FINISH && conn->next_action == PH_NEXT_RESUME ? PH_TURN_GO_ON : turn;
}

/* Replies go out before every wait, and when there are many. */
static enum ph_turn settle(struct ph_conn *conn, enum ph_turn turn)
{
    struct ph_worker *worker = conn->worker;
    bool is_waiting = turn == PH_TURN_WAIT_INPUT || turn == PH_TURN_PARK || turn == PH_TURN_YIELD;
    bool is_full = turn == PH_TURN_GO_ON && worker->out.len >= PH_CONN_HIGH_WATER;
    if (worker->out.len == 0 || !(is_waiting || is_full)) {
        return turn;
    }
    enum ph_turn flushed = ph_conn_flush(conn);
    /* Parked work cannot be taken back; a broken socket is met again when it is done. */
    return flushed == PH_TURN_GO_ON || turn == PH_TURN_PARK ? turn : flushed;
}

/* Reads the clock after each step of a long answer, and otherwise at every fourth turn. */
static bool is_greedy(const struct ph_conn *conn, unsigned turns, uint64_t bytes_before, uint64_t began_ms)
{
    return turns >= PH_CONN_TURNS_MAX ||
           conn->bytes_in + conn->bytes_out - bytes_before >= PH_CONN_STINT_BYTES ||
           ((turns % 4 == 3 || conn->next_action == PH_NEXT_PRODUCE) &&
            ph_mono_ms(&ph_clock_system) >= began_ms + PH_CONN_STINT_MS);
}

/* Whether a read would find nothing, as far as we know without asking. TLS and compression keep octets where epoll
 * cannot see them. */
static bool seems_dry(struct ph_conn *conn, uint32_t events)
{
    bool must_retry = conn->is_read_blocked_on_output;
    conn->is_read_blocked_on_output = false;
    return (events & (EPOLLIN | BROKEN)) == 0 && !must_retry &&
           (conn->ssl == NULL || SSL_pending(conn->ssl) == 0) &&
           (conn->compress == NULL || !ph_compress_has_input(conn));
}

static void take_over(struct ph_conn *conn, struct ph_worker *worker, uint32_t events)
{
    unsigned char at_rest = PH_CLOSE_AT_REST;
    atomic_compare_exchange_strong(&conn->close_request, &at_rest, 0);
    conn->deadline_before_ms = atomic_exchange_explicit(&conn->deadline_ms, 0, memory_order_relaxed);
    conn->bytes_before = conn->bytes_in + conn->bytes_out;
    conn->was_woken = (events & PH_EVENT_WAKE) != 0;
    conn->is_drained = conn->is_drained && (events & EPOLLIN) == 0;
    conn->has_mark = conn->has_mark || (events & (MARKS | BROKEN)) != 0;
    conn->worker = worker;
    ph_buf_clear(&worker->out);
    worker->sent = 0;
    take_input(conn);
    worker->is_dry = seems_dry(conn, events);
}

/* While the pool drains nobody begins anything new, however busy a peer is. */
static bool is_sent_away(struct ph_conn *conn)
{
    bool is_over = atomic_load_explicit(&conn->listener->pool->has_closed_listeners, memory_order_relaxed) &&
                   !conn->listener->options.service->is_for_operators && is_at_rest(conn);
    if (is_over) {
        ph_conn_ask_close(conn, PH_CLOSE_SHUTDOWN);
    }
    return is_over;
}

/* Its grace is over. An answer that takes long and writes nothing meanwhile would not notice. (A timeout has no grace.) */
static bool is_cut_off(struct ph_conn *conn, uint32_t events)
{
    const unsigned request = atomic_load(&conn->close_request);
    return !ph_conn_is_outgoing(conn) && (events & BROKEN) != 0 && conn->next_action == PH_NEXT_PRODUCE &&
           request != 0 && request != 1 + PH_CLOSE_TIMEOUT;
}

void ph_conn_watch_user(struct ph_conn *conn)
{
    const struct ph_user_watch *watch = atomic_load(&conn->listener->pool->user_watch);
    if (watch == NULL || ph_conn_is_outgoing(conn) || conn->listener->options.service->is_for_operators) {
        return;
    }
    if (conn->next_action == PH_NEXT_INPUT && atomic_load(&conn->close_request) == 0) {
        watch->prepare(watch->ctx);
    }
    conn->user_mark = conn->user_mark != 0 ? conn->user_mark : watch->mark(watch->ctx) + 1;
    if (!ph_id_is_set(conn->user)) {
        return;
    }
    if (!watch->begin(watch->ctx, conn->user, conn->user_mark - 1)) {
        ph_conn_ask_close(conn, PH_CLOSE_OPERATOR);
    }
}

void ph_conn_run(struct ph_conn *conn, struct ph_worker *worker, uint32_t events)
{
    take_over(conn, worker, events);
    if (is_cut_off(conn, events)) {
        finish(conn);
        return;
    }
    uint64_t bytes_before = conn->bytes_in + conn->bytes_out;
    uint64_t began_ms = ph_mono_ms(&ph_clock_system);
    for (unsigned turns = 0;; turns++) {
        ph_conn_watch_user(conn);
        obey_close_request(conn);
        if (ph_conn_is_outgoing(conn)) {
            ph_client_check_interruption(conn);
        }
        enum ph_turn turn = write_what_was_left(conn);
        const bool has_turn = turn == PH_TURN_GO_ON;
        turn = has_turn ? ph_conn_turn(conn) : turn;
        if (has_turn) {
            if (turn == PH_TURN_GO_ON && is_greedy(conn, turns, bytes_before, began_ms)) {
                turn = PH_TURN_YIELD; /* we come back at once if nobody else waits */
            }
            if (turn == PH_TURN_WAIT_INPUT && is_sent_away(conn)) {
                continue; /* its last answer and the goodbye go out together */
            }
            turn = settle(conn, turn);
        }
        bool is_gone = false;
        switch (turn) {
        case PH_TURN_GO_ON: continue;
        case PH_TURN_WAIT_INPUT: is_gone = arm(conn, EPOLLIN); break;
        case PH_TURN_WAIT_OUTPUT: is_gone = arm(conn, EPOLLOUT); break;
        case PH_TURN_WAIT_HANG_UP: is_gone = arm(conn, EPOLLHUP); break;
        case PH_TURN_YIELD: is_gone = arm(conn, EPOLLIN | EPOLLOUT); break;
        case PH_TURN_PARK: hand_over(conn, PH_EVENT_RESUME); return;
        case PH_TURN_FINISH: break;
        }
        if (!is_gone) {
            finish(conn);
        }
        return;
    }
}
