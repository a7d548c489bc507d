/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of a session: greeting, one command after the other, the end. RFC 5321 sections 3.1, 3.8, 4.1.4.
 *
 * A session that breaks the framing is ended: behind a line feed alone, or a chunk whose size cannot be read, nothing
 * that follows can be told to be a command.
 */
#include "smtp/session.h"

#include <stdlib.h>

#include "net/conn_certificate.h"
#include "smtp/local.h"

enum {
    TIMEOUT_MS = 300 * 1000,
    FAILED = 400,         /* replies from there on */
    USELESS_TIMEOUTS = 3, /* as long a stranger's connection may last on which no message comes */
};

_Static_assert(sizeof(struct ph_smtp_session) <= 256, "thousands of sessions are idle at a time");

/* Chooses the column of limits for this client. A transaction keeps the one that it began with. */
static void choose_limits(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (session->transaction == NULL) {
        const bool is_known = ph_smtp_entry_of(conn, session) != PH_ENTRY_SMTP;
        session->limits = ph_smtp_context_of(conn)->limits[is_known ? PH_SMTP_KNOWN : PH_SMTP_STRANGER];
        session->limits.may_idle |= session->user != NULL;
    }
}

static enum ph_step send_greeting(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (ph_smtp_filters_refused(session)) {
        return ph_smtp_filters_refuse(conn, session, 1);
    }
    ph_buf_printf(ph_conn_out(conn), "220 %s %s Posthouse\r\n", ph_smtp_context_of(conn)->hostname,
                  session->protocol == PH_SMTP_LMTP ? "LMTP" : "ESMTP");
    return PH_STEP_AGAIN;
}

static enum ph_step open_session(struct ph_conn *conn, enum ph_smtp_protocol protocol)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    session->protocol = protocol;
    session->state = PH_SMTP_START;
    session->opened_us = ph_mono_us(ph_conn_clock(conn));
    session->useful_us = session->opened_us;
    ph_conn_set_timeout(conn, context->command_timeout_ms);
    choose_limits(conn, session);
    ph_smtp_filters_open(conn, session);
    return ph_smtp_filters_run(conn, session, PH_SMTP_STAGE_CONNECT, send_greeting);
}

static enum ph_step open_smtp(struct ph_conn *conn)
{
    return open_session(conn, PH_SMTP_SMTP);
}

static enum ph_step open_submission(struct ph_conn *conn)
{
    return open_session(conn, PH_SMTP_SUBMISSION);
}

static enum ph_step open_lmtp(struct ph_conn *conn)
{
    return open_session(conn, PH_SMTP_LMTP);
}

static enum ph_step open_sendmail(struct ph_conn *conn)
{
    if (!ph_smtp_local_admit(conn)) {
        struct ph_smtp_session *session = ph_conn_session(conn);
        session->opened_us = ph_mono_us(ph_conn_clock(conn));
        session->end = "denied";
        return PH_STEP_CLOSE;
    }
    return open_session(conn, PH_SMTP_SMTP);
}

/* ---- Commands ---- */

static void log_command(struct ph_conn *conn, const struct ph_smtp_session *session, uint64_t spent_us)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_DEBUG, "command");
    ph_log_str(&line, "command", session->row->name);
    ph_log_u64(&line, "reply", session->last_code);
    ph_log_u64(&line, "duration_us", spent_us);
    ph_log_end(&line);
}

/* Called with what a handler, or its continuation, returned. */
static enum ph_step after(struct ph_conn *conn, struct ph_smtp_session *session, enum ph_step step)
{
    bool goes_on = session->mode == PH_SMTP_IN_LOGIN || session->mode == PH_SMTP_IN_CHUNK;
    if (goes_on || step == PH_STEP_PARK) {
        return step;
    }
    if (session->row != NULL) {
        uint64_t spent_us = ph_mono_us(ph_conn_clock(conn)) - session->command_us;
        ph_conn_count_command(conn, ph_smtp_row_number(session->row), session->last_code >= FAILED, spent_us);
        if (ph_log_is_on(ph_conn_logger(conn), PH_LOG_DEBUG)) {
            log_command(conn, session, spent_us);
        }
        session->row = NULL;
    }
    bool is_enough = session->error_count >= session->limits.errors_max ||
                     session->unknown_count >= session->limits.unknown_max;
    if (is_enough && step == PH_STEP_AGAIN) {
        return ph_smtp_hang_up(conn, PH_SMTP_REPLY_TOO_MANY_ERRORS, "too many errors");
    }
    return step;
}

