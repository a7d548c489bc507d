/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of a session: greeting, one command after the other, the end. RFC 9051 sections 3 and 7.1.
 *
 * Commands are answered one by one and in order, whatever a client sends ahead; so no two of them are ever in
 * progress, and none can be ambiguous with another (RFC 9051 section 5.5).
 */
#include "imap/session.h"

#include <stdlib.h>

#include "imap/cmd/append.h"
#include "imap/cmd/idle.h"
#include "imap/cmd/login.h"
#include "imap/cmd/notify.h"
#include "imap/frame.h"
#include "imap/parse/parse.h"
#include "imap/request.h"
#include "mailbox/owner.h"
#include "mailbox/separator.h"
#include "net/conn_certificate.h"
#include "net/login_proxy.h"

enum {
    LOGIN_TIMEOUT_MS = 60 * 1000,
    LOGIN_TIMEOUTS = 3, /* as long a connection may last on which nobody logs in */
    ARENA_BYTES = 1024,
    SKIPPED_MAX = 16 * 1024 * 1024, /* of one command that is too long; after that, the session ends */
};

static const char long_command[] =
    "[TOOBIG] The command is too long: the limit is 60 KiB, or 16 KiB before login";
static const char long_literal[] =
    "[TOOBIG] The literal is too large: a command can have 60 KiB, or 16 KiB before login";

_Static_assert(sizeof(struct ph_imap_session) <= 1024, "thousands of sessions are idle at a time");

static unsigned login_timeout_ms(const struct ph_imap_context *context)
{
    return context->login_timeout_ms > 0 ? context->login_timeout_ms : LOGIN_TIMEOUT_MS;
}

static enum ph_step service_open(struct ph_conn *conn)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    const struct ph_imap_context *context = ph_imap_context_of(conn);
    session->state = PH_IMAP_NOT_AUTHENTICATED;
    session->mode = PH_IMAP_MODE_COMMAND;
    session->separator = ph_mailboxes_separator(context->mailboxes);
    session->mailboxes = context->mailboxes;
    session->has_james_names = ph_mailboxes_caps(context->mailboxes)->has_james_names;
    session->opened_us = ph_mono_us(ph_conn_clock(conn));
    ph_arena_init(&session->arena, ARENA_BYTES);
    ph_conn_set_timeout(conn, login_timeout_ms(context));
    ph_buf_str(ph_conn_out(conn), "* OK [");
    ph_imap_put_capabilities(conn, session);
    ph_buf_printf(ph_conn_out(conn), "] %s IMAP server ready\r\n", context->hostname);
    return PH_STEP_AGAIN;
}

/* ---- The end of a command ---- */

/* One line for each command, at debug level. */
static void log_command(struct ph_conn *conn, const struct ph_imap_session *session,
                        const struct ph_imap_row *row, uint64_t spent_us)
{
    if (row == NULL || !ph_log_is_on(ph_conn_logger(conn), PH_LOG_DEBUG)) {
        return;
    }
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_DEBUG, "command");
    ph_log_str(&line, "command", row->name);
    ph_log_str(&line, "result", session->has_failed ? "error" : "ok");
    ph_log_u64(&line, "duration_us", spent_us);
    ph_log_end(&line);
}

static void count_command(struct ph_conn *conn, const struct ph_imap_session *session)
{
    const struct ph_imap_row *row = session->command == NULL ? NULL : session->command->row;
    uint64_t spent_us = ph_mono_us(ph_conn_clock(conn)) - session->command_us;
    ph_conn_count_command(conn, ph_imap_row_number(row), session->has_failed, spent_us);
    log_command(conn, session, row, spent_us);
}

static void forget_command(struct ph_imap_session *session)
{
    if (session->work_free != NULL) {
        session->work_free(session->work);
    }
    session->work = NULL;
    session->work_free = NULL;
    if (session->secret_len > 0) {
        explicit_bzero(session->secret, session->secret_len);
        session->secret_len = 0;
    }
    session->command = NULL;
    session->news = NULL;
    session->told = NULL;
    session->made_count = 0;
    session->is_over = false;
    session->mode = PH_IMAP_MODE_COMMAND;
    ph_arena_fini(&session->arena);
    ph_arena_init(&session->arena, ARENA_BYTES);
}

