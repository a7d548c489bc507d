/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/trace.h"

#include "base/text/idna.h"
#include "base/utf8.h"
#include "mime/date.h"

void ph_trace_put_return_path(struct ph_buf *out, struct ph_bytes sender)
{
    ph_buf_str(out, "Return-Path: <");
    ph_idna_put_address(out, sender);
    ph_buf_str(out, ">\r\n");
}

void ph_trace_put_delivered_to(struct ph_buf *out, struct ph_bytes address)
{
    ph_buf_str(out, "Delivered-To: ");
    ph_idna_put_address(out, address);
    ph_buf_str(out, "\r\n");
}

void ph_trace_put_original_to(struct ph_buf *out, struct ph_bytes address)
{
    ph_buf_str(out, "X-Original-To: ");
    ph_buf_bytes(out, address);
    ph_buf_str(out, "\r\n");
}

struct ph_bytes ph_trace_read_delivered_to(struct ph_bytes value)
{
    struct ph_bytes before;
    do {
        before = value;
        value = ph_bytes_trim(value);
        value = ph_bytes_starts(value, PH_BYTES("\r\n")) ? ph_bytes_from(value, 2) : value;
    } while (value.len != before.len);
    return ph_bytes_trim(ph_bytes_first(value, ph_bytes_find_crlf(value)));
}

static void put_from(struct ph_buf *out, const struct ph_trace *trace)
{
    ph_buf_str(out, "from ");
    ph_buf_bytes(out, trace->helo);
    if (trace->peer != NULL && trace->peer->family == PH_ADDRESS_IP) {
        char literal[PH_ADDRESS_TEXT_MAX];
        ph_address_format_literal(trace->peer, literal);
        ph_buf_str(out, " (");
        ph_buf_str(out, literal);
        ph_buf_str(out, ")");
    }
    ph_buf_str(out, "\r\n\t");
}

void ph_trace_put_received(struct ph_buf *out, const struct ph_trace *trace, const char *hostname,
                           const char *id, struct ph_bytes only_recipient, uint64_t unix_us)
{
    ph_buf_str(out, "Received: ");
    if (trace->helo.len > 0) {
        put_from(out, trace);
    }
    ph_buf_str(out, "by ");
    ph_buf_str(out, hostname);
    if (trace->comment != NULL) {
        ph_buf_printf(out, " (%s)", trace->comment);
    }
    ph_buf_str(out, " with ");
    ph_buf_str(out, trace->protocol);
    if (trace->tls[0] != '\0') {
        ph_buf_str(out, " (");
        ph_buf_str(out, trace->tls);
        ph_buf_str(out, ")");
    }
    ph_buf_str(out, "\r\n\tid ");
    ph_buf_str(out, id);
    /* Without SMTPUTF8 the trace fields stay ASCII. */
    if (only_recipient.len > 0 && (trace->is_utf8 || ph_utf8_is_ascii(only_recipient))) {
        ph_buf_str(out, "\r\n\tfor <");
        ph_buf_bytes(out, only_recipient);
        ph_buf_str(out, ">");
    }
    ph_buf_str(out, ";\r\n\t");
    ph_date_put(out, unix_us);
    ph_buf_str(out, "\r\n");
}

struct ph_trace ph_trace_copy(const struct ph_trace *trace, struct ph_arena *arena)
{
    struct ph_trace copy = *trace;
    copy.protocol = ph_arena_strdup(arena, ph_bytes_str(trace->protocol));
    copy.helo = ph_arena_bytes(arena, trace->helo);
    copy.peer = trace->peer == NULL ? NULL : ph_arena_copy(arena, trace->peer, sizeof *trace->peer);
    copy.tls = ph_arena_strdup(arena, ph_bytes_str(trace->tls));
    copy.comment = trace->comment == NULL ? NULL : ph_arena_strdup(arena, ph_bytes_str(trace->comment));
    return copy;
}
