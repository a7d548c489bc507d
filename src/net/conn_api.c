/* SPDX-License-Identifier: Apache-2.0 */
/* What a service may ask of its connection and say to it: the plain half of net/conn.h. */
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/metric_ids.h"
#include "net/front/link.h"
#include "net/net-private.h"

const char *ph_close_reason_name(enum ph_close_reason reason)
{
    static const char *const names[] = {
        [PH_CLOSE_PEER] = "peer",         [PH_CLOSE_SERVICE] = "service",   [PH_CLOSE_TIMEOUT] = "timeout",
        [PH_CLOSE_SHUTDOWN] = "shutdown", [PH_CLOSE_REFUSED] = "refused",   [PH_CLOSE_TLS] = "tls",
        [PH_CLOSE_OUTPUT] = "output",     [PH_CLOSE_OPERATOR] = "operator",
    };
    return (unsigned)reason < sizeof names / sizeof names[0] ? names[reason] : "unknown";
}

void *ph_conn_session(struct ph_conn *conn)
{
    return conn->session;
}

void *ph_conn_context(struct ph_conn *conn)
{
    return conn->listener->options.context;
}

struct ph_buf *ph_conn_out(struct ph_conn *conn)
{
    return &conn->worker->out;
}

bool ph_conn_out_is_full(struct ph_conn *conn)
{
    const struct ph_worker *worker = conn->worker;
    return worker->out.len >=
           (worker->sent >= PH_CONN_BURST_BYTES ? PH_CONN_BURST_BYTES : PH_CONN_HIGH_WATER);
}

struct ph_arena *ph_conn_arena(struct ph_conn *conn)
{
    return &conn->worker->arena;
}

void ph_conn_set_timeout(struct ph_conn *conn, unsigned timeout_ms)
{
    conn->timeout_ms = timeout_ms;
}

void ph_conn_set_user(struct ph_conn *conn, struct ph_id user)
{
    struct ph_pool *pool = conn->listener->pool;
    conn->pollable.owners = ph_pool_owners_of(pool, &conn->peer, user);
    conn->is_peer_final |=
        ph_id_is_set(user); /* after a login, the client itself speaks through a login proxy */
    pthread_mutex_lock(&pool->list_lock);
    conn->user = user;
    if (!ph_id_is_set(user)) {
        conn->user_mark = 0;
        ph_registry_release_user(pool, conn);
    }
    pthread_mutex_unlock(&pool->list_lock);
}

void ph_conn_set_credential(struct ph_conn *conn, const char *credential)
{
    char *old = conn->credential;
    char *copy = strcmp(credential, PH_CONN_USUAL_CREDENTIAL) == 0 ? NULL : ph_strdup(credential);
    if (old != copy) {
        pthread_mutex_lock(&conn->listener->pool->list_lock);
        conn->credential = copy;
        pthread_mutex_unlock(&conn->listener->pool->list_lock);
        free(old);
    }
}

const char *ph_conn_credential(const struct ph_conn *conn)
{
    return conn->credential == NULL ? PH_CONN_USUAL_CREDENTIAL : conn->credential;
}

bool ph_conn_is_tls(const struct ph_conn *conn)
{
    return conn->ssl != NULL || (conn->front != NULL && conn->front->tls_version != 0);
}

const char *ph_conn_tls_version(const struct ph_conn *conn)
{
    if (conn->ssl != NULL || !ph_conn_is_tls(conn)) {
        return conn->ssl == NULL ? "" : SSL_get_version(conn->ssl);
    }
    return conn->front->tls_version == TLS1_3_VERSION ? "TLSv1.3" : "TLSv1.2";
}

const char *ph_conn_tls_cipher(const struct ph_conn *conn)
{
    if (conn->ssl != NULL) {
        return SSL_get_cipher_name(conn->ssl);
    }
    return conn->front == NULL ? "" : conn->front->cipher;
}

