/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Capabilities, AUTHENTICATE, STARTTLS and UNAUTHENTICATE: RFC 5804 sections 1.7, 2.1, 2.2 and 2.14.1.
 */
#include <stdlib.h>

#include "auth/conn_login.h"
#include "mailbox/owner.h"
#include "managesieve/session.h"
#include "net/login_proxy.h"
#include "sieve/script.h"

static bool may_plaintext(struct ph_conn *conn)
{
    const struct ph_managesieve_context *context = ph_managesieve_context_of(conn);
    return ph_conn_may_plaintext(conn, context->plaintext_networks, context->plaintext_network_count);
}

enum ph_step ph_managesieve_capabilities(struct ph_conn *conn, const char *text)
{
    const struct ph_managesieve_context *context = ph_managesieve_context_of(conn);
    const struct ph_managesieve_session *session = ph_conn_session(conn);
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, "\"IMPLEMENTATION\" \"Posthouse\"\r\n\"SIEVE\" \"");
    for (size_t i = 0; ph_sieve_capability(i) != NULL; i++) {
        ph_buf_str(out, i > 0 ? " " : "");
        ph_buf_str(out, ph_sieve_capability(i));
    }
    ph_buf_printf(out, "\"\r\n\"NOTIFY\" \"%s\"\r\n\"MAXREDIRECTS\" \"%u\"\r\n\"SASL\" \"%s\"\r\n",
                  PH_SIEVE_NOTIFY_METHODS, context->max_redirects,
                  ph_conn_mechanisms(conn, context->auth, may_plaintext(conn)));
    if (session->user != NULL) {
        ph_buf_str(out, "\"OWNER\" ");
        ph_managesieve_string(out, ph_owner_address(context->mailboxes, ph_managesieve_user(session)));
        ph_buf_str(out, "\r\n");
    } else if (ph_conn_can_start_tls(conn)) {
        ph_buf_str(out, "\"STARTTLS\"\r\n");
    }
    ph_buf_str(out, ph_conn_may_name_client(conn) ? "\"XCLIENT\"\r\n" : "");
    ph_buf_str(out, "\"UNAUTHENTICATE\"\r\n\"VERSION\" \"1.0\"\r\n");
    return ph_managesieve_reply(conn, "OK", text);
}

enum ph_step ph_managesieve_starttls(struct ph_conn *conn, struct ph_managesieve_session *session,
                                     const struct ph_bytes *arguments)
{
    (void)session;
    (void)arguments;
    if (!ph_conn_can_start_tls(conn)) {
        return ph_managesieve_refuse(conn, "NO",
                                     ph_conn_is_tls(conn) ? "TLS is already active" : "TLS is not available");
    }
    ph_managesieve_reply(conn, "OK", "Begin TLS");
    return PH_STEP_TLS;
}

/* The parser keeps two arguments. Dovecot sends ADDR and PORT first. */
enum ph_step ph_managesieve_xclient(struct ph_conn *conn, struct ph_managesieve_session *session,
                                    const struct ph_bytes *arguments)
{
    (void)session;
    struct ph_arena *arena = ph_conn_arena(conn);
    const char *fields = ph_arena_printf(arena, "%s %s", ph_arena_strdup(arena, arguments[0]),
                                         ph_arena_strdup(arena, arguments[1]));
    const char *refusal = ph_conn_xclient(conn, ph_bytes_str(fields));
    return refusal == NULL ? ph_managesieve_reply(conn, "OK", "Address accepted")
                           : ph_managesieve_close(conn, "BYE (TRYLATER)", refusal, "refused");
}

enum ph_step ph_managesieve_authenticate(struct ph_conn *conn, struct ph_managesieve_session *session,
                                         const struct ph_bytes *arguments)
{
    struct ph_auth *auth = ph_managesieve_context_of(conn)->auth;
    if (ph_auth_needs_tls(auth, may_plaintext(conn), arguments[0])) {
        return ph_managesieve_refuse(conn, "NO (ENCRYPT-NEEDED)", "Plaintext authentication requires TLS");
    }
    if (ph_conn_login_begin(conn, auth, "managesieve", arguments[0], arguments[1], may_plaintext(conn),
                            &session->login) != PH_OK) {
        return ph_managesieve_refuse(conn, "NO", "Invalid base64 in the initial response");
    }
    return PH_STEP_PARK;
}

