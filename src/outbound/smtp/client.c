/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of an SMTP client: its connection, the dispatch of replies, and the owner's requests.
 *
 * The client is not the connection's session memory, because it outlives a connection whose TLS handshake failed, or on which
 * a later MAIL was refused.
 */
#include <openssl/ssl.h>
#include <stdlib.h>

#include "base/mem.h"
#include "outbound/route/tls_files.h"
#include "outbound/smtp/client-private.h"

static int connect_to_host(struct ph_smtp_client *client, struct ph_error *err);

static bool is_sending(const struct ph_smtp_client *client)
{
    return client->stage > PH_CLIENT_IDLE && client->stage < PH_CLIENT_CLOSING;
}

/* ---- Steps ---- */

enum ph_step ph_smtp_client_expect(struct ph_smtp_client *client, enum ph_smtp_stage stage)
{
    client->stage = stage;
    ph_client_set_deadline(client->conn, client->clients->timeouts.command_ms);
    return PH_STEP_AGAIN;
}

/* Like Postfix, the client does not wait for the reply to QUIT. */
enum ph_step ph_smtp_client_leave(struct ph_smtp_client *client)
{
    ph_buf_str(ph_conn_out(client->conn), "QUIT\r\n");
    (void)ph_smtp_client_expect(client, PH_CLIENT_CLOSING);
    return PH_STEP_CLOSE;
}

enum ph_step ph_smtp_client_give_up(struct ph_smtp_client *client, struct ph_queue_result failure)
{
    client->failure = failure;
    return ph_smtp_client_leave(client);
}

enum ph_step ph_smtp_client_reconnect(struct ph_smtp_client *client,
                                      const struct ph_smtp_transaction *transaction)
{
    pthread_mutex_lock(&client->lock);
    client->request = *transaction;
    pthread_mutex_unlock(&client->lock);
    client->must_reconnect = true;
    return ph_smtp_client_leave(client);
}

/* Serves the owner's requests while the client is idle. A request made during an event needs no wake-up. */
static enum ph_step serve_requests(struct ph_smtp_client *client, enum ph_step step)
{
    while (client->stage == PH_CLIENT_IDLE) {
        pthread_mutex_lock(&client->lock);
        const struct ph_smtp_transaction request = client->request;
        const bool wants_quit = client->wants_quit;
        client->request.item = NULL;
        client->is_waiting = request.item == NULL && !wants_quit;
        pthread_mutex_unlock(&client->lock);
        if (request.item != NULL) {
            step = ph_smtp_sending_begin(client, &request);
        } else if (wants_quit) {
            step = ph_smtp_client_leave(client);
        } else {
            ph_client_set_deadline(client->conn, 0);
            return PH_STEP_AGAIN;
        }
    }
    return step;
}

enum ph_step ph_smtp_client_become_ready(struct ph_smtp_client *client)
{
    pthread_mutex_lock(&client->lock);
    ph_waker_unref(&client->waker);
    client->waker = ph_conn_waker(client->conn);
    pthread_mutex_unlock(&client->lock);
    ph_conn_expect_wakes(client->conn, true, 0);
    client->stage = PH_CLIENT_IDLE;
    if (!client->has_been_ready) {
        client->has_been_ready = true;
        client->events.ready(client->ctx, client);
    }
    return PH_STEP_AGAIN;
}

/* ---- The service ---- */

static enum ph_step on_open(struct ph_conn *conn)
{
    struct ph_smtp_client *client = ph_conn_context(conn);
    client->conn = conn;
    return ph_smtp_client_expect(client, PH_CLIENT_GREETING);
}

static enum ph_step reject_reply(struct ph_smtp_client *client, const char *problem)
{
    if (client->stage == PH_CLIENT_AUTH) {
        client->reply.text[0] = '\0'; /* it may be an echo of the credentials */
    }
    const struct ph_queue_result result = ph_smtp_protocol_result(client, problem);
    return is_sending(client) ? ph_smtp_sending_abort(client, result, true)
                              : ph_smtp_client_give_up(client, result);
}

/* A server that never ends its reply to the final dot would get the message again at every retry. As in Postfix, the reply to
 * QUIT then ends it. */
static enum ph_step await_rest_of_reply(struct ph_smtp_client *client)
{
    if (client->stage == PH_CLIENT_CONTENT && client->reply.has_skipped_lines) {
        return reject_reply(client, "malformed reply");
    }
    if (client->reply.is_last && client->reply.bytes > 0 && !client->has_sent_quit) {
        client->has_sent_quit = true;
        ph_buf_str(ph_conn_out(client->conn), "QUIT\r\n");
    }
    return PH_STEP_READ;
}