/* Called with what a handler, or its continuation, returned. */
static enum ph_step after(struct ph_conn *conn, struct ph_imap_session *session, enum ph_step step)
{
    if (session->is_over) {
        count_command(conn, session);
        forget_command(session);
        if (session->listening != NULL) {
            ph_imap_listen(conn, session);
        }
    }
    return step;
}

/* ---- A command's beginning ---- */

/* RFC 9586: what may stand behind UID has to. EXPUNGE alone names no message. */
static bool lacks_uid(const struct ph_imap_session *session, const struct ph_imap_command *command)
{
    return ph_imap_is_enabled(session, PH_IMAP_ENABLED_UIDONLY) && !command->is_uid &&
           (command->row->flags & PH_IMAP_ROW_UID) != 0 && command->row->run != ph_imap_expunge;
}

static const char *check_state(const struct ph_imap_session *session, const struct ph_imap_row *row)
{
    if ((row->states & session->state) != 0) {
        return NULL;
    }
    switch (session->state) {
    case PH_IMAP_NOT_AUTHENTICATED: return "Log in first";
    case PH_IMAP_AUTHENTICATED:
        return (row->states & PH_IMAP_SELECTED) != 0 ? "Select a mailbox first" : "Already logged in";
    default: return "Already logged in";
    }
}

static bool is_allowed_before_tls(const struct ph_conn *conn, const struct ph_imap_row *row)
{
    return row->run == ph_imap_starttls || row->run == ph_imap_capability || row->run == ph_imap_noop ||
           row->run == ph_imap_logout || (row->run == ph_imap_id && ph_conn_may_name_client(conn));
}

/* Others may withdraw the right to a mailbox of theirs while it is selected, and an import may replace its UIDVALIDITY.
 * False: *OUT_STEP is to be returned. */
static bool may_still_read(struct ph_conn *conn, struct ph_imap_session *session, enum ph_step *out_step)
{
    struct ph_error err = {0};
    int result = ph_view_check(session->view, &err);
    session->is_read_only = ph_view_is_read_only(session->view);
    if (result == PH_EDENIED || result == PH_ENOTFOUND) {
        *out_step = ph_imap_hang_up_withdrawn(conn);
    } else if (result == PH_ECONFLICT) {
        *out_step = ph_imap_hang_up_outdated(conn);
    } else if (result != PH_OK) {
        *out_step = ph_imap_fail(conn, session, &err);
    }
    return result == PH_OK;
}

/* Runs the session's command, unless the parser has a COMPLAINT or a NAME_REFUSAL. */
static enum ph_step run_parsed(struct ph_conn *conn, struct ph_imap_session *session, const char *complaint,
                               const char *name_refusal)
{
    const struct ph_imap_command *command = session->command;
    const struct ph_imap_row *row = command->row;
    if (row == NULL) {
        return ph_imap_bad(conn, session, complaint != NULL ? complaint : "Unknown command");
    }
    if (check_state(session, row) != NULL) {
        complaint = check_state(session, row);
    }
    if (complaint == NULL && lacks_uid(session, command)) {
        complaint = PH_IMAP_UIDREQUIRED;
    }
    if (complaint != NULL) {
        return ph_imap_bad(conn, session, complaint);
    }
    if (ph_conn_must_start_tls(conn) && !is_allowed_before_tls(conn, row)) {
        return ph_imap_refuse(conn, session,
                              "[PRIVACYREQUIRED] Use STARTTLS with a client certificate first");
    }
    if (name_refusal != NULL && row->run != ph_imap_list && row->run != ph_imap_lsub) {
        if (row->run == ph_imap_select) {
            ph_imap_close_previous(conn, session);
        }
        return ph_imap_no(conn, session, name_refusal);
    }
    enum ph_step step;
    if (row->states == PH_IMAP_SELECTED && !may_still_read(conn, session, &step)) {
        return step;
    }
    if ((row->flags & PH_IMAP_ROW_WRITES) != 0 && session->is_read_only) {
        return ph_imap_no(conn, session, "[READ-ONLY] The mailbox is read-only");
    }
    return row->run(conn, session, command);
}