enum ph_step ph_managesieve_sasl_response(struct ph_conn *conn, struct ph_managesieve_session *session,
                                          const struct ph_managesieve_request *request)
{
    session->is_sasl_open = false;
    if (request->problem.len > 0 || request->is_too_large || request->word_count > 1) {
        ph_login_free(&session->login);
        return ph_managesieve_refuse(conn, "NO", "The response must be one string");
    }
    switch (ph_conn_login_answer(conn, &session->login, request->words[0])) {
    case PH_LOGIN_ANSWER_TAKEN: return PH_STEP_PARK;
    case PH_LOGIN_ANSWER_CANCELLED: return ph_managesieve_refuse(conn, "NO", "Authentication cancelled");
    default: return ph_managesieve_refuse(conn, "NO", "Invalid base64 in the response");
    }
}

static enum ph_step refuse_login(struct ph_conn *conn, int result)
{
    switch (result) {
    case PH_EDENIED: return ph_managesieve_refuse(conn, "NO", "Wrong user name or password");
    case PH_EINVALID: return ph_managesieve_refuse(conn, "NO", "Malformed authentication exchange");
    case PH_ENOTFOUND: return ph_managesieve_refuse(conn, "NO", "Unknown authentication mechanism");
    case PH_ELIMIT:
        return ph_managesieve_refuse(conn, "NO (TRYLATER)", "Too many failed logins, try again later");
    default:
        return ph_managesieve_reply(conn, "NO (TRYLATER)", "Cannot check passwords now, try again later");
    }
}

enum ph_step ph_managesieve_login_resumed(struct ph_conn *conn, struct ph_managesieve_session *session)
{
    const enum ph_login_state state = ph_login_state(session->login);
    if (state == PH_LOGIN_CONTINUE) {
        struct ph_buf *out = ph_conn_out(conn);
        const struct ph_bytes challenge = ph_login_challenge(session->login);
        const size_t len = (challenge.len + 2) / 3 * 4;
        struct ph_buf text = PH_BUF(len + 1);
        ph_base64_encode(challenge, &text);
        ph_managesieve_string(out, ph_buf_view(&text));
        ph_buf_str(out, "\r\n");
        ph_buf_fini(&text);
        session->is_sasl_open = true;
        return PH_STEP_AGAIN;
    }
    const struct ph_error *failure =
        state == PH_LOGIN_OK ? ph_conn_login_admit(conn, session->login) : ph_login_error(session->login);
    const int result = failure == NULL ? PH_OK : failure->code;
    struct ph_log_line line;
    ph_conn_login_ended(conn, &line, ph_login_name(session->login), failure, NULL, session->command_us);
    ph_log_end(&line);
    if (state != PH_LOGIN_OK) {
        ph_managesieve_log_error(conn, ph_login_error(session->login));
        ph_login_free(&session->login);
        return refuse_login(conn, result);
    }
    if (failure != NULL) {
        ph_login_free(&session->login);
        return ph_managesieve_reply(conn, "NO (TRYLATER)",
                                    "Too many connections of this user, try again later");
    }
    session->user = ph_bytes_dup(ph_login_user(session->login).text);
    ph_login_free(&session->login);
    ph_conn_set_user(conn, ph_managesieve_user(session));
    ph_conn_set_timeout(conn, ph_managesieve_context_of(conn)->timeout_ms);
    return ph_managesieve_reply(conn, "OK", "Logged in");
}

enum ph_step ph_managesieve_unauthenticate(struct ph_conn *conn, struct ph_managesieve_session *session,
                                           const struct ph_bytes *arguments)
{
    (void)arguments;
    ph_conn_set_user(conn, PH_NO_ID);
    free(session->user);
    session->user = NULL;
    session->unauthenticated_us = ph_mono_us(ph_conn_clock(conn));
    ph_conn_set_timeout(conn, ph_managesieve_context_of(conn)->login_timeout_ms);
    return ph_managesieve_reply(conn, "OK", "Done");
}
