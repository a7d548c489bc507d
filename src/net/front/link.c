/* SPDX-License-Identifier: Apache-2.0 */
/* Everything here that comes from the front is untrusted. A frame that is malformed or out of turn ends its connection. */
#include "net/front/link.h"

#include <errno.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/metric_ids.h"
#include "net/front/front.h"
#include "net/proxy.h"
#include "net/reader.h"
#include "net/x509_file.h"

enum { DISCARDS_MAX = 16 };

_Static_assert(PH_FRONT_PAUSES_EMPTY == PH_READING_PAUSES + 1, "two bits hold the four values");
_Static_assert(PH_FRAME_HEADER_BYTES + PH_FRAME_PAYLOAD_MAX <= PH_CONN_INPUT_MAX,
               "a worker holds a whole frame");

void ph_link_attach(struct ph_conn *conn, const int stream[2])
{
    struct ph_pool *pool = conn->listener->pool;
    struct ph_front_link *link = ph_alloc(sizeof *link);
    *link = (struct ph_front_link){.client_fd = conn->pollable.fd,
                                   .far_fd = stream[1],
                                   .is_framed = true,
                                   .is_paused = true,
                                   .held = PH_BUF(SIZE_MAX)};
    pthread_mutex_lock(&pool->list_lock);
    conn->front = link;
    conn->pollable.fd = stream[0];
    pthread_mutex_unlock(&pool->list_lock);
}

void ph_link_pass(struct ph_conn *conn)
{
    const struct ph_listener *listener = conn->listener;
    struct ph_front_link *link = conn->front;
    if (link == NULL || link->far_fd < 0) {
        return;
    }
    if (!ph_front_pass(listener->options.front, listener->front_number, link->client_fd, link->far_fd)) {
        ph_conn_log_refused(
            conn, "the front process is not available"); /* the stream ends, and with it the connection */
    }
    close(link->far_fd);
    link->far_fd = -1;
}

static void take_socket(struct ph_conn *conn)
{
    struct ph_pool *pool = conn->listener->pool;
    const int stream_fd = conn->pollable.fd;
    ph_scheduler_forget(pool->scheduler, &conn->pollable);
    conn->pollable.watched = 0;
    pthread_mutex_lock(&pool->list_lock);
    conn->pollable.fd = conn->front->client_fd;
    conn->front->client_fd = -1;
    pthread_mutex_unlock(&pool->list_lock);
    close(stream_fd);
    conn->front->is_framed = false;
    conn->is_drained = false;
    conn->has_mark = false;
    conn->needs_input = false;
}

void ph_link_free(struct ph_conn *conn)
{
    struct ph_front_link *link = conn->front;
    ph_scheduler_unwatch(conn->listener->pool->scheduler,
                         &conn->pollable); /* or the shutdown would wake a worker */
    /* Closing would not end the connection while the front keeps its copy. */
    shutdown(link->client_fd >= 0 ? link->client_fd : conn->pollable.fd, SHUT_RDWR);
    if (link->client_fd >= 0) {
        close(link->client_fd);
    }
    if (link->far_fd >= 0) {
        close(link->far_fd);
    }
    ph_buf_fini(&link->held);
    sk_X509_pop_free(link->chain, X509_free);
    free(link);
    conn->front = NULL;
}

/* ---- Frames ---- */

void ph_link_frame_output(struct ph_conn *conn, struct ph_bytes output, struct ph_buf *frames)
{
    struct ph_front_link *link = conn->front;
    (void)ph_buf_reserve(frames, output.len + ((size_t)2 * PH_FRAME_HEADER_BYTES));
    if (output.len > 0) {
        ph_frame_put(frames, PH_FRAME_OUTPUT, 0, output);
    }
    if (link->instruction != PH_FRAME_NONE) {
        ph_frame_put(frames, link->instruction, link->mode, PH_BYTES(""));
    }
    link->has_late_output = link->instruction == PH_FRAME_NONE && (link->has_late_output || output.len > 0);
    link->is_framed = link->is_framed && link->instruction != PH_FRAME_RELAY;
    link->instruction = PH_FRAME_NONE;
}

static enum ph_turn instruct(struct ph_conn *conn, enum ph_frame_type instruction)
{
    conn->front->instruction = instruction;
    conn->front->is_paused = false;
    return ph_conn_flush(conn);
}

static enum ph_turn reject(struct ph_conn *conn, const char *what)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_ERROR, "front-violation");
    ph_log_str(&line, "reason", what);
    ph_log_end(&line);
    return ph_conn_break(conn, PH_CLOSE_SERVICE);
}

