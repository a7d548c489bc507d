/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tagged lines, and the one table from error class to response code (RFC 5530).
 */
#include <stdlib.h>

#include "imap/cmd/notify.h"
#include "imap/news.h"
#include "imap/session.h"

/* ---- What an error class says ---- */

const char *ph_imap_text_of(int class)
{
    switch (class) {
    case PH_ENOTFOUND: return "[NONEXISTENT] No such mailbox";
    case PH_ECONFLICT: return "[ALREADYEXISTS] The mailbox already exists";
    case PH_ELIMIT: return "[LIMIT] Server limit exceeded";
    case PH_EOVERQUOTA: return "[OVERQUOTA] Quota exceeded: delete mail or ask for a larger quota";
    case PH_EDENIED: return "[NOPERM] Permission denied";
    case PH_EINVALID: return "[CANNOT] The operation is invalid or not supported";
    case PH_EBUSY: return "[INUSE] In use by another session, try again";
    case PH_EUNAVAILABLE: return "[UNAVAILABLE] The mail store is temporarily unavailable, try again later";
    case PH_EFULL: return "[UNAVAILABLE] The server is out of storage space, try again later";
    case PH_EUNKNOWN_OUTCOME:
        return "[UNAVAILABLE] The command may or may not have taken effect, check before you retry";
    case PH_ECORRUPT: return "[CORRUPTION] Stored data is damaged";
    default: return "[SERVERBUG] Internal error";
    }
}

const char *ph_imap_refusal_of(struct ph_imap_session *session, const struct ph_error *err)
{
    if ((err->code != PH_ELIMIT && err->code != PH_EINVALID) || err->text[0] == '\0') {
        return ph_imap_text_of(err->code);
    }
    char *text = ph_arena_printf(&session->arena, "%s: %s", ph_imap_text_of(err->code), err->text);
    for (char *c = text; *c != '\0'; c++) {
        if ((uint8_t)*c < ' ' || (uint8_t)*c > '~') {
            *c = '?';
        }
    }
    return text;
}

void ph_imap_log_trouble(struct ph_conn *conn, const struct ph_error *err)
{
    if (!ph_error_is_trouble(err->code)) {
        return;
    }
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_ERROR, "trouble");
    ph_log_error(&line, err);
    ph_log_end(&line);
}

/* ---- The end of a command ---- */

static enum ph_step put_unsaid(struct ph_conn *conn, struct ph_imap_session *session)
{
    enum { PIECE_BYTES = 64 * 1024 };
    const size_t len = strnlen(session->unsaid, PIECE_BYTES);
    ph_buf_append(ph_conn_out(conn), session->unsaid, len);
    session->unsaid += len;
    if (session->unsaid[0] == '\0') {
        return session->when_said(conn, session);
    }
    session->produce = put_unsaid;
    return PH_STEP_MORE;
}

enum ph_step ph_imap_put_long(struct ph_conn *conn, struct ph_imap_session *session, const char *text,
                              ph_imap_continue *then)
{
    session->unsaid = text;
    session->when_said = then;
    return put_unsaid(conn, session);
}

static enum ph_step end_line(struct ph_conn *conn, struct ph_imap_session *session)
{
    ph_buf_str(ph_conn_out(conn), "\r\n");
    session->ending = NULL;
    session->is_over = true;
    return session->hangs_up ? PH_STEP_CLOSE : PH_STEP_AGAIN;
}

/* Answers the first command that enables CONDSTORE while a mailbox is selected (RFC 7162 section 3.1), and one that adds messages
 * to it: a QRESYNC client would otherwise take its own message for a change by another client. */
static void put_owed_modseq(struct ph_buf *out, struct ph_imap_session *session)
{
    const bool has_added = session->made_count > 0 && ph_imap_is_enabled(session, PH_IMAP_ENABLED_QRESYNC) &&
                           ph_imap_hears_flags(session);
    if ((session->owes_modseq || has_added) && session->view != NULL) {
        struct ph_view_status status;
        ph_view_status(session->view, &status);
        ph_buf_printf(out, "* OK [HIGHESTMODSEQ %llu] Highest mod-sequence\r\n",
                      (unsigned long long)status.highest_modseq);
    }
    session->owes_modseq = false;
}

