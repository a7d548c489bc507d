/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a connection does next, one step at a time: PROXY header, TLS, the service's functions, the close.
 *
 * The close lingers where input is unread, since closing then would make the kernel send a reset that can overtake
 * our last line.
 */
#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "base/mem.h"
#include "base/metric_ids.h"
#include "net/compress.h"
#include "net/front/link.h"
#include "net/net-private.h"
#include "net/proxy_socket.h"

void ph_conn_log_refused(struct ph_conn *conn, const char *why)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_WARNING, "refused");
    ph_log_str(&line, "reason", why);
    ph_log_end(&line);
}

enum ph_turn ph_conn_close_for(struct ph_conn *conn, enum ph_close_reason reason)
{
    conn->close_reason = (uint8_t)reason;
    conn->next_action = PH_NEXT_CLOSE;
    return PH_TURN_GO_ON;
}

enum ph_turn ph_conn_break(struct ph_conn *conn, enum ph_close_reason reason)
{
    if (conn->close_reason == PH_CLOSE_PEER) {
        conn->close_reason = (uint8_t)reason;
    }
    return PH_TURN_FINISH;
}

enum ph_turn ph_conn_go_to(struct ph_conn *conn, enum ph_conn_next next)
{
    conn->next_action = (uint8_t)next;
    conn->phase_end_ms = 0;
    return PH_TURN_GO_ON;
}

static enum ph_turn blocked(const struct ph_conn *conn)
{
    return conn->wants_output_event ? PH_TURN_WAIT_OUTPUT : PH_TURN_WAIT_INPUT;
}

enum ph_turn ph_conn_flush(struct ph_conn *conn)
{
    const struct ph_client *client = conn->listener->client;
    switch (client != NULL && client->has_lost_output ? PH_IO_END : ph_io_flush(conn)) {
    case PH_IO_OK: return PH_TURN_GO_ON;
    case PH_IO_AGAIN: return blocked(conn);
    default: break;
    }
    if (client != NULL && (conn->next_action == PH_NEXT_INPUT || conn->next_action == PH_NEXT_PRODUCE)) {
        ph_client_drop_output(conn); /* the peer may have sent its reason before it closed */
        return PH_TURN_GO_ON;
    }
    return ph_conn_break(conn, PH_CLOSE_PEER);
}

/* ---- Before the service ---- */

static enum ph_turn refuse(struct ph_conn *conn, const char *why)
{
    ph_conn_log_refused(conn, why);
    return ph_conn_break(conn, PH_CLOSE_REFUSED);
}

static enum ph_turn turn_connect(struct ph_conn *conn)
{
    const bool is_implicit = conn->listener->options.tls == PH_LISTENER_TLS_IMPLICIT;
    switch (ph_client_finish_connect(conn)) {
    case PH_IO_OK: return ph_conn_go_to(conn, is_implicit ? PH_NEXT_START_TLS : PH_NEXT_OPEN);
    case PH_IO_AGAIN: return PH_TURN_WAIT_OUTPUT;
    default: return ph_conn_break(conn, PH_CLOSE_PEER);
    }
}

static enum ph_turn turn_proxy(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    struct ph_pool *pool = conn->listener->pool;
    if (conn->peer.family == PH_ADDRESS_IP &&
        !ph_networks_have(pool->options.proxy_networks, pool->options.proxy_network_count, &conn->peer)) {
        return refuse(conn, "this address is not a trusted proxy, and the listener has proxy_protocol set");
    }
    if (ph_link_is_framed(conn)) {
        return ph_link_turn_proxy(conn);
    }
    struct ph_proxy_header header;
    switch (ph_proxy_receive(conn->pollable.fd, worker->in, &worker->in_len, &header)) {
    case PH_PROXY_INCOMPLETE: return PH_TURN_WAIT_INPUT;
    case PH_PROXY_COMPLETE: return ph_conn_after_proxy(conn, &header);
    case PH_PROXY_INVALID: return ph_conn_after_proxy(conn, NULL);
    default: return ph_conn_break(conn, PH_CLOSE_PEER);
    }
}

enum ph_turn ph_conn_after_proxy(struct ph_conn *conn, const struct ph_proxy_header *header)
{
    struct ph_pool *pool = conn->listener->pool;
    if (header == NULL) {
        return refuse(conn, "no valid PROXY header");
    }
    if (!header->is_local) {
        pthread_mutex_lock(&pool->list_lock); /* others may read it there */
        conn->peer = header->source;
        conn->local = header->destination;
        pthread_mutex_unlock(&pool->list_lock);
    }
    bool is_implicit = conn->listener->options.tls == PH_LISTENER_TLS_IMPLICIT;
    const char *trouble = ph_registry_count_address(pool, conn);
    if (trouble != NULL) {
        ph_conn_log_refused(conn, trouble);
        ph_conn_ask_close(conn, PH_CLOSE_REFUSED);
    }
    return ph_conn_go_to(conn, is_implicit ? PH_NEXT_START_TLS : PH_NEXT_OPEN);
}

