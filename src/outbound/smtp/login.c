/* SPDX-License-Identifier: Apache-2.0 */
/*
 * AUTH (RFC 4954) with PLAIN (RFC 4616) or LOGIN. A failure always defers: wrong credentials are the operator's to fix,
 * and must not bounce the users' mail.
 */
#include <stdio.h>

#include "auth/auth.h"
#include "outbound/smtp/client-private.h"

enum {
    INITIAL_RESPONSE_MAX = 360, /* bytes that fit in a command line of 512 when encoded */
    ECHO_BYTES = 8,
};

static bool uses_plain(const struct ph_smtp_client *client)
{
    return ph_smtp_client_has(client, PH_REMOTE_AUTH_PLAIN);
}

static size_t credentials_len(const struct ph_route_host *host)
{
    return ph_bytes_str(host->user).len + ph_bytes_str(host->password).len + 2;
}

static unsigned response_count(const struct ph_smtp_client *client)
{
    return uses_plain(client) ? 1 : 2;
}

static void put_response(const struct ph_smtp_client *client, unsigned step, struct ph_buf *out)
{
    const struct ph_route_host *host = client->host;
    if (!uses_plain(client)) {
        ph_base64_encode(ph_bytes_str(step == 0 ? host->user : host->password), out);
        return;
    }
    struct ph_buf message = PH_BUF(credentials_len(host));
    (void)ph_buf_reserve(&message, message.max);
    ph_buf_byte(&message, 0);
    ph_buf_bytes(&message, ph_bytes_str(host->user));
    ph_buf_byte(&message, 0);
    ph_buf_bytes(&message, ph_bytes_str(host->password));
    ph_base64_encode(ph_buf_view(&message), out);
    ph_buf_wipe(&message);
}

static bool has_start_of(const char *text, struct ph_bytes secret)
{
    secret = ph_bytes_first(secret, ECHO_BYTES);
    return secret.len > 0 && memmem(text, strlen(text), secret.ptr, secret.len) != NULL;
}

/* Some servers quote the line that they refuse. The reply goes to the log and into bounces. */
static void hide_echo(struct ph_smtp_client *client)
{
    struct ph_remote_reply *reply = &client->reply;
    struct ph_buf encoded = PH_BUF(2 * credentials_len(client->host) + 4);
    (void)ph_buf_reserve(&encoded, encoded.max);
    put_response(client, response_count(client) - 1, &encoded);
    if (has_start_of(reply->text, ph_buf_view(&encoded)) ||
        has_start_of(reply->text, ph_bytes_str(client->host->password))) {
        (void)snprintf(reply->text, sizeof reply->text, "%u (text withheld: it quotes the credentials)",
                       reply->code);
    }
    ph_buf_wipe(&encoded);
}

enum ph_step ph_smtp_login_begin(struct ph_smtp_client *client)
{
    struct ph_buf *out = ph_conn_out(client->conn);
    if (!uses_plain(client) && !ph_smtp_client_has(client, PH_REMOTE_AUTH_LOGIN)) {
        return ph_smtp_client_give_up(
            client, ph_smtp_local_result(client, "4.7.0",
                                         "authentication failed: %s offers neither AUTH PLAIN nor AUTH LOGIN",
                                         client->host->name));
    }
    ph_buf_str(out, uses_plain(client) ? "AUTH PLAIN" : "AUTH LOGIN");
    if (uses_plain(client) && credentials_len(client->host) <= INITIAL_RESPONSE_MAX) {
        ph_buf_byte(out, ' ');
        put_response(client, client->auth_step++, out);
    }
    ph_buf_str(out, "\r\n");
    return ph_smtp_client_expect(client, PH_CLIENT_AUTH);
}

enum ph_step ph_smtp_login_reply(struct ph_smtp_client *client)
{
    if (client->reply.code == 235) {
        return ph_smtp_client_become_ready(client);
    }
    if (client->reply.code == 334 && client->auth_step < response_count(client)) {
        put_response(client, client->auth_step++, ph_conn_out(client->conn));
        ph_buf_str(ph_conn_out(client->conn), "\r\n");
        return ph_smtp_client_expect(client, PH_CLIENT_AUTH);
    }
    hide_echo(client);
    return ph_smtp_client_give_up(client, ph_smtp_deferring_result(client));
}