enum ph_step ph_imap_put_ending(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_buf *out = ph_conn_out(conn);
    put_owed_modseq(out, session);
    ph_buf_bytes(out, session->command == NULL ? PH_BYTES("*") : session->command->tag);
    ph_buf_str(out, session->ending_status);
    return ph_imap_put_long(conn, session, session->ending, end_line);
}

/* Keeps the command's name and the fixed part of TEXT for the log: without a response code's arguments, and up to a colon. */
static void note_refusal(struct ph_imap_session *session, const char *status, const char *text)
{
    const struct ph_imap_row *row = session->command == NULL ? NULL : session->command->row;
    const int code_len = text[0] == '[' ? (int)strcspn(text, " ]") : 0;
    const char *rest = code_len > 0 ? text + strcspn(text, "]") : text;
    session->refused++;
    free(session->last_refusal);
    session->last_refusal = ph_bytes_dup(
        ph_bytes_str(ph_arena_printf(&session->arena, "%s%s%.*s%.*s", row == NULL ? "*" : row->name, status,
                                     code_len, text, (int)strcspn(rest, ":"), rest)));
}

static enum ph_step end(struct ph_conn *conn, struct ph_imap_session *session, const char *status,
                        const char *text)
{
    session->ending_status = status;
    session->ending = text;
    session->has_failed = status[1] != 'O';
    if (session->has_failed) {
        note_refusal(session, status, text);
    }
    if (status[1] != 'B' && session->state != PH_IMAP_NOT_AUTHENTICATED) {
        session->error_count = 0;
    }
    return ph_imap_news_before_ending(conn, session);
}

enum ph_step ph_imap_ok(struct ph_conn *conn, struct ph_imap_session *session, const char *text)
{
    return end(conn, session, " OK ", text);
}

enum ph_step ph_imap_no(struct ph_conn *conn, struct ph_imap_session *session, const char *text)
{
    return end(conn, session, " NO ", text);
}

void ph_imap_count_error(struct ph_conn *conn, struct ph_imap_session *session)
{
    session->error_count++;
    if (session->error_count >= ph_imap_context_of(conn)->errors_max) {
        ph_buf_str(ph_conn_out(conn), "* BYE Too many errors, closing the connection\r\n");
        session->end = "too many errors";
        session->hangs_up = true;
    }
}

enum ph_step ph_imap_bad(struct ph_conn *conn, struct ph_imap_session *session, const char *text)
{
    ph_imap_count_error(conn, session);
    return end(conn, session, " BAD ", text);
}

enum ph_step ph_imap_refuse(struct ph_conn *conn, struct ph_imap_session *session, const char *text)
{
    ph_imap_count_error(conn, session);
    return end(conn, session, " NO ", text);
}

enum ph_step ph_imap_fail(struct ph_conn *conn, struct ph_imap_session *session, const struct ph_error *err)
{
    ph_imap_log_trouble(conn, err);
    return ph_imap_no(conn, session, ph_imap_refusal_of(session, err));
}

enum ph_step ph_imap_hang_up(struct ph_conn *conn, const char *text, const char *end_reason)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    ph_buf_printf(ph_conn_out(conn), "* BYE %s\r\n", text);
    session->end = end_reason;
    return PH_STEP_CLOSE;
}

enum ph_step ph_imap_hang_up_withdrawn(struct ph_conn *conn)
{
    return ph_imap_hang_up(conn, "The selected mailbox is no longer shared with you", "mailbox not shared");
}

enum ph_step ph_imap_hang_up_outdated(struct ph_conn *conn)
{
    return ph_imap_hang_up(conn, "The selected mailbox has a new UIDVALIDITY", "uidvalidity changed");
}

void ph_imap_resume(void *conn)
{
    ph_conn_resume(conn);
}