static enum ph_step run_command(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes text)
{
    struct ph_imap_reader reader;
    struct ph_imap_command *command = ph_arena_zalloc(&session->arena, sizeof *command);
    text = ph_arena_bytes(&session->arena, text);
    bool is_utf8 = (session->enabled & (PH_IMAP_ENABLED_UTF8 | PH_IMAP_ENABLED_REV2)) != 0;
    ph_imap_reader_init(&reader, text, &session->arena, is_utf8);
    reader.separator = session->separator;
    session->command = command;
    const char *complaint = ph_imap_parse(&reader, command);
    if (command->row != NULL && (command->row->flags & PH_IMAP_ROW_SECRET) != 0) {
        session->secret = (void *)text.ptr;
        session->secret_len = text.len;
    }
    return run_parsed(conn, session, complaint, reader.name_refusal);
}

/* ---- Framing ---- */

/* Octet by octet, or by one harmless command after the other, a client holds off the connection's timeout. */
static bool is_too_slow(struct ph_conn *conn, const struct ph_imap_session *session, uint64_t now_us)
{
    const struct ph_imap_context *context = ph_imap_context_of(conn);
    uint64_t line_ms = ph_imap_timeout_ms(context);
    if (session->state == PH_IMAP_NOT_AUTHENTICATED) {
        line_ms = login_timeout_ms(context);
        if (now_us - session->opened_us > LOGIN_TIMEOUTS * line_ms * 1000) {
            return true;
        }
    }
    return session->line_us != 0 && now_us - session->line_us > line_ms * 1000;
}

static enum ph_step wait_for_more(struct ph_conn *conn, struct ph_imap_session *session)
{
    if (session->line_us == 0) {
        session->line_us = ph_mono_us(ph_conn_clock(conn));
    }
    return PH_STEP_READ;
}

static void begin_next(struct ph_imap_session *session)
{
    session->line_us = 0;
    session->scanned = 0;
}

/* Answers input that is not a whole command. */
static enum ph_step answer_framing(struct ph_conn *conn, struct ph_imap_session *session,
                                   enum ph_imap_request_kind kind)
{
    switch (kind) {
    case PH_IMAP_REQUEST_LITERAL_AWAITED:
        ph_buf_str(ph_conn_out(conn), "+ Ready for literal data\r\n");
        return PH_STEP_AGAIN;
    case PH_IMAP_REQUEST_LITERAL_REFUSED:
        begin_next(session);
        return ph_imap_bad(conn, session, long_literal);
    case PH_IMAP_REQUEST_LITERAL_TOO_LARGE: return ph_imap_hang_up(conn, long_literal, "literal too large");
    case PH_IMAP_REQUEST_TOO_LONG:
        return session->mode == PH_IMAP_MODE_COMMAND
                   ? ph_imap_hang_up(conn, long_command, "command too long")
                   : ph_imap_hang_up(conn, "[TOOBIG] The line is too long", "line too long");
    case PH_IMAP_REQUEST_HAS_NUL:
        begin_next(session);
        return ph_imap_bad(conn, session, "A line must not contain NUL");
    default: return wait_for_more(conn, session);
    }
}

/* Starts a command that is refused unparsed, from its beginning HEAD. Returns its row, or NULL. */
static const struct ph_imap_row *begin_refused(struct ph_imap_session *session, struct ph_bytes head)
{
    struct ph_imap_reader reader;
    session->command = ph_arena_zalloc(&session->arena, sizeof *session->command);
    ph_imap_reader_init(&reader, ph_arena_bytes(&session->arena, head), &session->arena, true);
    (void)ph_imap_parse_name(&reader, session->command); /* for the tag */
    const struct ph_imap_row *row = session->command->row;
    session->command->row = NULL;
    return row;
}