static enum ph_smtp_reply why_not_now(const struct ph_smtp_session *session, const struct ph_smtp_row *row)
{
    switch (session->state) {
    case PH_SMTP_START:
        return session->protocol == PH_SMTP_LMTP ? PH_SMTP_REPLY_LHLO_FIRST : PH_SMTP_REPLY_EHLO_FIRST;
    case PH_SMTP_READY: return PH_SMTP_REPLY_MAIL_FIRST;
    case PH_SMTP_MAIL:
        return (row->states & PH_SMTP_RCPT) != 0 ? PH_SMTP_REPLY_RCPT_FIRST : PH_SMTP_REPLY_IN_TRANSACTION;
    case PH_SMTP_RCPT: return PH_SMTP_REPLY_IN_TRANSACTION;
    case PH_SMTP_CHUNKS: return PH_SMTP_REPLY_IN_CHUNKS;
    case PH_SMTP_FAILED: return PH_SMTP_REPLY_RSET_FIRST;
    }
    return PH_SMTP_REPLY_RSET_FIRST;
}

static enum ph_step refuse_unknown(struct ph_conn *conn, struct ph_smtp_session *session,
                                   enum ph_smtp_reply reply)
{
    session->unknown_count++;
    ph_conn_count_command(conn, 0, true, 0);
    return ph_smtp_refuse(conn, reply);
}

static enum ph_step answer_unknown(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (!ph_smtp_filters_refused(session)) {
        return refuse_unknown(conn, session, PH_SMTP_REPLY_UNKNOWN_COMMAND);
    }
    session->unknown_count++;
    ph_conn_count_command(conn, 0, true, 0);
    return ph_smtp_filters_refuse(conn, session, 1);
}

/* RFC 3207 section 4. BDAT is refused by its handler, which must first discard the chunk. */
static bool is_allowed_before_tls(const struct ph_smtp_row *row)
{
    return row->run == ph_smtp_starttls || row->run == ph_smtp_ehlo || row->run == ph_smtp_noop ||
           row->run == ph_smtp_quit || row->run == ph_smtp_bdat;
}

static enum ph_step refuse_now(struct ph_conn *conn, const struct ph_smtp_session *session,
                               const struct ph_smtp_request *request, enum ph_smtp_reply reply)
{
    return session->row->run == ph_smtp_mail ? ph_smtp_refuse_mail(conn, session, request->address, reply)
                                             : ph_smtp_refuse(conn, reply);
}

static enum ph_step run_command(struct ph_conn *conn, struct ph_smtp_session *session,
                                const struct ph_smtp_request *request)
{
    if (request->fault == PH_SMTP_FAULT_NO_VERB) {
        return refuse_unknown(conn, session, PH_SMTP_REPLY_NO_COMMAND);
    }
    if (request->fault == PH_SMTP_FAULT_TLS) {
        return ph_smtp_hang_up(conn, PH_SMTP_REPLY_IMPLICIT_TLS,
                               "TLS without STARTTLS: the client needs port 465 (tls: implicit)");
    }
    const struct ph_smtp_row *row = ph_smtp_row_at(request->row);
    if (row != NULL && (row->protocols & session->protocol) == 0) {
        return refuse_unknown(conn, session,
                              row->run == ph_smtp_auth ? PH_SMTP_REPLY_NO_LOGIN_HERE
                                                       : PH_SMTP_REPLY_WRONG_HELLO);
    }
    if (row == NULL) {
        ph_smtp_filters_set_command(session, PH_BYTES(""), request->argument);
        return ph_smtp_filters_run(conn, session, PH_SMTP_STAGE_UNKNOWN, answer_unknown);
    }
    session->row = row;
    if (row->run == NULL) {
        return ph_smtp_refuse(conn, PH_SMTP_REPLY_NOT_OFFERED);
    }
    if (row->ends_group && !request->is_last_input && !ph_smtp_context_of(conn)->may_talk_early) {
        return ph_smtp_hang_up(conn, PH_SMTP_REPLY_TALKS_EARLY, "improper pipelining");
    }
    if (ph_conn_must_start_tls(conn) && !is_allowed_before_tls(row)) {
        return refuse_now(conn, session, request, PH_SMTP_REPLY_STARTTLS_FIRST);
    }
    /* As in Postfix, HELO is optional. A client that has used STARTTLS must send EHLO again (RFC 3207 section 4.2). */
    if (row->run == ph_smtp_mail && session->state == PH_SMTP_START && session->protocol == PH_SMTP_SMTP &&
        !session->needs_hello) {
        ph_smtp_greet(session, PH_BYTES(""), false);
    }
    if ((row->states & session->state) == 0) {
        return refuse_now(conn, session, request, why_not_now(session, row));
    }
    if (request->argument.len > 0 && !row->has_argument) {
        return ph_smtp_refuse_syntax(conn);
    }
    return row->run(conn, session, request);
}

/* ---- Input ---- */

/* One harmless command after the other holds off the connection's timeout, not this one. A transaction has its own
 * time. */