bool ph_conn_can_start_tls(const struct ph_conn *conn)
{
    return !ph_conn_is_tls(conn) && conn->listener->options.tls == PH_LISTENER_TLS_START;
}

bool ph_conn_is_compressed(const struct ph_conn *conn)
{
    return conn->compress != NULL;
}

const struct ph_address *ph_conn_peer(const struct ph_conn *conn)
{
    return &conn->peer;
}

const char *ph_conn_peer_text(struct ph_conn *conn)
{
    if (conn->peer_text == NULL) {
        char text[PH_ADDRESS_TEXT_MAX];
        ph_address_format(&conn->peer, text);
        conn->peer_text = ph_strdup(text);
    }
    return conn->peer_text;
}

bool ph_conn_peer_uid(const struct ph_conn *conn, uid_t *out_uid)
{
    struct ucred credentials;
    socklen_t len = sizeof credentials;
    if (conn->peer.family != PH_ADDRESS_UNIX || ph_link_is_active(conn) ||
        getsockopt(conn->pollable.fd, SOL_SOCKET, SO_PEERCRED, &credentials, &len) != 0) {
        return false;
    }
    *out_uid = credentials.uid;
    return true;
}

const struct ph_address *ph_conn_local(const struct ph_conn *conn)
{
    return &conn->local;
}

uint64_t ph_conn_id(const struct ph_conn *conn)
{
    return conn->id;
}

const struct ph_log *ph_conn_logger(const struct ph_conn *conn)
{
    return conn->listener->pool->options.log;
}

const struct ph_clock *ph_conn_clock(const struct ph_conn *conn)
{
    return conn->listener->pool->options.clock;
}

const char *ph_conn_protocol(const struct ph_conn *conn)
{
    return conn->listener->options.service->name;
}

void ph_conn_log(struct ph_conn *conn, struct ph_log_line *line, enum ph_log_level level, const char *event)
{
    ph_log_begin(line, ph_conn_logger(conn), level, event);
    if (line->log != NULL) {
        char text[PH_ADDRESS_TEXT_MAX];
        ph_address_format(&conn->peer, text);
        ph_log_u64(line, "session", conn->id);
        ph_log_str(line, "protocol", ph_conn_protocol(conn));
        ph_log_str(line, "remote", text);
    }
}

void ph_conn_count(struct ph_conn *conn, unsigned what, uint64_t more)
{
    if (!ph_conn_is_outgoing(conn)) {
        ph_metrics_add(ph_conn_slots(conn) + what, more);
    }
}

void ph_conn_observe(struct ph_conn *conn, unsigned what, uint64_t spent_us)
{
    if (!ph_conn_is_outgoing(conn)) {
        ph_metrics_observe(ph_conn_slots(conn) + what, spent_us);
    }
}

void ph_conn_end_span(struct ph_conn *conn, const char *name, bool has_failed, uint64_t spent_us)
{
    if (conn->span == NULL) {
        return;
    }
    char text[64];
    (void)snprintf(text, sizeof text, "%s %s", conn->listener->options.service->name, name);
    struct ph_log_line line;
    ph_span_line_begin(&line, conn->span, text, spent_us, has_failed);
    ph_log_u64(&line, "session", conn->id);
    ph_log_end(&line);
    ph_span_set(NULL);
    free(conn->span);
    conn->span = NULL;
}

void ph_conn_count_command(struct ph_conn *conn, unsigned number, bool has_failed, uint64_t spent_us)
{
    if (ph_conn_is_outgoing(conn)) {
        return;
    }
    ph_metrics_add_command(ph_conn_slots(conn), number, has_failed, spent_us);
    if (conn->span != NULL) {
        const char *name = number == 0 ? "unknown" : conn->listener->options.service->command_name(number);
        ph_conn_end_span(conn, name, has_failed, spent_us);
    }
}

uint64_t ph_conn_bytes_in(const struct ph_conn *conn)
{
    return conn->bytes_in;
}

uint64_t ph_conn_bytes_out(const struct ph_conn *conn)
{
    return conn->bytes_out;
}
