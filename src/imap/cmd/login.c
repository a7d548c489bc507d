/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The not authenticated state: LOGIN, AUTHENTICATE (RFC 9051 section 6.2.2, RFC 4959), STARTTLS.
 *
 * A login parks the session: passwords are hashed elsewhere. Whoever has shown the right password to a server that cannot
 * give him IMAP (context->refusal) is told so; nobody else learns of it.
 */
#include "imap/cmd/login.h"

#include <stdlib.h>

#include "auth/conn_login.h"
#include "mailbox/tree/defaults.h"

enum { AUTOLOGOUT_MS = 30 * 60 * 1000 };

static const char needs_tls_text[] = "[PRIVACYREQUIRED] Plaintext authentication requires TLS";

unsigned ph_imap_timeout_ms(const struct ph_imap_context *context)
{
    return context->timeout_ms > 0 ? context->timeout_ms : AUTOLOGOUT_MS;
}

bool ph_imap_may_plaintext(struct ph_conn *conn)
{
    const struct ph_imap_context *context = ph_imap_context_of(conn);
    return ph_conn_may_plaintext(conn, context->plaintext_networks, context->plaintext_network_count);
}

void ph_imap_forget_login(struct ph_imap_session *session)
{
    ph_login_free(&session->login);
    session->mode = PH_IMAP_MODE_COMMAND;
}

/* WHY: as in ph_conn_login_ended. */
static void end_login(struct ph_conn *conn, const struct ph_imap_session *session,
                      const struct ph_error *failure, const char *why)
{
    struct ph_log_line line;
    ph_conn_login_ended(conn, &line, ph_login_name(session->login), failure, why, session->command_us);
    ph_log_end(&line);
}

/* ---- What follows a login's end ---- */

/* RFC 5530. What is of the server's making does not count towards the session's end. */
static enum ph_step refuse_login(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_error err = *ph_login_error(session->login);
    end_login(conn, session, &err, NULL);
    ph_imap_log_trouble(conn, &err);
    ph_imap_forget_login(session);
    switch (err.code) {
    case PH_EDENIED:
        return ph_imap_refuse(conn, session, "[AUTHENTICATIONFAILED] Wrong user name or password");
    case PH_ELIMIT:
        return ph_imap_refuse(conn, session, "[UNAVAILABLE] Too many failed logins, try again later");
    case PH_ENOTFOUND: return ph_imap_refuse(conn, session, "Unknown authentication mechanism");
    case PH_EINVALID: return ph_imap_bad(conn, session, "Malformed authentication exchange");
    default: return ph_imap_no(conn, session, "[UNAVAILABLE] Cannot check passwords now, try again later");
    }
}

static enum ph_step enter(struct ph_conn *conn, struct ph_imap_session *session)
{
    const struct ph_imap_context *context = ph_imap_context_of(conn);
    if (context->refusal != NULL) {
        struct ph_error err = {0};
        (void)ph_fail(&err, PH_EUNAVAILABLE, "%s", context->refusal);
        end_login(conn, session, &err, "IMAP is not available on this store");
        ph_imap_forget_login(session);
        return ph_imap_no(conn, session, ph_arena_printf(&session->arena, "[CANNOT] %s", context->refusal));
    }
    const struct ph_error *failure = ph_conn_login_admit(conn, session->login);
    end_login(conn, session, failure, NULL);
    if (failure != NULL) {
        ph_imap_forget_login(session);
        return ph_imap_no(conn, session, "[LIMIT] Too many connections of this user, try again later");
    }
    session->user = ph_bytes_dup(ph_login_user(session->login).text);
    session->by = (struct ph_by){"imap", ph_conn_id(conn), ph_conn_peer(conn), ph_conn_credential(conn)};
    ph_conn_set_user(conn, ph_imap_user(session));
    ph_imap_forget_login(session);
    ph_conn_watch_user(conn);
    ph_defaults_apply(context->mailboxes, ph_imap_user(session));
    session->state = PH_IMAP_AUTHENTICATED;
    ph_conn_set_timeout(conn, ph_imap_timeout_ms(context));