static enum ph_turn turn_start_tls(struct ph_conn *conn)
{
    /* Everything received in clear is dropped here, whatever it was (RFC 3207 section 4.2, RFC 2595 section 4). */
    conn->worker->in_at = conn->worker->in_len = 0;
    if (ph_link_is_framed(conn)) {
        conn->front->is_paused = true;
        return ph_conn_go_to(conn, PH_NEXT_HANDSHAKE);
    }
    enum ph_turn turn = ph_conn_flush(conn);
    if (turn != PH_TURN_GO_ON) {
        return turn;
    }
    if (ph_io_start_tls(conn) != PH_OK) {
        return ph_conn_after_handshake(conn, 0);
    }
    (void)ph_conn_go_to(conn, PH_NEXT_HANDSHAKE);
    /* The client speaks first. */
    return conn->worker->is_dry && !ph_conn_is_outgoing(conn) ? PH_TURN_WAIT_INPUT : PH_TURN_GO_ON;
}

enum ph_tls_outcome ph_tls_outcome_of(int version)
{
    switch (version) {
    case TLS1_2_VERSION: return PH_TLS_12;
    case TLS1_3_VERSION: return PH_TLS_13;
    default: return PH_TLS_OTHER;
    }
}

static enum ph_turn turn_handshake(struct ph_conn *conn)
{
    if (ph_link_is_framed(conn)) {
        return ph_link_turn_handshake(conn);
    }
    const enum ph_io io = ph_io_handshake(conn);
    return io == PH_IO_AGAIN ? blocked(conn)
                             : ph_conn_after_handshake(conn, io == PH_IO_END ? 0 : SSL_version(conn->ssl));
}

enum ph_turn ph_conn_after_handshake(struct ph_conn *conn, int version)
{
    const struct ph_service *service = conn->listener->options.service;
    if (version == 0) {
        ph_conn_count(conn, PH_COUNT_TLS + PH_TLS_FAILED, 1);
        return ph_conn_break(conn, PH_CLOSE_TLS);
    }
    ph_conn_count(conn, PH_COUNT_TLS + (unsigned)ph_tls_outcome_of(version), 1);
    if (!conn->is_open) {
        return ph_conn_go_to(conn, PH_NEXT_OPEN);
    }
    if (service->tls_started != NULL) {
        service->tls_started(conn);
    }
    return ph_conn_go_to(conn, PH_NEXT_INPUT);
}

static enum ph_turn turn_start_compress(struct ph_conn *conn)
{
    enum ph_turn turn = ph_conn_flush(conn);
    if (turn != PH_TURN_GO_ON) {
        return turn;
    }
    ph_compress_start(conn);
    return ph_conn_go_to(conn, PH_NEXT_INPUT);
}

/* ---- The service ---- */

static enum ph_turn overflowed(struct ph_conn *conn, enum ph_step step)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_ERROR, "output-overflow");
    ph_log_end(&line);
    ph_buf_clear(&conn->worker->out);
    if (step != PH_STEP_PARK) {
        return ph_conn_break(conn, PH_CLOSE_SERVICE);
    }
    /* Somebody holds the connection: its end has to wait for the resume. */
    shutdown(conn->pollable.fd, SHUT_RDWR);
    conn->next_action = PH_NEXT_RESUME;
    return PH_TURN_PARK;
}

static enum ph_turn after_step(struct ph_conn *conn, enum ph_step step)
{
    ph_arena_reset(&conn->worker->arena);
    if (conn->worker->out.has_overflowed) {
        return overflowed(conn, step);
    }
    switch (step) {
    case PH_STEP_READ:
    case PH_STEP_AGAIN: return ph_conn_go_to(conn, PH_NEXT_INPUT);
    case PH_STEP_MORE: return ph_conn_go_to(conn, PH_NEXT_PRODUCE);
    case PH_STEP_PARK: (void)ph_conn_go_to(conn, PH_NEXT_RESUME); return PH_TURN_PARK;
    case PH_STEP_TLS: return ph_conn_go_to(conn, PH_NEXT_START_TLS);
    case PH_STEP_COMPRESS: return ph_conn_go_to(conn, PH_NEXT_START_COMPRESS);
    case PH_STEP_CLOSE: return ph_conn_close_for(conn, PH_CLOSE_SERVICE);
    }
    return ph_conn_break(conn, PH_CLOSE_SERVICE);
}

static enum ph_turn turn_open(struct ph_conn *conn)
{
    conn->is_open = true;
    ph_conn_count(conn, PH_COUNT_SESSIONS, 1);
    return after_step(conn, conn->listener->options.service->open(conn));
}

/* What comes now belongs to a command: the one at hand, or a new one. */
static void find_span(struct ph_conn *conn)
{
    const struct ph_log *log = conn->listener->pool->options.log;
    /* What operators ask is recorded where it is done, whichever way it came. */
    if (conn->span == NULL && !conn->listener->options.service->is_for_operators &&
        !ph_conn_is_outgoing(conn) && ph_span_is_due(log)) {
        conn->span = ph_alloc(sizeof *conn->span);
        *conn->span = ph_span_first(log);
        ph_span_set(conn->span);
    }
}

