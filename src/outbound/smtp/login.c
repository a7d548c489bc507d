/* SPDX-License-Identifier: Apache-2.0 */
/*
 * AUTH (RFC 4954) with PLAIN (RFC 4616), LOGIN, or Google's and Microsoft's XOAUTH2. A failure always defers: wrong credentials
 * are the operator's to fix, and must not bounce the users' mail.
 *
 * A client that needs a token waits for a wake-up instead of parking, so that a timeout or a stop can still close it.
 */
#include <stdio.h>

#include "auth/auth.h"
#include "base/mem.h"
#include "base/problems.h"
#include "outbound/smtp/client-private.h"

enum {
    INITIAL_RESPONSE_MAX = 360, /* bytes that fit in a command line of 512 when encoded */
    FRAMING_BYTES = 20,         /* around the user and the secret in a response, at most */
    ECHO_BYTES = 8,
};

enum mechanism { PLAIN, LOGIN, XOAUTH2 };

static const struct {
    const char *name;
    enum ph_remote_extension extension;
    unsigned responses;
    unsigned secret_step; /* the response that has the secret */
} mechanisms[] = {
    [PLAIN] = {"PLAIN", PH_REMOTE_AUTH_PLAIN, 1, 0},
    [LOGIN] = {"LOGIN", PH_REMOTE_AUTH_LOGIN, 2, 1},
    /* Google refuses a token with a challenge, and sends its 535 after an empty response. */
    [XOAUTH2] = {"XOAUTH2", PH_REMOTE_AUTH_XOAUTH2, 2, 0},
};

static enum mechanism mechanism_of(const struct ph_smtp_client *client)
{
    if (client->host->token_url != NULL) {
        return XOAUTH2;
    }
    return ph_smtp_client_has(client, PH_REMOTE_AUTH_PLAIN) ? PLAIN : LOGIN;
}

/* ---- The problem ---- */

static const char *problem_subject(struct ph_smtp_client *client)
{
    return ph_arena_printf(&client->arena, "%s login %s", client->host->name, client->host->user);
}

static enum ph_step fail_login(struct ph_smtp_client *client, struct ph_queue_result failure)
{
    const char *text = ph_arena_printf(&client->arena, "cannot log in to the relay %s as %s: %s",
                                       client->host->name, client->host->user, failure.reply);
    ph_problem_raise(ph_conn_logger(client->conn),
                     &(struct ph_problem){PH_PROBLEM_RELAY_LOGIN, text, problem_subject(client)});
    return ph_smtp_client_give_up(client, failure);
}

/* ---- Responses ---- */

static struct ph_bytes secret_of(const struct ph_smtp_client *client)
{
    return ph_bytes_str(mechanism_of(client) == XOAUTH2 ? client->login.token : client->host->password);
}

/* Returns response number STEP before its encoding, for ph_buf_wipe. */
static struct ph_buf response_of(const struct ph_smtp_client *client, unsigned step)
{
    const struct ph_bytes user = ph_bytes_str(client->host->user);
    const struct ph_bytes secret = secret_of(client);
    const enum mechanism mechanism = mechanism_of(client);
    struct ph_buf response = PH_BUF(user.len + secret.len + FRAMING_BYTES);
    (void)ph_buf_reserve(&response, response.max);
    if (mechanism == PLAIN) {
        ph_buf_byte(&response, 0);
        ph_buf_bytes(&response, user);
        ph_buf_byte(&response, 0);
        ph_buf_bytes(&response, secret);
    } else if (mechanism == LOGIN) {
        ph_buf_bytes(&response, step == 0 ? user : secret);
    } else if (step == 0) {
        ph_buf_str(&response, "user=");
        ph_buf_bytes(&response, user);
        ph_buf_str(&response, "\001auth=Bearer ");
        ph_buf_bytes(&response, secret);
        ph_buf_str(&response, "\001\001");
    }
    return response;
}

static enum ph_step send_response(struct ph_smtp_client *client)
{
    struct ph_buf response = response_of(client, client->login.step++);
    ph_base64_encode(ph_buf_view(&response), ph_conn_out(client->conn));
    ph_buf_wipe(&response);
    ph_buf_str(ph_conn_out(client->conn), "\r\n");
    return ph_smtp_client_expect(client, PH_CLIENT_AUTH);
}

