/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading and writing one non-blocking socket. With TLS the SSL object works on the descriptor itself: no copy
 * through memory BIOs. ERR_clear_error comes before each SSL call, because SSL_get_error looks at the thread's
 * error queue and threads serve many sessions.
 *
 * Output of more than one TLS record is encrypted as a batch and sent with one call. Records that the socket does not take
 * stay with the connection. An incoming connection sends them before it reads or closes, so nothing can overtake them.
 */
#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/metric_ids.h"
#include "net/compress.h"
#include "net/front/link.h"
#include "net/net-private.h"
#include "net/tls.h"
#include "net/tls_batch.h"

/* Leaves the reason of an end in the thread's error queue, for who wants to log it. */
static enum ph_io of_ssl(struct ph_conn *conn, int result)
{
    switch (SSL_get_error(conn->ssl, result)) {
    case SSL_ERROR_WANT_READ: conn->wants_output_event = false; return PH_IO_AGAIN;
    case SSL_ERROR_WANT_WRITE: conn->wants_output_event = true; return PH_IO_AGAIN;
    default: return PH_IO_END;
    }
}

void ph_io_log_tls_failure(struct ph_conn *conn, struct ph_bytes reason)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "tls-failed");
    ph_log_bytes(&line, "reason", reason);
    ph_log_end(&line);
}

int ph_io_start_tls(struct ph_conn *conn)
{
    if (ph_conn_is_outgoing(conn)) {
        return ph_client_start_tls(conn);
    }
    struct ph_pool *pool = conn->listener->pool;
    pthread_mutex_lock(&pool->list_lock);
    conn->tls = pool->tls == NULL ? NULL : ph_tls_context_ref(pool->tls);
    pthread_mutex_unlock(&pool->list_lock);
    conn->client_check = ph_conn_client_check(conn);
    const char *failure = ph_tls_accept(conn->tls, conn->pollable.fd, conn->listener->options.is_for_servers,
                                        &conn->client_check, &conn->ssl);
    if (failure != NULL) {
        ph_io_log_tls_failure(conn, ph_bytes_str(failure));
        return PH_EUNAVAILABLE;
    }
    atomic_store_explicit(&conn->has_tls, true, memory_order_relaxed);
    return PH_OK;
}

void ph_io_stop_tls(struct ph_conn *conn)
{
    SSL_free(conn->ssl);
    conn->ssl = NULL;
    ph_tls_context_unref(&conn->tls);
}

enum ph_io ph_io_handshake(struct ph_conn *conn)
{
    ERR_clear_error();
    int result = SSL_do_handshake(conn->ssl);
    enum ph_io io = result == 1 ? PH_IO_OK : of_ssl(conn, result);
    if (io == PH_IO_OK) {
        ph_tls_session_forget_exchange(conn->ssl);
        ph_conn_log_certificate(conn);
        io = !ph_conn_is_outgoing(conn) || ph_client_accept_tls(conn) ? io : PH_IO_END;
    } else if (io == PH_IO_END && ph_conn_is_outgoing(conn)) {
        ph_client_note_tls_failure(conn);
    } else if (io == PH_IO_END) {
        ph_io_log_tls_failure(conn, ph_bytes_str(ph_tls_failure("the peer closed the connection")));
    }
    return io;
}