static bool is_useless(struct ph_conn *conn, const struct ph_smtp_session *session, uint64_t now_us)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    uint64_t max_us = (uint64_t)USELESS_TIMEOUTS * context->command_timeout_ms * 1000;
    if (session->limits.may_idle || now_us - session->useful_us <= max_us) {
        return false;
    }
    const struct ph_smtp_transaction *transaction = session->transaction;
    return transaction == NULL ||
           now_us - transaction->begun_us > (uint64_t)context->message_timeout_ms * 1000;
}

/* A line that comes octet by octet holds off the connection's timeout, not this one. */
static enum ph_step wait_for_line(struct ph_conn *conn, struct ph_smtp_session *session)
{
    uint64_t now_us = ph_mono_us(ph_conn_clock(conn));
    if (session->line_us == 0) {
        session->line_us = now_us;
    }
    if (now_us - session->line_us > (uint64_t)ph_smtp_context_of(conn)->command_timeout_ms * 1000) {
        return ph_smtp_hang_up(conn, PH_SMTP_REPLY_TIMEOUT, "timeout");
    }
    return PH_STEP_READ;
}

static enum ph_step bare_lf(struct ph_conn *conn)
{
    return ph_smtp_hang_up(conn, PH_SMTP_REPLY_BARE_LF, "bare line feed");
}

static enum ph_step end_long_line(struct ph_conn *conn, struct ph_smtp_session *session)
{
    session->mode = PH_SMTP_IN_COMMANDS;
    return ph_smtp_refuse(conn, session->is_login_too_long ? PH_SMTP_REPLY_LOGIN_LINE_TOO_LONG
                                                           : PH_SMTP_REPLY_LINE_TOO_LONG);
}

/* Of a command, or of an answer in a login. */
static enum ph_step take_line(struct ph_conn *conn, struct ph_smtp_session *session,
                              const struct ph_smtp_request *request)
{
    uint64_t now_us = ph_mono_us(ph_conn_clock(conn));
    choose_limits(conn, session);
    if (session->mode != PH_SMTP_IN_LONG_LINE && is_useless(conn, session, now_us)) {
        return ph_smtp_hang_up(conn, PH_SMTP_REPLY_TIMEOUT, "no message sent in time");
    }
    if (session->mode == PH_SMTP_IN_COMMANDS) {
        session->command_us = now_us; /* its last octets may have come */
    }
    bool is_login = session->mode == PH_SMTP_IN_LOGIN;
    switch (request->line) {
    case PH_SMTP_LINE_MORE: return wait_for_line(conn, session);
    case PH_SMTP_LINE_BARE_LF: return bare_lf(conn);
    case PH_SMTP_LINE_TOO_LONG:
        session->mode = PH_SMTP_IN_LONG_LINE;
        session->is_login_too_long = is_login;
        ph_smtp_forget_login(session);
        return PH_STEP_AGAIN;
    case PH_SMTP_LINE_BARE_CR:
    case PH_SMTP_LINE_OK: break;
    }
    session->line_us = 0;
    if (session->mode == PH_SMTP_IN_LONG_LINE) {
        return after(conn, session, end_long_line(conn, session));
    }
    if (request->line == PH_SMTP_LINE_BARE_CR) {
        ph_smtp_forget_login(session);
        session->mode = PH_SMTP_IN_COMMANDS;
        return after(conn, session, ph_smtp_refuse(conn, PH_SMTP_REPLY_BARE_CR));
    }
    return after(conn, session,
                 is_login ? ph_smtp_login_line(conn, session, request->content)
                          : run_command(conn, session, request));
}

static bool is_in_message(const struct ph_smtp_session *session)
{
    return session->mode == PH_SMTP_IN_DATA || session->mode == PH_SMTP_IN_CHUNK;
}

static enum ph_step service_input(struct ph_conn *conn, struct ph_bytes input, size_t *out_consumed)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    if (is_in_message(session)) {
        return after(conn, session,
                     (session->mode == PH_SMTP_IN_DATA ? ph_smtp_data_input : ph_smtp_chunk_input)(
                         conn, session, input, out_consumed));
    }
    struct ph_smtp_request request = {0};
    (void)ph_smtp_read(&(struct ph_smtp_reading){0}, ph_smtp_read_mode(session), input, ph_conn_arena(conn),
                       &request, out_consumed);
    return take_line(conn, session, &request);
}

/* The session finds the end of a message itself, and drops whatever a front process passes after that. */
static enum ph_step service_request(struct ph_conn *conn, const void *parsed)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    const struct ph_smtp_request *request = parsed;
    size_t consumed = 0;
    return is_in_message(session) ? service_input(conn, request->content, &consumed)
                                  : take_line(conn, session, request);
}