static enum ph_step send_command(struct ph_smtp_client *client)
{
    const enum mechanism mechanism = mechanism_of(client);
    struct ph_buf first = response_of(client, 0);
    const bool has_initial_response = mechanism != LOGIN && first.len <= INITIAL_RESPONSE_MAX;
    ph_buf_wipe(&first);
    client->login.step = 0;
    ph_buf_printf(ph_conn_out(client->conn), "AUTH %s%s", mechanisms[mechanism].name,
                  has_initial_response ? " " : "\r\n");
    return has_initial_response ? send_response(client) : ph_smtp_client_expect(client, PH_CLIENT_AUTH);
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
    struct ph_buf response = response_of(client, mechanisms[mechanism_of(client)].secret_step);
    struct ph_buf encoded = PH_BUF(2 * response.len + 4);
    (void)ph_buf_reserve(&encoded, encoded.max);
    ph_base64_encode(ph_buf_view(&response), &encoded);
    if (has_start_of(reply->text, ph_buf_view(&encoded)) || has_start_of(reply->text, secret_of(client))) {
        (void)snprintf(reply->text, sizeof reply->text, "%u (text withheld: it quotes the credentials)",
                       reply->code);
    }
    ph_buf_wipe(&encoded);
    ph_buf_wipe(&response);
}

/* ---- Tokens ---- */

static enum ph_step get_token(struct ph_smtp_client *client)
{
    struct ph_error err = {0};
    ph_wipe_free(&client->login.token);
    const int result =
        ph_tokens_get(client->clients->tokens, client->host, client->conn, &client->login.token, &err);
    client->login.awaits_token = result == PH_EBUSY;
    ph_conn_expect_wakes(client->conn, client->login.awaits_token, 0);
    if (result == PH_OK) {
        return send_command(client);
    }
    if (result == PH_EBUSY) {
        return ph_smtp_client_expect(client, PH_CLIENT_AUTH);
    }
    return fail_login(client,
                      ph_smtp_local_result(client, "4.7.0", "cannot get an OAuth token from %.160s: %s",
                                           client->host->token_url, err.text));
}

/* A token can be revoked before it expires. */
static bool may_retry_with_new_token(struct ph_smtp_client *client)
{
    if (client->reply.code != 535 || client->login.token == NULL || client->login.has_retried) {
        return false;
    }
    client->login.has_retried = true;
    return ph_tokens_discard(client->clients->tokens, client->host, client->login.token);
}

/* ---- Steps ---- */

enum ph_step ph_smtp_login_begin(struct ph_smtp_client *client)
{
    const enum mechanism mechanism = mechanism_of(client);
    if (ph_smtp_client_has(client, mechanisms[mechanism].extension)) {
        return mechanism == XOAUTH2 ? get_token(client) : send_command(client);
    }
    const char *problem =
        mechanism == XOAUTH2 ? "does not offer AUTH XOAUTH2" : "offers neither AUTH PLAIN nor AUTH LOGIN";
    const char *advice =
        ph_smtp_client_has(client, PH_REMOTE_AUTH_XOAUTH2) ? "; set relay_oauth_url to use XOAUTH2" : "";
    return fail_login(client, ph_smtp_local_result(client, "4.7.0", "authentication failed: %s %s%s",
                                                   client->host->name, problem, advice));
}

enum ph_step ph_smtp_login_woken(struct ph_smtp_client *client)
{
    return client->login.awaits_token ? get_token(client) : PH_STEP_AGAIN;
}

enum ph_step ph_smtp_login_reply(struct ph_smtp_client *client)
{
    if (client->login.awaits_token) { /* no command is outstanding, so the server is closing the session */
        return ph_smtp_client_give_up(client, ph_smtp_deferring_result(client));
    }
    if (client->reply.code == 235) {
        ph_problem_clear(ph_conn_logger(client->conn), PH_PROBLEM_RELAY_LOGIN, problem_subject(client));
        return ph_smtp_client_become_ready(client);
    }
    if (client->reply.code == 334 && client->login.step < mechanisms[mechanism_of(client)].responses) {
        return send_response(client);
    }
    if (may_retry_with_new_token(client)) {
        return get_token(client);
    }
    hide_echo(client);
    return fail_login(client, ph_smtp_deferring_result(client));
}