/* Once, up to PH_CONN_READ_BYTES; sets the worker's is_dry. */
static enum ph_io read_some(struct ph_conn *conn, uint8_t *at, size_t *out_got)
{
    struct ph_worker *worker = conn->worker;
    size_t got = 0;
    worker->is_dry = true;
    if (conn->ssl != NULL) {
        ERR_clear_error();
        int result = SSL_read_ex(conn->ssl, at, PH_CONN_READ_BYTES, &got);
        if (result != 1) {
            enum ph_io io = of_ssl(conn, result);
            /* After an output event it has to be tried again, whatever epoll says of input. */
            conn->is_read_blocked_on_output = io == PH_IO_AGAIN && conn->wants_output_event;
            return io;
        }
        /* A full record is seldom the last one. */
        worker->is_dry = SSL_pending(conn->ssl) == 0 && got < SSL3_RT_MAX_PLAIN_LENGTH;
    } else {
        ssize_t result;
        do {
            result = recv(conn->pollable.fd, at, PH_CONN_READ_BYTES, MSG_DONTWAIT);
        } while (result < 0 && errno == EINTR);
        /* A unix socket stops short at descriptors that are passed, too. */
        conn->is_drained = result < PH_CONN_READ_BYTES && conn->listener->local.family == PH_ADDRESS_IP;
        if (result < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            conn->wants_output_event = false;
            return PH_IO_AGAIN;
        }
        if (result <= 0) {
            return PH_IO_END;
        }
        got = (size_t)result;
        worker->is_dry = got < PH_CONN_READ_BYTES;
    }
    if (!ph_link_is_framed(conn)) {
        conn->bytes_in += got;
        ph_conn_count(conn, PH_COUNT_RECEIVED, got);
    }
    *out_got = got;
    return PH_IO_OK;
}

static enum ph_io read_deflated(struct ph_conn *conn, uint8_t *at, size_t *out_got)
{
    struct ph_worker *worker = conn->worker;
    worker->is_dry = false;
    if (!ph_compress_has_input(conn)) {
        size_t len = 0;
        enum ph_io io = read_some(conn, ph_compress_room(conn), &len);
        if (io != PH_IO_OK) {
            return io;
        }
        ph_compress_add(conn, len);
    }
    enum ph_io io = ph_compress_inflate(conn, at, out_got);
    worker->is_dry = worker->is_dry && !ph_compress_has_input(conn);
    return io;
}

enum ph_io ph_io_read(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    if (worker->in_at > 0) {
        memmove(worker->in, worker->in + worker->in_at, worker->in_len - worker->in_at);
        worker->in_len -= worker->in_at;
        worker->in_at = 0;
    }
    assert(worker->in_len <= PH_CONN_INPUT_MAX);
    uint8_t *at = worker->in + worker->in_len;
    size_t got = 0;
    enum ph_io io = conn->compress == NULL ? read_some(conn, at, &got) : read_deflated(conn, at, &got);
    worker->in_len += got;
    return io;
}

static void count_sent(struct ph_conn *conn, size_t len)
{
    conn->worker->sent += len;
    conn->bytes_out += len;
    ph_conn_count(conn, PH_COUNT_SENT, len);
}