/* Discards the rest of a command that is too long, and then refuses it. */
static enum ph_step skip_input(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes input,
                               size_t *out_consumed)
{
    const size_t end = session->scanned + ph_bytes_find(ph_bytes_from(input, session->scanned), '\n');
    const struct ph_bytes line = ph_imap_frame_text(ph_bytes_first(input, end), 0);
    const size_t tail =
        line.len < 2 ? 0 : line.len - 2; /* stays in the input, because it may announce a literal */
    *out_consumed = end < input.len ? end + 1 : tail;
    session->scanned = 0;
    session->skipped += *out_consumed;
    if (session->skipped > SKIPPED_MAX ||
        (end < input.len && ph_bytes_eq(ph_bytes_from(line, tail), PH_BYTES("+}")))) {
        return ph_imap_hang_up(conn, long_command,
                               "command too long"); /* the bytes of a literal are not commands */
    }
    if (end == input.len) {
        return wait_for_more(conn, session);
    }
    begin_next(session);
    return ph_imap_bad(conn, session, long_command);
}

/* Refuses the command whose beginning HEAD is, for its literal. */
static enum ph_step refuse_literal(struct ph_conn *conn, struct ph_imap_session *session,
                                   struct ph_bytes head, const struct ph_imap_literal *literal)
{
    if (!literal->is_sync) {
        return answer_framing(conn, session, PH_IMAP_REQUEST_LITERAL_TOO_LARGE);
    }
    const struct ph_imap_row *row = begin_refused(session, head);
    begin_next(session);
    if (row != NULL && row->run == ph_imap_setmetadata &&
        literal->len > ph_imap_context_of(conn)->metadata.value_max_bytes) {
        return ph_imap_no(conn, session, ph_imap_metadata_too_long(conn, session));
    }
    return answer_framing(conn, session, PH_IMAP_REQUEST_LITERAL_REFUSED);
}

/* LITERAL ends the line that HEAD ends with. False: *OUT_STEP is to be returned, and HEAD is consumed. */
static bool take_literal(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes head,
                         size_t max, const struct ph_imap_literal *literal, enum ph_step *out_step)
{
    bool is_utf8 = (session->enabled & (PH_IMAP_ENABLED_UTF8 | PH_IMAP_ENABLED_REV2)) != 0;
    if (ph_imap_append_is_at_message(head, is_utf8, ph_conn_arena(conn))) {
        begin_next(session);
        *out_step = ph_imap_append_begin(conn, session, ph_arena_bytes(&session->arena, head), literal);
        return false;
    }
    if (literal->len > max - literal->at) {
        *out_step = refuse_literal(conn, session, head, literal);
        return false;
    }
    if (literal->is_sync) {
        (void)answer_framing(conn, session, PH_IMAP_REQUEST_LITERAL_AWAITED);
    }
    session->scanned = literal->at + (size_t)literal->len;
    return true;
}

static enum ph_step command_input(struct ph_conn *conn, struct ph_imap_session *session,
                                  struct ph_bytes input, size_t *out_consumed)
{
    size_t max = ph_imap_command_max(input, PH_IMAP_COMMAND_MAX);
    for (;;) {
        struct ph_imap_literal literal;
        size_t len = 0;
        enum ph_step step = PH_STEP_READ;
        switch (ph_imap_frame(input, max, &session->scanned, &literal, &len)) {
        case PH_IMAP_FRAME_NEEDS_MORE: return wait_for_more(conn, session);
        case PH_IMAP_FRAME_TOO_LONG:
            (void)begin_refused(session, input);
            session->mode = PH_IMAP_MODE_SKIP;
            session->skipped = 0;
            return skip_input(conn, session, input, out_consumed);
        case PH_IMAP_FRAME_BAD_LINE:
            *out_consumed = len;
            return answer_framing(conn, session, PH_IMAP_REQUEST_HAS_NUL);
        case PH_IMAP_FRAME_LITERAL:
            if (take_literal(conn, session, ph_bytes_first(input, len), max, &literal, &step)) {
                break;
            }
            *out_consumed = len;
            return step;
        case PH_IMAP_FRAME_READY: {
            struct ph_bytes text = ph_imap_frame_text(ph_bytes_first(input, len), session->scanned);
            *out_consumed = len;
            begin_next(session);
            return run_command(conn, session, text);
        }
        }
    }
}