static enum ph_step on_input(struct ph_conn *conn, struct ph_bytes input, size_t *out_consumed)
{
    struct ph_smtp_client *client = ph_conn_context(conn);
    if (client->stage == PH_CLIENT_IDLE) {
        return ph_smtp_client_leave(client); /* only a 421 may come unasked */
    }
    client->reply.is_last = client->stage == PH_CLIENT_FINAL && !client->host->is_lmtp;
    const enum ph_remote_parse parsed = ph_remote_reply_parse(&client->reply, input, out_consumed);
    if (parsed == PH_REMOTE_TOO_LONG) {
        return reject_reply(client, "oversized reply");
    }
    const size_t noise = ph_remote_noise_len(ph_bytes_from(input, *out_consumed));
    client->sending.has_skipped_lines |= client->reply.has_skipped_lines || noise > 0;
    if (parsed == PH_REMOTE_INCOMPLETE) {
        return await_rest_of_reply(client);
    }
    *out_consumed += noise;
    client->has_more_input = *out_consumed < input.len;
    const enum ph_step step =
        is_sending(client) ? ph_smtp_sending_reply(client) : ph_smtp_hello_reply(client);
    client->reply = (struct ph_remote_reply){0};
    return serve_requests(client, step);
}

static enum ph_step on_produce(struct ph_conn *conn)
{
    return ph_smtp_sending_produce(ph_conn_context(conn));
}

static enum ph_step on_woken(struct ph_conn *conn)
{
    struct ph_smtp_client *client = ph_conn_context(conn);
    return client->stage == PH_CLIENT_AUTH ? ph_smtp_login_woken(client)
                                           : serve_requests(client, PH_STEP_AGAIN);
}

static SSL *new_tls(struct ph_conn *conn, struct ph_error *err)
{
    struct ph_smtp_client *client = ph_conn_context(conn);
    client->stage = PH_CLIENT_HANDSHAKE;
    return ph_smtp_clients_new_tls(client->clients, client->host, client->tls_level, err);
}

static int check_tls(struct ph_conn *conn, const struct ph_log *log, const SSL *ssl, struct ph_error *err)
{
    const struct ph_route_tls *tls = ((const struct ph_smtp_client *)ph_conn_context(conn))->host->tls;
    return tls == NULL ? PH_OK : ph_ocsp_check(tls->ocsp, log, SSL_get0_verified_chain(ssl), err);
}

static void on_tls_started(struct ph_conn *conn)
{
    ph_smtp_hello_secured(ph_conn_context(conn));
}

static void on_goodbye(struct ph_conn *conn, enum ph_close_reason reason)
{
    (void)reason;
    const struct ph_smtp_client *client = ph_conn_context(conn);
    if (client->stage == PH_CLIENT_IDLE) {
        ph_buf_str(ph_conn_out(conn), "QUIT\r\n");
    }
}

static void free_client(struct ph_smtp_client *client)
{
    ph_waker_unref(&client->waker);
    ph_wipe_free(&client->login.token);
    ph_route_unref(&client->route);
    ph_arena_fini(&client->arena);
    pthread_mutex_destroy(&client->lock);
    free(client);
}

/* In TLS 1.3, a server's rejection of the handshake arrives only after the client has sent EHLO. */
static bool may_retry_in_clear(const struct ph_smtp_client *client, enum ph_close_reason reason)
{
    const bool has_tls_failed =
        client->stage == PH_CLIENT_HANDSHAKE ||
        (reason == PH_CLOSE_PEER && client->stage == PH_CLIENT_STARTTLS) ||
        (reason == PH_CLOSE_PEER && client->stage == PH_CLIENT_EHLO && ph_conn_is_tls(client->conn));
    return client->tls_level == PH_TLS_LEVEL_MAY && has_tls_failed && reason != PH_CLOSE_SHUTDOWN;
}

/* After true, another worker may own the client already. */
static bool retry_in_clear(struct ph_smtp_client *client)
{
    const struct ph_queue_result failure = client->failure;
    struct ph_log_line line;
    ph_conn_log(client->conn, &line, PH_LOG_INFO, "tls-fallback");
    ph_log_str(&line, "reason", failure.reply);
    ph_log_end(&line);
    client->fallback[0] = '\0';
    ph_smtp_note_fallback(client, failure.reply);
    client->has_tls_failed = true;
    if (connect_to_host(client, NULL) == PH_OK) {
        return true;
    }
    client->failure = failure;
    return false;
}

