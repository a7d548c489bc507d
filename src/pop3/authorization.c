/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The AUTHORIZATION state: USER and PASS (RFC 1939 section 7), AUTH (RFC 5034), STLS (RFC 2595 section 4).
 *
 * A login parks the session: passwords are hashed elsewhere. It has three hurdles, in this order: the credentials,
 * LOGIN-DELAY, the maildrop's lock. So a client that is told [LOGIN-DELAY] or [IN-USE] knows its password is right, and
 * one with a wrong password learns nothing of either. USER says +OK to every name.
 */
#include <stdlib.h>

#include "auth/conn_login.h"
#include "base/mem.h"
#include "net/login_proxy.h"
#include "pop3/session.h"

enum { AUTOLOGOUT_MS = 10 * 60 * 1000 };

static const char needs_tls_text[] = "-ERR Plaintext authentication requires TLS";

unsigned ph_pop3_timeout_ms(const struct ph_pop3_context *context)
{
    return context->timeout_ms > 0 ? context->timeout_ms : AUTOLOGOUT_MS;
}

bool ph_pop3_may_plaintext(struct ph_conn *conn)
{
    const struct ph_pop3_context *context = ph_pop3_context_of(conn);
    return ph_conn_may_plaintext(conn, context->plaintext_networks, context->plaintext_network_count);
}

void ph_pop3_forget_login(struct ph_pop3_session *session)
{
    ph_login_free(&session->login);
    session->is_sasl_open = false;
    free(session->name);
    session->name = NULL;
}

/* WHY: as in ph_conn_login_ended. */
static void end_login(struct ph_conn *conn, const struct ph_pop3_session *session,
                      const struct ph_error *failure, const char *why)
{
    const struct ph_bytes name = ph_login_name(session->login);
    struct ph_log_line line;
    ph_conn_login_ended(conn, &line, name.len > 0 ? name : ph_bytes_str(session->name), failure, why,
                        session->command_us);
    if (session->drop != NULL) {
        ph_log_u64(&line, "messages", session->drop->count);
        ph_log_u64(&line, "octets", session->live_bytes);
    }
    ph_log_end(&line);
}

/* ---- What follows a login's end ---- */

/* What is not counts towards the session's end. */
static bool is_of_the_servers_making(int class)
{
    return class != PH_EDENIED && class != PH_EINVALID && class != PH_ENOTFOUND && class != PH_ELIMIT;
}

static enum ph_step refuse_login(struct ph_conn *conn, struct ph_pop3_session *session)
{
    const struct ph_error *err = ph_login_error(session->login);
    end_login(conn, session, err, NULL);
    ph_pop3_log_trouble(conn, err);
    const char *text = ph_pop3_text_of(PH_POP3_AT_LOGIN, err->code);
    bool is_ours = is_of_the_servers_making(err->code);
    ph_pop3_forget_login(session);
    return is_ours ? ph_pop3_reply(conn, text) : ph_pop3_refuse(conn, text);
}

static enum ph_step refuse_maildrop(struct ph_conn *conn, struct ph_pop3_session *session,
                                    const struct ph_error *err)
{
    end_login(conn, session, err, NULL);
    ph_pop3_forget_login(session);
    return ph_pop3_fail(conn, PH_POP3_AT_MAILDROP, err);
}

/* Again behind each round of the store. */
static enum ph_step enter_transaction(struct ph_conn *conn, struct ph_pop3_session *session)
{
    const struct ph_pop3_context *context = ph_pop3_context_of(conn);
    struct ph_id user = ph_login_user(session->login);
    struct ph_error err = {0};
    session->resume = enter_transaction;
    int result = ph_maildrop_list(&session->drop, ph_pop3_resume, conn, &err);
    if (result != PH_OK) {
        return result == 1 ? PH_STEP_PARK : refuse_maildrop(conn, session, &err);
    }
    session->live_bytes = 0;
    for (size_t i = 0; i < session->drop->count; i++) {
        session->live_bytes += session->drop->entries[i].size;
    }
    end_login(conn, session, NULL, NULL);
    if (context->login_delays != NULL) {
        ph_login_delays_note(context->login_delays, user);
    }
    session->user = ph_bytes_dup(user.text);
    ph_pop3_forget_login(session);
    ph_conn_set_user(conn, ph_id_stored(ph_bytes_str(session->user)));
    session->state = PH_POP3_TRANSACTION;
    ph_conn_set_timeout(conn, ph_pop3_timeout_ms(context));
    return ph_pop3_reply(conn, "+OK Logged in");
}

static enum ph_step open_maildrop(struct ph_conn *conn, struct ph_pop3_session *session)
{
    const struct ph_pop3_context *context = ph_pop3_context_of(conn);
    struct ph_id user = ph_login_user(session->login);
    if (context->login_delays != NULL && !ph_login_delays_may_login(context->login_delays, user)) {
        const struct ph_error too_soon = {.code = PH_ELIMIT, .text = "too soon after the last login"};
        end_login(conn, session, &too_soon, "login delay");
        ph_pop3_forget_login(session);
        return ph_pop3_refuse(conn, "-ERR [LOGIN-DELAY] Too soon after the last login");
    }
    const struct ph_error *failure = ph_conn_login_admit(conn, session->login);
    if (failure != NULL) {
        end_login(conn, session, failure, NULL);
        ph_pop3_forget_login(session);
        return ph_pop3_reply(conn, "-ERR [SYS/TEMP] Too many connections of this user, try again later");
    }
    struct ph_error err = {0};
    const struct ph_by by = {"pop3", ph_conn_id(conn), ph_conn_peer(conn), ph_conn_credential(conn)};
    const struct ph_access access = {.user = user, .by = &by};
    int failed = ph_maildrop_begin(context->mailboxes, &access, &session->drop, &err);
    return failed ? refuse_maildrop(conn, session, &err) : enter_transaction(conn, session);
}