static enum ph_step idle_input(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes input,
                               size_t *out_consumed)
{
    struct ph_bytes line;
    const enum ph_imap_request_kind kind =
        ph_imap_take_line(input, PH_IMAP_IDLE_LINE_MAX, &line, out_consumed);
    if (kind != PH_IMAP_REQUEST_COMMAND) {
        return answer_framing(conn, session, kind);
    }
    begin_next(session);
    return ph_imap_idle_line(conn, session, line);
}

/* ---- Before login ---- */

static enum ph_step run_request(struct ph_conn *conn, struct ph_imap_session *session,
                                const struct ph_imap_request *request)
{
    if (request->kind == PH_IMAP_REQUEST_INCOMPLETE || request->kind == PH_IMAP_REQUEST_TOO_LONG) {
        return answer_framing(conn, session, request->kind);
    }
    if (session->mode == PH_IMAP_MODE_SASL) {
        begin_next(session);
        return ph_imap_sasl_line(conn, session, request->first);
    }
    if (request->kind == PH_IMAP_REQUEST_COMMAND || request->kind == PH_IMAP_REQUEST_LITERAL_REFUSED) {
        session->command = ph_imap_command_of(request, &session->arena);
    }
    if (request->kind != PH_IMAP_REQUEST_COMMAND) {
        return answer_framing(conn, session, request->kind);
    }
    begin_next(session);
    return run_parsed(
        conn, session,
        request->complaint.len > 0 ? ph_arena_strdup(&session->arena, request->complaint) : NULL, NULL);
}

/* ---- What the net layer calls ---- */

static bool is_in_time(struct ph_conn *conn, struct ph_imap_session *session)
{
    uint64_t now_us = ph_mono_us(ph_conn_clock(conn));
    if (is_too_slow(conn, session, now_us)) {
        session->end = "timeout";
        return false;
    }
    if (session->mode == PH_IMAP_MODE_COMMAND) {
        session->command_us = now_us; /* its last octets may have come */
    }
    return true;
}

static unsigned service_read_mode(struct ph_conn *conn)
{
    const struct ph_imap_session *session = ph_conn_session(conn);
    return session->mode == PH_IMAP_MODE_SASL;
}

static enum ph_step service_request(struct ph_conn *conn, const void *request)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    return is_in_time(conn, session) ? after(conn, session, run_request(conn, session, request))
                                     : PH_STEP_CLOSE;
}

static enum ph_step input_before_login(struct ph_conn *conn, struct ph_imap_session *session,
                                       struct ph_bytes input, size_t *out_consumed)
{
    enum ph_reading reading;
    enum ph_step step;
    do {
        struct ph_imap_request request = {0};
        reading = ph_imap_read(&session->scanned, service_read_mode(conn), input, ph_conn_arena(conn),
                               &request, out_consumed);
        step = service_request(conn, &request);
    } while (reading == PH_READING_CONTINUES && step == PH_STEP_AGAIN);
    return step;
}

static enum ph_step service_input(struct ph_conn *conn, struct ph_bytes input, size_t *out_consumed)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    if (session->state == PH_IMAP_NOT_AUTHENTICATED) {
        return input_before_login(conn, session, input, out_consumed);
    }
    if (!is_in_time(conn, session)) {
        return PH_STEP_CLOSE;
    }
    switch (session->mode) {
    case PH_IMAP_MODE_COMMAND: return after(conn, session, command_input(conn, session, input, out_consumed));
    case PH_IMAP_MODE_IDLE: return after(conn, session, idle_input(conn, session, input, out_consumed));
    case PH_IMAP_MODE_APPEND:
        return after(conn, session, ph_imap_append_input(conn, session, input, out_consumed));
    case PH_IMAP_MODE_SKIP: return after(conn, session, skip_input(conn, session, input, out_consumed));
    case PH_IMAP_MODE_SASL: break;
    }
    return PH_STEP_CLOSE;
}