static enum ph_turn call_input(struct ph_conn *conn)
{
    find_span(conn);
    struct ph_worker *worker = conn->worker;
    struct ph_bytes input = ph_bytes_of(worker->in + worker->in_at, worker->in_len - worker->in_at);
    size_t consumed = 0;
    enum ph_step step = conn->listener->options.service->input(conn, input, &consumed);
    assert(consumed <= input.len);
    worker->in_at += consumed;
    conn->needs_input = step == PH_STEP_READ || (step == PH_STEP_AGAIN && consumed == 0);
    if (conn->needs_input && input.len - consumed > PH_CONN_INPUT_MAX) {
        return ph_conn_break(conn, PH_CLOSE_SERVICE);
    }
    return after_step(conn, step);
}

enum ph_turn ph_conn_run_request(struct ph_conn *conn, const void *request)
{
    find_span(conn);
    return after_step(conn, conn->listener->options.service->request(conn, request));
}

static enum ph_turn turn_input(struct ph_conn *conn)
{
    if (ph_link_is_framed(conn)) {
        return ph_link_turn_input(conn);
    }
    if (conn->expects_wakes && ph_wake_take(conn)) {
        conn->was_woken = true;
        return after_step(conn, conn->listener->options.service->woken(conn));
    }
    if (conn->needs_input || conn->worker->in_at == conn->worker->in_len) {
        if (conn->worker->is_dry) {
            return PH_TURN_WAIT_INPUT;
        }
        switch (ph_io_read(conn)) {
        case PH_IO_AGAIN: return blocked(conn);
        case PH_IO_END: return ph_conn_close_for(conn, PH_CLOSE_PEER);
        case PH_IO_NOTHING: return PH_TURN_GO_ON;
        default: conn->needs_input = false;
        }
    }
    return call_input(conn);
}

static enum ph_turn turn_resume(struct ph_conn *conn)
{
    return after_step(conn, conn->listener->options.service->resume(conn));
}

/* ---- The close ---- */

static enum ph_turn turn_close(struct ph_conn *conn)
{
    enum ph_turn turn = ph_link_is_active(conn) ? ph_link_turn_close(conn) : ph_conn_flush(conn);
    if (turn != PH_TURN_GO_ON) {
        return turn;
    }
    if (conn->ssl != NULL) {
        (void)SSL_shutdown(conn->ssl); /* a notice; nobody waits for the answer */
        ERR_clear_error();
    }
    if (ph_conn_is_outgoing(conn)) {
        return PH_TURN_FINISH; /* a client owes no reply that a reset could overtake */
    }
    uint8_t octet;
    if (recv(conn->pollable.fd, &octet, 1, MSG_PEEK | MSG_DONTWAIT) <= 0 &&
        conn->worker->in_at == conn->worker->in_len &&
        (conn->front == NULL || !conn->front->has_unread_input)) {
        return PH_TURN_FINISH;
    }
    shutdown(conn->pollable.fd, SHUT_WR);
    return ph_conn_go_to(conn, PH_NEXT_DRAIN);
}

static enum ph_turn turn_drain(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    worker->in_at = worker->in_len = 0;
    for (int i = 0; i < 16; i++) {
        ssize_t got = recv(conn->pollable.fd, worker->in, PH_CONN_READ_BYTES, MSG_DONTWAIT);
        if (got <= 0) {
            return got < 0 && errno == EAGAIN ? PH_TURN_WAIT_INPUT : PH_TURN_FINISH;
        }
    }
    /* Its time is over, or nobody wants to hear what it still says. */
    return atomic_load(&conn->close_request) != 0 ? PH_TURN_FINISH : PH_TURN_WAIT_INPUT;
}

static enum ph_turn take_turn(struct ph_conn *conn)
{
    switch ((enum ph_conn_next)conn->next_action) {
    case PH_NEXT_CONNECT: return turn_connect(conn);
    case PH_NEXT_PROXY: return turn_proxy(conn);
    case PH_NEXT_START_TLS: return turn_start_tls(conn);
    case PH_NEXT_START_COMPRESS: return turn_start_compress(conn);
    case PH_NEXT_HANDSHAKE: return turn_handshake(conn);
    case PH_NEXT_OPEN: return turn_open(conn);
    case PH_NEXT_INPUT: return turn_input(conn);
    case PH_NEXT_PRODUCE: return after_step(conn, conn->listener->options.service->produce(conn));
    case PH_NEXT_RESUME: return turn_resume(conn);
    case PH_NEXT_TAKE_BACK: return ph_link_turn_take_back(conn);
    case PH_NEXT_CLOSE: return turn_close(conn);
    case PH_NEXT_DRAIN: return turn_drain(conn);
    }
    return PH_TURN_FINISH;
}

enum ph_turn ph_conn_turn(struct ph_conn *conn)
{
    ph_span_set(conn->span);
    enum ph_turn turn = take_turn(conn);
    ph_span_set(NULL);
    return turn;
}