/* Sends INSTRUCTION if the front waits for one, and takes the next frame, which must be an ANSWER. False: return *OUT_TURN. */
static bool take_answer(struct ph_conn *conn, enum ph_frame_type instruction, enum ph_frame_type answer,
                        struct ph_frame *out_frame, enum ph_turn *out_turn)
{
    struct ph_worker *worker = conn->worker;
    *out_turn = conn->front->is_paused ? instruct(conn, instruction) : PH_TURN_GO_ON;
    while (*out_turn == PH_TURN_GO_ON) {
        const struct ph_bytes input = ph_bytes_of(worker->in + worker->in_at, worker->in_len - worker->in_at);
        const int len = ph_frame_take(input, PH_FRAME_PAYLOAD_MAX, out_frame);
        if (len > 0 && out_frame->type == answer) {
            worker->in_at += (size_t)len;
            return true;
        }
        if (len != 0) {
            *out_turn = reject(conn, len < 0 ? "a frame is too long" : "a frame came out of turn");
            break;
        }
        const enum ph_io io = worker->is_dry ? PH_IO_AGAIN : ph_io_read(conn);
        if (io != PH_IO_OK) {
            *out_turn = io == PH_IO_AGAIN ? PH_TURN_WAIT_INPUT : ph_conn_close_for(conn, PH_CLOSE_PEER);
            break;
        }
    }
    return false;
}

static void count_input(struct ph_conn *conn, size_t len)
{
    conn->bytes_in += len;
    ph_conn_count(conn, PH_COUNT_RECEIVED, len);
}

/* ---- The PROXY header and TLS ---- */

static bool read_address(struct ph_bytes ip, unsigned port, struct ph_address *out_address)
{
    *out_address = (struct ph_address){.port = (uint16_t)port, .family = PH_ADDRESS_IP};
    if (ip.len == sizeof out_address->ip) {
        memcpy(out_address->ip, ip.ptr, ip.len);
    }
    return ip.len == sizeof out_address->ip;
}

enum ph_turn ph_link_turn_proxy(struct ph_conn *conn)
{
    struct ph_frame frame;
    enum ph_turn turn;
    if (!take_answer(conn, PH_FRAME_READ_PROXY, PH_FRAME_PROXY, &frame, &turn)) {
        return turn;
    }
    struct ph_front_proxy proxy;
    struct ph_proxy_header header;
    if (!ph_form_unpack(&ph_front_proxy_form, frame.payload, &proxy) ||
        !read_address(proxy.source_ip, proxy.source_port, &header.source) ||
        !read_address(proxy.destination_ip, proxy.destination_port, &header.destination)) {
        return reject(conn, "a PROXY report is malformed");
    }
    header.is_local = proxy.is_local;
    conn->front->is_paused = true;
    return ph_conn_after_proxy(conn, proxy.is_valid ? &header : NULL);
}

static enum ph_turn fail_handshake(struct ph_conn *conn, const struct ph_front_tls *tls)
{
    if (tls->refusal.len > 0) {
        struct ph_error refusal = {0};
        struct ph_log_line line;
        (void)ph_fail(&refusal, PH_EDENIED, "%.*s", (int)tls->refusal.len, (const char *)tls->refusal.ptr);
        ph_conn_log(conn, &line, PH_LOG_INFO, "client-certificate");
        ph_certificate_names_log(&line, &tls->refused, &refusal);
        ph_log_end(&line);
    }
    ph_io_log_tls_failure(conn, tls->failure);
    return ph_conn_after_handshake(conn, 0);
}

/* The front has to be believed that the client has the key, but not that the certificate is valid. */
static int verify_client(struct ph_conn *conn, struct ph_bytes chain, struct ph_error *err)
{
    struct ph_client_ca *ca = conn->listener->options.client_ca;
    if (ca == NULL || (chain.len == 0 && !ph_client_ca_is_required(ca))) {
        return PH_OK;
    }
    conn->front->chain = ph_x509_unpack_certificates(chain);
    X509 *leaf = sk_X509_value(conn->front->chain, 0);
    if (leaf == NULL) {
        return ph_fail(err, PH_EDENIED, "the client sent no usable certificate");
    }
    if (ph_client_ca_verify(ca, leaf, conn->front->chain, err) == X509_V_OK) {
        return PH_OK;
    }
    ph_conn_client_check(conn).refused(conn, leaf, err);
    return PH_EDENIED;
}

