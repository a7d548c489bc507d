/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of a session: the greeting, commands in the order of arrival, and the end. RFC 5804 sections 1.2 and 2.
 */
#include "managesieve/session.h"

#include <stdlib.h>

#include "mailbox/owner.h"
#include "net/conn_certificate.h"
#include "net/login_proxy.h"

enum {
    FIRST_TIMEOUT_MS = 60 * 1000,
    LOGIN_TIMEOUTS = 3, /* a client must log in within this many login timeouts, however busy it is */
};

static enum ph_step service_open(struct ph_conn *conn)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    session->opened_us = ph_mono_us(ph_conn_clock(conn));
    session->unauthenticated_us = session->opened_us;
    ph_buf_init(&session->response, SIZE_MAX / 2); /* holds only what is stored already */
    ph_conn_set_timeout(conn, ph_managesieve_context_of(conn)->login_timeout_ms);
    return ph_managesieve_capabilities(conn, "Posthouse ready");
}

/* Counts and logs the command once STEP shows that it has ended. */
static enum ph_step after(struct ph_conn *conn, struct ph_managesieve_session *session, enum ph_step step)
{
    if (step == PH_STEP_PARK || step == PH_STEP_MORE || session->is_sasl_open || session->command == NULL) {
        return step;
    }
    const uint64_t spent_us = ph_mono_us(ph_conn_clock(conn)) - session->command_us;
    ph_conn_count_command(conn, ph_managesieve_command_number(session->command), session->has_failed,
                          spent_us);
    if (ph_log_is_on(ph_conn_logger(conn), PH_LOG_DEBUG)) {
        struct ph_log_line line;
        ph_conn_log(conn, &line, PH_LOG_DEBUG, "command");
        ph_log_str(&line, "command", session->command->name);
        ph_log_str(&line, "result", session->has_failed ? "error" : "ok");
        ph_log_u64(&line, "duration_us", spent_us);
        ph_log_end(&line);
    }
    if (!session->has_failed && session->user != NULL) {
        session->error_count = 0; /* after login, only consecutive errors count */
    }
    session->command = NULL;
    return step;
}

static enum ph_step run_command(struct ph_conn *conn, struct ph_managesieve_session *session,
                                const struct ph_managesieve_request *request, uint64_t now_us)
{
    const bool is_logged_in = session->user != NULL;
    if (request->word_count == 0 && request->problem.len == 0) {
        return PH_STEP_AGAIN;
    }
    const struct ph_managesieve_command *command = ph_managesieve_command_at(request->command);
    if (command == NULL || (command->run == ph_managesieve_xclient && !ph_conn_may_name_client(conn))) {
        ph_conn_count_command(conn, 0, true, 0);
        return ph_managesieve_refuse(conn, "NO", "Unknown command");
    }
    session->command = command;
    session->command_us = now_us;
    session->has_failed = false;
    if ((command->states & (is_logged_in ? PH_MANAGESIEVE_AFTER_LOGIN : PH_MANAGESIEVE_BEFORE_LOGIN)) == 0) {
        return ph_managesieve_refuse(conn, "NO", is_logged_in ? "Already logged in" : "Log in first");
    }
    if (ph_conn_must_start_tls(conn) && command->run == ph_managesieve_authenticate) {
        return ph_managesieve_refuse(conn, "NO (ENCRYPT-NEEDED)",
                                     "Use STARTTLS with a client certificate first");
    }
    if (request->problem.len > 0) {
        return ph_managesieve_refuse(conn, "NO", ph_arena_strdup(ph_conn_arena(conn), request->problem));
    }
    if (request->is_too_large) {
        return ph_managesieve_refuse(conn, "NO (QUOTA/MAXSIZE)", "The script is too large");
    }
    if (!request->has_right_arguments) {
        return ph_managesieve_refuse(conn, "NO", command->usage);
    }
    return command->run(conn, session, &request->words[1]);
}

/* Every input restarts the idle timeout, so the time until login and the time for one command have limits of their own. */
static bool is_too_slow(struct ph_conn *conn, const struct ph_managesieve_session *session, uint64_t now_us)
{
    const struct ph_managesieve_context *context = ph_managesieve_context_of(conn);
    const uint64_t timeout_us =
        (session->user != NULL ? context->timeout_ms : context->login_timeout_ms) * UINT64_C(1000);
    return now_us - session->started_us > timeout_us ||
           (session->user == NULL && now_us - session->unauthenticated_us > LOGIN_TIMEOUTS * timeout_us);
}