/* After true, another worker may own the client already. */
static bool connect_again(struct ph_smtp_client *client)
{
    client->must_reconnect = false;
    client->fallback[0] = '\0';
    client->has_tls_failed = false;
    return connect_to_host(client, NULL) == PH_OK;
}

static void on_closed(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct ph_smtp_client *client = ph_conn_context(conn);
    client->conn = conn;
    if (is_sending(client)) {
        (void)ph_smtp_sending_abort(client, ph_smtp_closed_result(client, reason),
                                    reason != PH_CLOSE_SHUTDOWN);
    } else if (client->stage < PH_CLIENT_IDLE) {
        client->failure = ph_smtp_closed_result(client, reason);
        if (may_retry_in_clear(client, reason) && retry_in_clear(client)) {
            return;
        }
    } else if (client->must_reconnect && reason != PH_CLOSE_SHUTDOWN && connect_again(client)) {
        return;
    }
    const bool has_failed = !client->has_been_ready && client->failure.status[0] != '\0';
    client->events.closed(client->ctx, has_failed ? &client->failure : NULL);
    free_client(client);
}

static const struct ph_service service = {
    .name = "smtp-client",
    .open = on_open,
    .input = on_input,
    .produce = on_produce,
    .woken = on_woken,
    .tls_started = on_tls_started,
    .goodbye = on_goodbye,
    .closed = on_closed,
};

/* ---- For the owner ---- */

/* Credentials go in clear text only at PH_TLS_LEVEL_NONE, which the operator must choose. */
static enum ph_tls_level level_of(const struct ph_route_host *host)
{
    const bool needs_tls =
        host->is_implicit_tls || (host->user != NULL && host->tls_level != PH_TLS_LEVEL_NONE);
    return needs_tls && host->tls_level < PH_TLS_LEVEL_ENCRYPT ? PH_TLS_LEVEL_ENCRYPT : host->tls_level;
}

static int connect_to_host(struct ph_smtp_client *client, struct ph_error *err)
{
    const struct ph_smtp_clients *clients = client->clients;
    const struct ph_smtp_sources *sources = clients->sources;
    const bool is_ipv4 = ph_address_is_ipv4(&client->host->address);
    const struct ph_client_options options = {
        .address = client->host->address,
        .unix_path = client->host->unix_path,
        .source = sources != NULL && sources->is_set[is_ipv4] ? &sources->addresses[is_ipv4] : NULL,
        .connect_ms = clients->timeouts.connect_ms,
        .handshake_ms = clients->timeouts.command_ms,
        .is_implicit_tls = client->host->is_implicit_tls,
        .new_tls = new_tls,
        .check_tls = check_tls,
        .service = &service,
        .context = client,
    };
    client->stage = PH_CLIENT_CONNECT;
    client->tls_level = client->has_tls_failed ? PH_TLS_LEVEL_NONE : level_of(client->host);
    client->tls[0] = '\0';
    client->failure = (struct ph_queue_result){0};
    client->reply = (struct ph_remote_reply){0};
    client->login.has_retried = false;
    client->needs_reset = client->is_reused = false;
    return ph_client_connect(clients->pool, &options, err);
}

int ph_smtp_client_open(struct ph_smtp_clients *clients, struct ph_route *route, unsigned host,
                        const struct ph_smtp_client_events *events, void *ctx, struct ph_error *err)
{
    struct ph_smtp_client *client = ph_zalloc(sizeof *client);
    client->clients = clients;
    client->route = ph_route_ref(route);
    client->host = &route->hosts[host];
    client->events = *events;
    client->ctx = ctx;
    pthread_mutex_init(&client->lock, NULL);
    ph_arena_init(&client->arena, 0);
    const int result = connect_to_host(client, err);
    if (result != PH_OK) {
        free_client(client);
    }
    return result;
}

static void wake_and_unlock(struct ph_smtp_client *client)
{
    if (client->is_waiting) {
        client->is_waiting = false;
        ph_conn_wake(client->waker);
    }
    pthread_mutex_unlock(&client->lock);
}

void ph_smtp_client_send(struct ph_smtp_client *client, const struct ph_smtp_transaction *transaction)
{
    pthread_mutex_lock(&client->lock);
    client->request = *transaction;
    wake_and_unlock(client);
}

void ph_smtp_client_quit(struct ph_smtp_client *client)
{
    pthread_mutex_lock(&client->lock);
    client->wants_quit = true;
    wake_and_unlock(client);
}
