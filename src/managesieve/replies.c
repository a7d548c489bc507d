/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Strings and responses: RFC 5804 sections 1.2 and 4.
 */
#include "base/utf8.h"
#include "managesieve/session.h"

enum { QUOTED_MAX = 1024, PIECE_BYTES = 16 * 1024 };

static bool is_quotable(struct ph_bytes text)
{
    size_t len = text.len;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (c == '\0' || c == '\r' || c == '\n') {
            return false;
        }
        len += c == '"' || c == '\\';
    }
    return len <= QUOTED_MAX && ph_utf8_is_valid(text);
}

void ph_managesieve_literal(struct ph_buf *out, struct ph_bytes text)
{
    ph_buf_printf(out, "{%zu}\r\n", text.len);
    ph_buf_bytes(out, text);
}

void ph_managesieve_string(struct ph_buf *out, struct ph_bytes text)
{
    if (!is_quotable(text)) {
        ph_managesieve_literal(out, text);
        return;
    }
    ph_buf_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '"' || text.ptr[i] == '\\') {
            ph_buf_byte(out, '\\');
        }
        ph_buf_byte(out, text.ptr[i]);
    }
    ph_buf_byte(out, '"');
}

enum ph_step ph_managesieve_reply(struct ph_conn *conn, const char *status, const char *text)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, status);
    ph_buf_byte(out, ' ');
    ph_managesieve_string(out, ph_bytes_str(text));
    ph_buf_str(out, "\r\n");
    session->has_failed = status[0] != 'O';
    return PH_STEP_AGAIN;
}

enum ph_step ph_managesieve_close(struct ph_conn *conn, const char *status, const char *text, const char *end)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    ph_managesieve_reply(conn, status, text);
    session->end = end;
    return PH_STEP_CLOSE;
}

enum ph_step ph_managesieve_refuse(struct ph_conn *conn, const char *status, const char *text)
{
    struct ph_managesieve_session *session = ph_conn_session(conn);
    session->error_count++;
    if (session->error_count >= ph_managesieve_context_of(conn)->errors_max) {
        return ph_managesieve_close(conn, "BYE", "Too many errors", "too many errors");
    }
    return ph_managesieve_reply(conn, status, text);
}

void ph_managesieve_log_error(struct ph_conn *conn, const struct ph_error *err)
{
    if (ph_error_is_trouble(err->code)) {
        struct ph_log_line line;
        ph_conn_log(conn, &line, PH_LOG_ERROR, "trouble");
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
}

enum ph_step ph_managesieve_send_response(struct ph_conn *conn, struct ph_managesieve_session *session)
{
    while (session->response_sent < session->response.len) {
        if (ph_conn_out_is_full(conn)) {
            return PH_STEP_MORE;
        }
        const struct ph_bytes piece = ph_bytes_first(
            ph_bytes_from(ph_buf_view(&session->response), session->response_sent), PIECE_BYTES);
        ph_buf_bytes(ph_conn_out(conn), piece);
        session->response_sent += piece.len;
    }
    ph_buf_fini(&session->response);
    session->response_sent = 0;
    return ph_managesieve_reply(conn, "OK", "Done");
}