static unsigned service_read_mode(struct ph_conn *conn)
{
    return ph_smtp_read_mode(ph_conn_session(conn));
}

static enum ph_step service_resume(struct ph_conn *conn)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    return after(conn, session, session->resume(conn, session));
}

/* Nothing here has a long answer. */
static enum ph_step service_produce(struct ph_conn *conn)
{
    (void)conn;
    return PH_STEP_AGAIN;
}

/* RFC 3207 section 4.2: the session begins anew, without a greeting; what was learned in clear does not count. */
static void service_tls_started(struct ph_conn *conn)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    ph_smtp_forget_login(session);
    ph_conn_set_user(conn, PH_NO_ID);
    free(session->user);
    free(session->user_id);
    session->user = NULL;
    session->user_id = NULL;
    free(session->hello);
    session->hello = NULL;
    session->needs_hello = true;
    ph_smtp_end_transaction(session);
}

/* ---- The end ---- */

/* 421 comes between transactions. */
static bool service_is_engaged(struct ph_conn *conn)
{
    const struct ph_smtp_session *session = ph_conn_session(conn);
    return session->transaction != NULL || session->mode != PH_SMTP_IN_COMMANDS;
}

static enum ph_smtp_reply goodbye_of(enum ph_close_reason reason)
{
    switch (reason) {
    case PH_CLOSE_TIMEOUT: return PH_SMTP_REPLY_TIMEOUT;
    case PH_CLOSE_OPERATOR: return PH_SMTP_REPLY_CLOSED_BY_OPERATOR;
    case PH_CLOSE_SHUTDOWN: return PH_SMTP_REPLY_SHUTTING_DOWN;
    case PH_CLOSE_REFUSED: return PH_SMTP_REPLY_TOO_MANY_CONNECTIONS;
    default: return PH_SMTP_NO_REPLY;
    }
}

static void service_goodbye(struct ph_conn *conn, enum ph_close_reason reason)
{
    if (goodbye_of(reason) != PH_SMTP_NO_REPLY) {
        ph_smtp_reply_put(ph_conn_out(conn), goodbye_of(reason));
    }
}

static void log_session(struct ph_conn *conn, const struct ph_smtp_session *session,
                        enum ph_close_reason reason)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "session");
    ph_log_str(&line, "helo", session->hello == NULL ? "" : session->hello);
    if (session->protocol == PH_SMTP_SUBMISSION) {
        ph_log_str(&line, "user", session->user == NULL ? "" : session->user);
    }
    ph_log_str(&line, "tls", ph_conn_tls_version(conn));
    ph_log_u64(&line, "messages", session->messages);
    ph_log_u64(&line, "bytes_in", ph_conn_bytes_in(conn));
    ph_log_u64(&line, "bytes_out", ph_conn_bytes_out(conn));
    ph_log_u64(&line, "duration_us", ph_mono_us(ph_conn_clock(conn)) - session->opened_us);
    bool is_ours = reason == PH_CLOSE_SERVICE && session->end != NULL;
    ph_log_str(&line, "reason", is_ours ? session->end : ph_close_reason_name(reason));
    ph_log_end(&line);
}

static void service_closed(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct ph_smtp_session *session = ph_conn_session(conn);
    /* The client may have left before it got the refusal. */
    const bool has_refusal =
        session->transaction != NULL && session->transaction->refusal != PH_SMTP_NO_REPLY;
    if (has_refusal || goodbye_of(reason) != PH_SMTP_NO_REPLY) {
        ph_smtp_record_abort(conn, session, goodbye_of(reason));
    }
    log_session(conn, session, reason);
    ph_smtp_forget_login(session);
    ph_smtp_end_transaction(session);
    ph_smtp_filters_close(session);
    free(session->user);
    free(session->user_id);
    free(session->hello);
}

#define PH_SMTP_SERVICE(protocol_name, open_function)                                                       \
    {                                                                                                       \
        .name = (protocol_name), .session_bytes = sizeof(struct ph_smtp_session), .timeout_ms = TIMEOUT_MS, \
        .command_name = ph_smtp_row_name, .open = (open_function), .input = service_input,                  \
        .produce = service_produce, .resume = service_resume, .tls_started = service_tls_started,           \
        .goodbye = service_goodbye, .is_engaged = service_is_engaged, .closed = service_closed,             \
        .reader = &ph_smtp_reader, .read_mode = service_read_mode, .request = service_request,              \
    }

const struct ph_service ph_smtp_service = PH_SMTP_SERVICE("smtp", open_smtp);
const struct ph_service ph_submission_service = PH_SMTP_SERVICE("submission", open_submission);
const struct ph_service ph_lmtp_service = PH_SMTP_SERVICE("lmtp", open_lmtp);
const struct ph_service ph_sendmail_service = PH_SMTP_SERVICE("sendmail", open_sendmail);