/* Sends BYTES from *AT on without encrypting them, as far as the socket takes them, and advances *AT. */
static enum ph_io send_some(struct ph_conn *conn, struct ph_bytes bytes, size_t *at)
{
    while (*at < bytes.len) {
        ssize_t result =
            send(conn->pollable.fd, bytes.ptr + *at, bytes.len - *at, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (result >= 0) {
            *at += (size_t)result;
        } else if (errno != EINTR) {
            conn->wants_output_event = true;
            return errno == EAGAIN || errno == EWOULDBLOCK ? PH_IO_AGAIN : PH_IO_END;
        }
    }
    return PH_IO_OK;
}

static enum ph_io send_some_by_tls(struct ph_conn *conn, struct ph_bytes bytes, size_t *at)
{
    while (*at < bytes.len) {
        size_t put = 0;
        ERR_clear_error();
        int result = SSL_write_ex(conn->ssl, bytes.ptr + *at, bytes.len - *at, &put);
        if (result != 1) {
            return of_ssl(conn, result);
        }
        *at += put;
    }
    return PH_IO_OK;
}

/* Writes as much as goes; *AT moves on. */
static enum ph_io write_some(struct ph_conn *conn, struct ph_bytes bytes, size_t *at)
{
    const size_t before = *at;
    enum ph_io result = conn->ssl != NULL ? send_some_by_tls(conn, bytes, at) : send_some(conn, bytes, at);
    count_sent(conn, *at - before);
    return result;
}

static void keep_rest(struct ph_conn *conn, struct ph_bytes rest)
{
    if (rest.len == 0) {
        return;
    }
    size_t old = conn->out_left_len - conn->out_left_at;
    uint8_t *joined = ph_alloc(old + rest.len);
    if (conn->out_left != NULL) {
        memcpy(joined, conn->out_left + conn->out_left_at, old);
    }
    memcpy(joined + old, rest.ptr, rest.len);
    free(conn->out_left);
    conn->out_left = joined;
    conn->out_left_encrypted =
        conn->out_left_encrypted > conn->out_left_at ? conn->out_left_encrypted - conn->out_left_at : 0;
    conn->out_left_at = 0;
    conn->out_left_len = (uint32_t)(old + rest.len);
}

static enum ph_io write_left(struct ph_conn *conn)
{
    size_t at = conn->out_left_at;
    enum ph_io result = send_some(conn, ph_bytes_of(conn->out_left, conn->out_left_encrypted), &at);
    if (result == PH_IO_OK) {
        result = write_some(conn, ph_bytes_of(conn->out_left, conn->out_left_len), &at);
    }
    conn->out_left_at = (uint32_t)at;
    if (result == PH_IO_OK) {
        free(conn->out_left);
        conn->out_left = NULL;
        conn->out_left_at = conn->out_left_len = conn->out_left_encrypted = 0;
    }
    return result;
}

/* An outgoing connection may read, and discard its output, in the middle of a write, so it cannot hold finished records. */
static bool can_batch(struct ph_conn *conn, size_t len)
{
    struct ph_worker *worker = conn->worker;
    if (conn->ssl == NULL || len <= SSL3_RT_MAX_PLAIN_LENGTH || ph_conn_is_outgoing(conn)) {
        return false;
    }
    if (worker->tls_batch == NULL) {
        worker->tls_batch = ph_tls_batch_new();
    }
    return worker->tls_batch != NULL;
}

/* Encrypts TEXT, sets *OUT_TAKEN to the length encrypted, and sends or keeps the records. No earlier output may be left. */
static enum ph_io write_batch(struct ph_conn *conn, struct ph_bytes text, size_t *out_taken)
{
    struct ph_bytes records = {NULL, 0};
    int error = SSL_ERROR_NONE;
    *out_taken = ph_tls_batch_encrypt(conn->worker->tls_batch, conn->ssl, text, &records, &error);
    count_sent(conn, *out_taken);
    if (error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ) {
        return PH_IO_END;
    }
    size_t at = 0;
    enum ph_io result = send_some(conn, records, &at);
    if (result == PH_IO_AGAIN) {
        keep_rest(conn, ph_bytes_from(records, at));
        conn->out_left_encrypted = conn->out_left_len;
    }
    return result;
}

/* Frames that the stream does not take are kept like finished TLS records. */
static enum ph_io write_frames(struct ph_conn *conn, struct ph_buf *out)
{
    struct ph_buf *frames = &conn->worker->frames;
    ph_link_frame_output(conn, ph_buf_view(out), frames);
    count_sent(conn, out->len);
    size_t at = 0;
    enum ph_io result = conn->out_left != NULL ? write_left(conn) : PH_IO_OK;
    if (result == PH_IO_OK) {
        result = send_some(conn, ph_buf_view(frames), &at);
    }
    if (result == PH_IO_AGAIN) {
        keep_rest(conn, ph_bytes_from(ph_buf_view(frames), at));
        conn->out_left_encrypted = conn->out_left_len;
    }
    ph_buf_clear(frames);
    ph_buf_clear(out);
    return result;
}

enum ph_io ph_io_flush(struct ph_conn *conn)
{
    struct ph_buf *out = conn->compress == NULL ? &conn->worker->out : ph_compress_deflate(conn);
    if (ph_link_is_active(conn)) {
        return write_frames(conn, out);
    }
    const struct ph_bytes text = ph_buf_view(out);
    enum ph_io result = conn->out_left != NULL ? write_left(conn) : PH_IO_OK;
    size_t at = 0;
    if (result == PH_IO_OK && can_batch(conn, text.len)) {
        result = write_batch(conn, text, &at);
    }
    if (result == PH_IO_OK) {
        result = write_some(conn, text, &at);
    }
    if (result == PH_IO_AGAIN) {
        keep_rest(conn, ph_bytes_from(text, at));
    }
    ph_buf_clear(out);
    return result;
}