static enum ph_step service_resume(struct ph_conn *conn)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    return after(conn, session, session->resume(conn, session));
}

static enum ph_step service_produce(struct ph_conn *conn)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    return after(conn, session, session->produce(conn, session));
}

static enum ph_step service_woken(struct ph_conn *conn)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    return after(conn, session, ph_imap_woken(conn, session));
}

static bool service_is_engaged(struct ph_conn *conn)
{
    const struct ph_imap_session *session = ph_conn_session(conn);
    return session->mode == PH_IMAP_MODE_APPEND || session->mode == PH_IMAP_MODE_SASL;
}

static void service_goodbye(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct ph_buf *out = ph_conn_out(conn);
    if (reason == PH_CLOSE_SHUTDOWN) {
        ph_buf_str(out, "* BYE [UNAVAILABLE] The server is shutting down\r\n");
    } else if (reason == PH_CLOSE_OPERATOR) {
        ph_buf_str(out, "* BYE Closed by the administrator\r\n");
    } else if (reason == PH_CLOSE_REFUSED) {
        ph_buf_str(out, "* BYE [LIMIT] Too many connections\r\n");
    } else if (reason == PH_CLOSE_TIMEOUT) {
        ph_buf_str(out, "* BYE Idle for too long\r\n");
    }
}

static void log_session(struct ph_conn *conn, const struct ph_imap_session *session,
                        enum ph_close_reason reason)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "session");
    ph_log_bytes(&line, "user",
                 session->user == NULL ? PH_BYTES("")
                                       : ph_owner_address(session->mailboxes, ph_imap_user(session)));
    ph_log_str(&line, "tls", ph_conn_tls_version(conn));
    ph_log_u64(&line, "fetched", session->fetched);
    ph_log_u64(&line, "appended", session->appended);
    ph_log_u64(&line, "expunged", session->expunged);
    ph_log_u64(&line, "bytes_in", ph_conn_bytes_in(conn));
    ph_log_u64(&line, "bytes_out", ph_conn_bytes_out(conn));
    ph_log_u64(&line, "duration_us", ph_mono_us(ph_conn_clock(conn)) - session->opened_us);
    bool is_ours = reason == PH_CLOSE_SERVICE && session->end != NULL;
    ph_log_str(&line, "reason", is_ours ? session->end : ph_close_reason_name(reason));
    ph_log_u64(&line, "refused", session->refused);
    if (session->last_refusal != NULL) {
        ph_log_str(&line, "last_refusal", session->last_refusal);
    }
    if (session->client != NULL) {
        ph_log_str(&line, "program", session->client);
    }
    ph_log_end(&line);
}

static void service_closed(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    log_session(conn, session, reason);
    ph_imap_forget_append(session);
    ph_imap_forget_idle(session);
    ph_imap_forget_listening(session);
    forget_command(session);
    ph_imap_forget_login(session);
    ph_imap_unselect(session);
    free(session->user);
    free(session->last_refusal);
    free(session->client);
}

const struct ph_service ph_imap_service = {
    .name = "imap",
    .session_bytes = sizeof(struct ph_imap_session),
    .timeout_ms = LOGIN_TIMEOUT_MS,
    .command_name = ph_imap_row_name,
    .open = service_open,
    .input = service_input,
    .produce = service_produce,
    .resume = service_resume,
    .woken = service_woken,
    .goodbye = service_goodbye,
    .is_engaged = service_is_engaged,
    .reader = &ph_imap_reader_before_login,
    .read_mode = service_read_mode,
    .request = service_request,
    .closed = service_closed,
};