static enum ph_step service_request(struct ph_conn *conn, const void *parsed)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    const struct ph_managesieve_request *request = parsed;
    const uint64_t now_us = ph_mono_us(ph_conn_clock(conn));
    if (!session->is_reading) {
        session->started_us = now_us;
    }
    if (is_too_slow(conn, session, now_us)) {
        return ph_managesieve_close(conn, "BYE", "Timeout", "timeout");
    }
    session->is_reading = request->parse == PH_MANAGESIEVE_NEEDS_MORE;
    switch (request->parse) {
    case PH_MANAGESIEVE_NEEDS_MORE: return PH_STEP_READ;
    case PH_MANAGESIEVE_OVER_BUDGET:
        return ph_managesieve_close(conn, session->user != NULL ? "BYE (QUOTA/MAXSIZE)" : "BYE",
                                    "The command is too long", "line too long");
    case PH_MANAGESIEVE_COMPLETE: break;
    }
    return after(conn, session,
                 session->is_sasl_open ? ph_managesieve_sasl_response(conn, session, request)
                                       : run_command(conn, session, request, now_us));
}

static unsigned service_read_mode(struct ph_conn *conn)
{
    const struct ph_managesieve_session *session = ph_conn_session(conn);
    return session->user != NULL;
}

static enum ph_step service_input(struct ph_conn *conn, struct ph_bytes input, size_t *out_consumed)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    struct ph_managesieve_request request = {0};
    (void)ph_managesieve_read(&session->parser, service_read_mode(conn), input, NULL, &request, out_consumed);
    const enum ph_step step = service_request(conn, &request);
    if (request.parse == PH_MANAGESIEVE_COMPLETE) {
        ph_managesieve_parser_reset(&session->parser); /* an idle session keeps no script and no password */
    }
    return step;
}

static enum ph_step service_resume(struct ph_conn *conn)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    return after(conn, session,
                 session->check != NULL ? ph_managesieve_check_resumed(conn, session)
                                        : ph_managesieve_login_resumed(conn, session));
}

static enum ph_step service_produce(struct ph_conn *conn)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    return after(conn, session, ph_managesieve_send_response(conn, session));
}

/* RFC 5804 section 2.2: the server repeats its capabilities after the handshake. */
static void service_tls_started(struct ph_conn *conn)
{
    ph_managesieve_capabilities(conn, "TLS is active");
}

static bool service_is_engaged(struct ph_conn *conn)
{
    const struct ph_managesieve_session *session = ph_conn_session(conn);
    return session->is_sasl_open || (session->user != NULL && session->is_reading);
}

static void service_goodbye(struct ph_conn *conn, enum ph_close_reason reason)
{
    const char *line = "BYE \"Timeout\"\r\n";
    if (reason == PH_CLOSE_SHUTDOWN) {
        line = "BYE (TRYLATER) \"The server is shutting down\"\r\n";
    } else if (reason == PH_CLOSE_OPERATOR) {
        line = "BYE \"Closed by the administrator\"\r\n";
    } else if (reason == PH_CLOSE_REFUSED) {
        line = "BYE (TRYLATER) \"Too many connections\"\r\n";
    }
    ph_buf_str(ph_conn_out(conn), line);
}

static void service_closed(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    const bool is_ours = reason == PH_CLOSE_SERVICE && session->end != NULL;
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "session");
    ph_log_bytes(&line, "user",
                 session->user == NULL ? PH_BYTES("")
                                       : ph_owner_address(ph_managesieve_context_of(conn)->mailboxes,
                                                          ph_managesieve_user(session)));
    ph_log_str(&line, "tls", ph_conn_tls_version(conn));
    ph_log_u64(&line, "bytes_in", ph_conn_bytes_in(conn));
    ph_log_u64(&line, "bytes_out", ph_conn_bytes_out(conn));
    ph_log_u64(&line, "duration_us", ph_mono_us(ph_conn_clock(conn)) - session->opened_us);
    ph_log_str(&line, "reason", is_ours ? session->end : ph_close_reason_name(reason));
    ph_log_end(&line);
    ph_managesieve_parser_reset(&session->parser);
    ph_login_free(&session->login);
    ph_buf_fini(&session->response);
    free(session->user);
}

const struct ph_service ph_managesieve_service = {
    .name = "managesieve",
    .session_bytes = sizeof(struct ph_managesieve_session),
    .timeout_ms = FIRST_TIMEOUT_MS,
    .command_name = ph_managesieve_command_name,
    .open = service_open,
    .input = service_input,
    .produce = service_produce,
    .resume = service_resume,
    .tls_started = service_tls_started,
    .goodbye = service_goodbye,
    .is_engaged = service_is_engaged,
    .reader = &ph_managesieve_reader,
    .read_mode = service_read_mode,
    .request = service_request,
    .closed = service_closed,
};