    /* Behind the tag stands what the client would ask for next. */
    struct ph_buf *out = ph_conn_out(conn);
    size_t start = out->len;
    ph_buf_byte(out, '[');
    ph_imap_put_capabilities(conn, session);
    ph_buf_str(out, "] Logged in");
    char *text = ph_arena_strdup(&session->arena, ph_bytes_of(out->ptr + start, out->len - start));
    out->len = start;
    return ph_imap_ok(conn, session, text);
}

static enum ph_step challenge(struct ph_conn *conn, struct ph_imap_session *session)
{
    ph_conn_login_challenge(conn, session->login, "+ ");
    session->mode = PH_IMAP_MODE_SASL;
    return PH_STEP_AGAIN;
}

static enum ph_step login_resumed(struct ph_conn *conn, struct ph_imap_session *session)
{
    switch (ph_login_state(session->login)) {
    case PH_LOGIN_CONTINUE: return challenge(conn, session);
    case PH_LOGIN_OK: return enter(conn, session);
    case PH_LOGIN_FAILED: return refuse_login(conn, session);
    }
    return ph_imap_fail(conn, session, &(struct ph_error){.code = PH_EBUG});
}

/* ---- LOGIN ---- */

enum ph_step ph_imap_login(struct ph_conn *conn, struct ph_imap_session *session,
                           const struct ph_imap_command *command)
{
    if (!ph_imap_may_plaintext(conn)) {
        return ph_imap_refuse(conn, session, needs_tls_text);
    }
    session->login = ph_login_new(ph_imap_context_of(conn)->auth, ph_conn_peer(conn), "imap");
    session->resume = login_resumed;
    ph_login_password(session->login, command->login.user, command->login.password, ph_conn_login_done, conn);
    return PH_STEP_PARK;
}

/* ---- AUTHENTICATE ---- */

enum ph_step ph_imap_authenticate(struct ph_conn *conn, struct ph_imap_session *session,
                                  const struct ph_imap_command *command)
{
    const struct ph_imap_authenticate *args = &command->authenticate;
    struct ph_auth *auth = ph_imap_context_of(conn)->auth;
    bool may_plaintext = ph_imap_may_plaintext(conn);
    if (ph_auth_needs_tls(auth, may_plaintext, args->mechanism)) {
        return ph_imap_refuse(conn, session, needs_tls_text);
    }
    session->resume = login_resumed;
    if (ph_conn_login_begin(conn, auth, "imap", args->mechanism,
                            args->has_initial ? args->initial : (struct ph_bytes){0}, may_plaintext,
                            &session->login) != PH_OK) {
        return ph_imap_bad(conn, session, "Invalid base64 in the initial response");
    }
    return PH_STEP_PARK;
}

enum ph_step ph_imap_sasl_line(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes line)
{
    session->mode = PH_IMAP_MODE_COMMAND;
    session->resume = login_resumed;
    switch (ph_conn_login_answer(conn, &session->login, line)) {
    case PH_LOGIN_ANSWER_TAKEN: return PH_STEP_PARK;
    case PH_LOGIN_ANSWER_CANCELLED: return ph_imap_bad(conn, session, "Authentication cancelled");
    case PH_LOGIN_ANSWER_MALFORMED: break;
    }
    return ph_imap_bad(conn, session, "Invalid base64 in the response");
}

/* ---- STARTTLS ---- */

enum ph_step ph_imap_starttls(struct ph_conn *conn, struct ph_imap_session *session,
                              const struct ph_imap_command *command)
{
    (void)command;
    if (ph_conn_is_tls(conn)) {
        return ph_imap_bad(conn, session, "TLS is already active");
    }
    if (!ph_conn_can_start_tls(conn)) {
        return ph_imap_bad(conn, session, "TLS is not available");
    }
    (void)ph_imap_ok(conn, session, "Begin TLS");
    return PH_STEP_TLS;
}