enum ph_turn ph_link_turn_handshake(struct ph_conn *conn)
{
    struct ph_front_link *link = conn->front;
    struct ph_frame frame;
    enum ph_turn turn;
    if (!take_answer(conn, PH_FRAME_START_TLS, PH_FRAME_TLS, &frame, &turn)) {
        return turn;
    }
    struct ph_front_tls tls;
    struct ph_error err = {0};
    if (!ph_form_unpack(&ph_front_tls_form, frame.payload, &tls) ||
        (tls.failure.len == 0 && tls.version != TLS1_2_VERSION && tls.version != TLS1_3_VERSION)) {
        return reject(conn, "a TLS report is malformed");
    }
    if (tls.failure.len == 0 && verify_client(conn, tls.chain, &err) != PH_OK) {
        tls.failure = ph_bytes_str(err.text);
    }
    if (tls.failure.len > 0) {
        return fail_handshake(conn, &tls);
    }
    link->tls_version = (int)tls.version;
    if (tls.cipher.len > 0) {
        memcpy(link->cipher, tls.cipher.ptr, tls.cipher.len);
    }
    link->is_paused = true;
    atomic_store_explicit(&conn->has_tls, true, memory_order_relaxed);
    ph_conn_log_certificate(conn);
    return ph_conn_after_handshake(conn, link->tls_version);
}

/* ---- Requests, and what follows a login ---- */

/* The client must not see the reply to its login before the socket is back: a goodbye in between would be lost. */
static enum ph_turn leave_frames(struct ph_conn *conn)
{
    struct ph_front_link *link = conn->front;
    struct ph_worker *worker = conn->worker;
    if (!link->is_paused || worker->in_at < worker->in_len) {
        return reject(conn, "a request came during a login");
    }
    if (link->tls_version != 0) {
        return instruct(conn, PH_FRAME_RELAY);
    }
    if (link->is_empty && !link->has_late_output) {
        take_socket(conn); /* a paused front does not read, and closes its copy when the stream ends */
        return PH_TURN_GO_ON;
    }
    ph_buf_bytes(&link->held, ph_buf_view(&worker->out));
    ph_buf_clear(&worker->out);
    return ph_conn_go_to(conn, PH_NEXT_TAKE_BACK);
}

enum ph_turn ph_link_turn_input(struct ph_conn *conn)
{
    const struct ph_service *service = conn->listener->options.service;
    struct ph_front_link *link = conn->front;
    struct ph_frame frame;
    enum ph_turn turn;
    if (ph_id_is_set(conn->user)) {
        return leave_frames(conn);
    }
    link->mode = service->read_mode(conn);
    if (!take_answer(conn, PH_FRAME_READ, PH_FRAME_REQUEST, &frame, &turn)) {
        return turn;
    }
    const uint32_t reading = frame.number & 3U;
    const uint32_t consumed = frame.number >> 2U;
    void *request = ph_arena_alloc(&conn->worker->arena, service->reader->request.bytes);
    if (consumed > PH_READER_INPUT_MAX ||
        !ph_form_unpack(&service->reader->request, frame.payload, request)) {
        ph_arena_reset(&conn->worker->arena);
        return reject(conn, "a request is malformed");
    }
    link->is_empty = reading == PH_FRONT_PAUSES_EMPTY;
    link->is_paused = reading == PH_READING_PAUSES || link->is_empty;
    link->is_incomplete = reading == PH_READING_WAITS;
    count_input(conn, consumed);
    return ph_conn_run_request(conn, request);
}

enum ph_turn ph_link_turn_take_back(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    struct ph_frame frame;
    enum ph_turn turn;
    if (!take_answer(conn, PH_FRAME_GIVE_BACK, PH_FRAME_UNREAD, &frame, &turn)) {
        return turn;
    }
    worker->in_len = worker->in_at;
    worker->in_at -= frame.payload.len;
    count_input(conn, frame.payload.len);
    take_socket(conn);
    ph_buf_bytes(&worker->out, ph_buf_view(&conn->front->held));
    ph_buf_fini(&conn->front->held);
    return ph_conn_go_to(conn, PH_NEXT_INPUT);
}

/* ---- The close ---- */

enum ph_turn ph_link_turn_close(struct ph_conn *conn)
{
    struct ph_front_link *link = conn->front;
    struct ph_worker *worker = conn->worker;
    if (!link->is_closing) {
        link->is_closing = true;
        link->has_unread_input = worker->in_at < worker->in_len;
        worker->in_at = worker->in_len = 0;
        link->instruction = PH_FRAME_END;
    }
    const enum ph_turn turn = ph_conn_flush(conn);
    if (turn != PH_TURN_GO_ON) {
        return turn;
    }
    conn->is_drained = false;
    for (unsigned i = 0; i < DISCARDS_MAX; i++) {
        const ssize_t got = recv(conn->pollable.fd, worker->in, PH_CONN_READ_BYTES, MSG_DONTWAIT);
        if (got < 0 && errno == EAGAIN) {
            return PH_TURN_WAIT_INPUT;
        }
        if (got <= 0) {
            /* The end of its input alone only says that the client has stopped sending. */
            if (poll(&(struct pollfd){.fd = conn->pollable.fd}, 1, 0) != 1) {
                return PH_TURN_WAIT_HANG_UP;
            }
            take_socket(conn);
            return PH_TURN_GO_ON;
        }
        link->has_unread_input = true;
    }
    return PH_TURN_WAIT_INPUT;
}