static enum ph_step challenge(struct ph_conn *conn, struct ph_pop3_session *session)
{
    ph_conn_login_challenge(conn, session->login, "+ ");
    session->is_sasl_open = true;
    return PH_STEP_AGAIN;
}

static enum ph_step login_resumed(struct ph_conn *conn, struct ph_pop3_session *session)
{
    switch (ph_login_state(session->login)) {
    case PH_LOGIN_CONTINUE: return challenge(conn, session);
    case PH_LOGIN_OK: return open_maildrop(conn, session);
    case PH_LOGIN_FAILED: return refuse_login(conn, session);
    }
    return ph_pop3_fail(conn, PH_POP3_AT_LOGIN, &(struct ph_error){.code = PH_EBUG});
}

/* ---- USER, PASS ---- */

enum ph_step ph_pop3_user(struct ph_conn *conn, struct ph_pop3_session *session,
                          const struct ph_pop3_command *command)
{
    if (!ph_pop3_may_plaintext(conn)) {
        return ph_pop3_refuse(conn, needs_tls_text);
    }
    free(session->name);
    session->name = ph_bytes_dup(ph_bytes_trim(command->text));
    return ph_pop3_reply(conn, "+OK Send PASS");
}

enum ph_step ph_pop3_pass(struct ph_conn *conn, struct ph_pop3_session *session,
                          const struct ph_pop3_command *command)
{
    if (session->name == NULL) {
        return ph_pop3_refuse(conn, "-ERR Send USER first");
    }
    if (command->text.len == 0) {
        return ph_pop3_refuse(conn, session->row->usage);
    }
    session->login = ph_login_new(ph_pop3_context_of(conn)->auth, ph_conn_peer(conn), "pop3");
    session->resume = login_resumed;
    ph_login_password(session->login, ph_bytes_str(session->name), command->text, ph_conn_login_done, conn);
    return PH_STEP_PARK;
}

/* ---- AUTH ---- */

/* Not in RFC 5034, but what some clients ask instead of CAPA. */
static enum ph_step list_mechanisms(struct ph_conn *conn)
{
    struct ph_buf *out = ph_conn_out(conn);
    struct ph_bytes rest =
        ph_bytes_str(ph_conn_mechanisms(conn, ph_pop3_context_of(conn)->auth, ph_pop3_may_plaintext(conn)));
    ph_pop3_reply(conn, "+OK Mechanisms follow");
    for (;;) {
        struct ph_bytes name = ph_bytes_next_word(&rest);
        if (name.len == 0) {
            return ph_pop3_reply(conn, ".");
        }
        ph_buf_bytes(out, name);
        ph_buf_str(out, "\r\n");
    }
}

enum ph_step ph_pop3_auth(struct ph_conn *conn, struct ph_pop3_session *session,
                          const struct ph_pop3_command *command)
{
    if (command->word_count == 0) {
        return list_mechanisms(conn);
    }
    struct ph_auth *auth = ph_pop3_context_of(conn)->auth;
    bool may_plaintext = ph_pop3_may_plaintext(conn);
    if (ph_auth_needs_tls(auth, may_plaintext, command->words[0])) {
        return ph_pop3_refuse(conn, needs_tls_text);
    }
    struct ph_bytes initial = command->word_count > 1 ? command->words[1] : (struct ph_bytes){0};
    session->resume = login_resumed;
    if (ph_conn_login_begin(conn, auth, "pop3", command->words[0], initial, may_plaintext, &session->login) !=
        PH_OK) {
        return ph_pop3_refuse(conn, "-ERR Invalid base64 in the initial response");
    }
    return PH_STEP_PARK;
}

enum ph_step ph_pop3_auth_line(struct ph_conn *conn, struct ph_pop3_session *session, struct ph_bytes line)
{
    session->is_sasl_open = false;
    session->resume = login_resumed;
    enum ph_login_answer answer = ph_conn_login_answer(conn, &session->login, line);
    if (answer == PH_LOGIN_ANSWER_TAKEN) {
        return PH_STEP_PARK;
    }
    ph_pop3_forget_login(session);
    return ph_pop3_refuse(conn, answer == PH_LOGIN_ANSWER_CANCELLED ? "-ERR Authentication cancelled"
                                                                    : "-ERR Invalid base64 in the response");
}

/* ---- XCLIENT and STLS ---- */

enum ph_step ph_pop3_xclient(struct ph_conn *conn, struct ph_pop3_session *session,
                             const struct ph_pop3_command *command)
{
    (void)session;
    const char *refusal = ph_conn_xclient(conn, command->text);
    return refusal == NULL
               ? ph_pop3_reply(conn, "+OK Address accepted")
               : ph_pop3_hang_up(conn, ph_arena_printf(ph_conn_arena(conn), "-ERR [SYS/TEMP] %s", refusal),
                                 "refused");
}

enum ph_step ph_pop3_stls(struct ph_conn *conn, struct ph_pop3_session *session,
                          const struct ph_pop3_command *command)
{
    (void)command;
    if (ph_conn_is_tls(conn)) {
        return ph_pop3_refuse(conn, "-ERR TLS is already active");
    }
    if (!ph_conn_can_start_tls(conn)) {
        return ph_pop3_refuse(conn, "-ERR TLS is not available");
    }
    if (session->is_utf8) {
        return ph_pop3_refuse(conn, "-ERR STLS is not allowed after UTF8");
    }
    ph_pop3_reply(conn, "+OK Begin TLS");
    return PH_STEP_TLS;
}
