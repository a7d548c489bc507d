/* SPDX-License-Identifier: Apache-2.0 */
/*
 * AUTH: RFC 4954, on top of auth/conn_login.h.
 */
#include <ctype.h>
#include <stdlib.h>

#include "auth/conn_login.h"
#include "base/mem.h"
#include "smtp/session.h"

bool ph_smtp_may_plaintext(struct ph_conn *conn)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    return ph_conn_may_plaintext(conn, context->plaintext_networks, context->plaintext_network_count);
}

void ph_smtp_forget_login(struct ph_smtp_session *session)
{
    ph_login_free(&session->login);
}

static void end_login(struct ph_conn *conn, const struct ph_smtp_session *session,
                      const struct ph_error *failure)
{
    struct ph_log_line line;
    ph_conn_login_ended(conn, &line, ph_login_name(session->login), failure, NULL, session->command_us);
    ph_log_end(&line);
}

static enum ph_step challenge(struct ph_conn *conn, struct ph_smtp_session *session)
{
    ph_conn_login_challenge(conn, session->login, "334 ");
    session->mode = PH_SMTP_IN_LOGIN;
    return PH_STEP_AGAIN;
}

static enum ph_step login_resumed(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (ph_login_state(session->login) == PH_LOGIN_CONTINUE) {
        return challenge(conn, session);
    }
    if (ph_login_state(session->login) == PH_LOGIN_OK) {
        const struct ph_error *failure = ph_conn_login_admit(conn, session->login);
        end_login(conn, session, failure);
        if (failure != NULL) {
            ph_smtp_forget_login(session);
            return ph_smtp_respond(conn, PH_SMTP_REPLY_LOGIN_CONNECTIONS);
        }
        session->user = ph_bytes_dup(ph_login_name(session->login));
        session->user_id = ph_bytes_dup(ph_login_user(session->login).text);
        ph_conn_set_user(conn, ph_id_stored(ph_bytes_str(session->user_id)));
        ph_smtp_forget_login(session);
        return ph_smtp_respond(conn, PH_SMTP_REPLY_LOGGED_IN);
    }
    struct ph_error err = *ph_login_error(session->login);
    end_login(conn, session, &err);
    ph_smtp_forget_login(session);
    return ph_smtp_fail(conn, PH_SMTP_AT_LOGIN, &err);
}

enum ph_step ph_smtp_auth(struct ph_conn *conn, struct ph_smtp_session *session,
                          const struct ph_smtp_request *request)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    bool may_plaintext = ph_smtp_may_plaintext(conn);
    struct ph_bytes mechanism = request->argument;
    struct ph_bytes initial = request->content;
    if (session->user != NULL) {
        return ph_smtp_refuse(conn, PH_SMTP_REPLY_LOGGED_IN_ALREADY);
    }
    if (request->fault != PH_SMTP_FAULT_NONE) {
        return ph_smtp_refuse_syntax(conn);
    }
    if (ph_auth_needs_tls(context->auth, may_plaintext, mechanism)) {
        return ph_smtp_refuse(conn, PH_SMTP_REPLY_TLS_REQUIRED);
    }
    memset(session->mechanism, 0, sizeof session->mechanism);
    for (size_t i = 0; i < mechanism.len && i + 1 < sizeof session->mechanism; i++) {
        session->mechanism[i] = (char)toupper(mechanism.ptr[i]);
    }
    session->resume = login_resumed;
    if (ph_conn_login_begin(conn, context->auth, "submission", mechanism,
                            initial.len > 0 ? initial : (struct ph_bytes){0}, may_plaintext,
                            &session->login) != PH_OK) {
        return ph_smtp_refuse(conn, PH_SMTP_REPLY_BAD_BASE64);
    }
    return PH_STEP_PARK;
}

enum ph_step ph_smtp_login_line(struct ph_conn *conn, struct ph_smtp_session *session, struct ph_bytes line)
{
    session->mode = PH_SMTP_IN_COMMANDS;
    session->resume = login_resumed;
    switch (ph_conn_login_answer(conn, &session->login, line)) {
    case PH_LOGIN_ANSWER_TAKEN: return PH_STEP_PARK;
    case PH_LOGIN_ANSWER_CANCELLED: return ph_smtp_refuse(conn, PH_SMTP_REPLY_LOGIN_CANCELLED);
    case PH_LOGIN_ANSWER_MALFORMED: break;
    }
    return ph_smtp_refuse(conn, PH_SMTP_REPLY_BAD_BASE64);
}
