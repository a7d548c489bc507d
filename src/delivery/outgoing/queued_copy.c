/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The copy of a message that is queued: a rewritten header in memory, and the body in a spool.
 *
 * Its line endings are normalized first. A later change would break the signature, and a bare LF could hide a Bcc field.
 * As in Postfix, the first line that is no field starts the body.
 */
#include <stddef.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "delivery/intake/from.h"
#include "delivery/intake/intake.h"
#include "delivery/trace.h"
#include "mime/content_value.h"
#include "mime/date.h"
#include "mime/newline.h"
#include "mime/structure_parser.h"
#include "mime/transfer.h"

enum { PIECE_BYTES = 32768, LOOP_FIELD_BYTES = 32, STRUCTURE_TEXT_MAX = 1024 * 1024 };

/* Reads the piece of SPOOL at OFFSET, into SPACE if the spool is a file. */
static int read_piece(struct ph_spool *spool, uint64_t offset, uint8_t space[PIECE_BYTES],
                      struct ph_bytes *out_piece, struct ph_error *err)
{
    const struct ph_bytes all = ph_spool_view(spool);
    const size_t len = spool->size - offset < PIECE_BYTES ? (size_t)(spool->size - offset) : PIECE_BYTES;
    *out_piece = ph_bytes_of(all.ptr != NULL ? all.ptr + offset : space, len);
    return all.ptr != NULL ? PH_OK : ph_spool_read(spool, offset, space, len, err);
}

static int scan(struct ph_delivery *delivery, uint8_t space[PIECE_BYTES], struct ph_line_scan *out_scan)
{
    *out_scan = (struct ph_line_scan){0};
    for (uint64_t offset = 0; offset < delivery->spool.size; offset += PIECE_BYTES) {
        struct ph_bytes piece;
        PH_TRY(read_piece(&delivery->spool, offset, space, &piece, &delivery->error));
        ph_line_scan_feed(out_scan, piece);
    }
    return PH_OK;
}

static bool has_field(struct ph_bytes fields, const char *name)
{
    struct ph_bytes value;
    return ph_header_find(fields, ph_bytes_str(name), &value);
}

static bool has_signature(struct ph_bytes header, struct ph_arena *arena)
{
    struct ph_bytes value;
    struct ph_bytes type;
    struct ph_bytes subtype;
    struct ph_mime_params params;
    return has_field(header, "DKIM-Signature") || has_field(header, "ARC-Message-Signature") ||
           (ph_header_find(header, PH_BYTES("Content-Type"), &value) &&
            ph_content_type_parse(value, arena, &type, &subtype, &params) &&
            ph_bytes_ieq(subtype, PH_BYTES("signed")));
}

static int read_header(struct ph_delivery *delivery, struct ph_spool *spool, struct ph_header_end end,
                       struct ph_bytes *out_header)
{
    *out_header = (struct ph_bytes){0};
    if (delivery->is_all_body || end.offset == 0) {
        return PH_OK;
    }
    uint8_t *header = ph_arena_alloc(&delivery->arena, (size_t)end.offset);
    *out_header = ph_bytes_of(header, (size_t)end.offset);
    return ph_spool_read(spool, 0, header, (size_t)end.offset, &delivery->error);
}

/* Reads the next normalized LINES, and reports whether quoted-printable content follows them. */
static bool precedes_quoted_printable(struct ph_structure_parser *parser, struct ph_header_end *end,
                                      struct ph_bytes lines)
{
    const uint64_t before = end->offset;
    ph_header_end_feed(end, lines);
    const size_t header_len = (size_t)(end->offset - before);
    ph_structure_parser_header(parser, ph_bytes_first(lines, header_len));
    if (!end->is_found) {
        return false;
    }
    ph_structure_parser_body(parser, ph_bytes_from(lines, header_len));
    const struct ph_part *part = parser->frames[parser->depth].part;
    struct ph_transfer transfer;
    return parser->state == PH_STRUCTURE_CONTENT && part->kind == PH_PART_LEAF &&
           ph_transfer_init(&transfer, part->encoding) && transfer.kind == PH_TRANSFER_QUOTED_PRINTABLE;
}

static int normalize(struct ph_delivery *delivery, bool folds, uint8_t space[PIECE_BYTES],
                     struct ph_header_end *out_end)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_spool *normalized = ph_alloc(sizeof *normalized);
    PH_LOCAL_BUF(text, ph_line_normalize_room(PIECE_BYTES));
    struct ph_line_normalizer normalizer = {.folds = folds};
    PH_LOCAL(ph_structure_parser_fini) struct ph_structure_parser parser = {0};
    struct ph_buf no_fields = PH_BUF(0);
    ph_structure_parser_begin(&parser, STRUCTURE_TEXT_MAX, true, &no_fields);
    *out_end = (struct ph_header_end){0};
    ph_spool_init(normalized, options->spool_directory, options->memory_max_bytes,
                  2 * delivery->spool.size + 2);
    delivery->outgoing.normalized = normalized;
    for (uint64_t offset = 0; offset < delivery->spool.size; offset += PIECE_BYTES) {
        struct ph_bytes piece;
        PH_TRY(read_piece(&delivery->spool, offset, space, &piece, &delivery->error));
        ph_buf_clear(&text);
        const bool is_last = offset + piece.len == delivery->spool.size;
        while (piece.len > 0) {
            const struct ph_bytes line = ph_bytes_first(piece, ph_bytes_find(piece, '\n') + 1);
            const size_t done = text.len;
            piece = ph_bytes_from(piece, line.len);
            ph_line_normalize(&normalizer, line, is_last && piece.len == 0, &text);
            normalizer.is_quoted_printable =
                precedes_quoted_printable(&parser, out_end, ph_bytes_from(ph_buf_view(&text), done)) && folds;
        }
        PH_TRY(ph_spool_write(normalized, ph_buf_view(&text), &delivery->error));
    }
    return PH_OK;
}

/* Chooses the spool that has CRLF line endings, and reads the header from it. */
static int open_content(struct ph_delivery *delivery, struct ph_spool **out_spool,
                        struct ph_bytes *out_header)
{
    uint8_t space[PIECE_BYTES];
    struct ph_line_scan lines;
    struct ph_header_end end = delivery->header_end;
    *out_spool = &delivery->spool;
    *out_header = (struct ph_bytes){0};
    int result = scan(delivery, space, &lines);
    delivery->outgoing.is_8bit = lines.is_8bit;
    result = result == PH_OK ? read_header(delivery, *out_spool, end, out_header) : result;
    if (result != PH_OK || (ph_line_scan_is_normal(&lines) && !lines.has_long_line)) {
        return result;
    }
    /* Many servers refuse a long line, or fold it and so break our signature. Folding would break that of forwarded mail. */
    const bool folds =
        ph_delivery_has(delivery, PH_ORIGIN_RELAYS) || !has_signature(*out_header, &delivery->arena);
    if (ph_line_scan_is_normal(&lines) && !folds) {
        return PH_OK;
    }
    result = normalize(delivery, folds, space, &end);
    *out_spool = delivery->outgoing.normalized;
    return result == PH_OK ? read_header(delivery, *out_spool, end, out_header) : result;
}

/* Splits HEADER into its fields, without an mbox "From " line, and returns the offset of the body. */
static size_t find_fields(struct ph_bytes header, struct ph_bytes *out_fields)
{
    struct ph_header_field field;
    struct ph_bytes rest = header;
    size_t start = 0;
    size_t end = 0;
    while (ph_header_next(&rest, &field)) {
        if (field.name.len == 0 && (end > 0 || !ph_bytes_starts(field.whole, PH_BYTES("From ")))) {
            break;
        }
        end = header.len - rest.len;
        start = field.name.len == 0 ? end : start;
    }
    *out_fields = ph_bytes_from(ph_bytes_first(header, end), start);
    return end + (ph_bytes_starts(ph_bytes_from(header, end), PH_BYTES("\r\n")) ? 2 : 0);
}

static void put_trace(struct ph_buf *out, const struct ph_delivery *delivery, uint64_t now_us)
{
    struct ph_trace trace = delivery->outgoing.trace;
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (delivery->recipients[i].loop_token[0] != '\0') {
            ph_buf_printf(out, "X-Loop: %s\r\n", delivery->recipients[i].loop_token);
        }
    }
    if (ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)) {
        trace.helo = (struct ph_bytes){0}; /* omits the name and address of the user's device */
    }
    /* A non-ASCII address here would make the message need SMTPUTF8 even after a forward to an ASCII address. */
    trace.is_utf8 = false;
    const struct ph_bytes only =
        delivery->recipient_count == 1 ? delivery->recipients[0].address : (struct ph_bytes){0};
    ph_buf_bytes(out, delivery->trace_fields);
    ph_trace_put_received(out, &trace, delivery->shared->options.hostname, delivery->id_text, only, now_us);
}

static void put_header(struct ph_buf *out, const struct ph_delivery *delivery, struct ph_bytes fields)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const uint64_t now_us = ph_real_us(options->clock);
    put_trace(out, delivery, now_us);
    /* A relay changes nothing (RFC 5321 section 6.4): a signature may cover a field that is missing. */
    const bool is_ours = ph_delivery_has(delivery, PH_ORIGIN_RELAYS);
    if (is_ours && !has_field(fields, "Message-ID")) {
        ph_buf_printf(out, "Message-ID: <%s@%s>\r\n", delivery->id_text, options->hostname);
    }
    if (is_ours && !has_field(fields, "Date")) {
        ph_buf_str(out, "Date: ");
        ph_date_put(out, now_us);
        ph_buf_str(out, "\r\n");
    }
    if (is_ours && delivery->sender.len > 0 && !has_field(fields, "From")) {
        ph_buf_str(out, "From: <");
        ph_idna_put_address(out, delivery->sender);
        if (ph_bytes_find(delivery->sender, '@') == delivery->sender.len) {
            ph_buf_printf(out, "@%s", delivery->shared->options.hostname);
        }
        ph_buf_str(out, ">\r\n");
    }
    struct ph_header_field field;
    while (ph_header_next(&fields, &field)) {
        if (!ph_header_is(&field, PH_BYTES("Return-Path")) && !(is_ours && ph_header_is_bcc(&field))) {
            ph_buf_bytes(out, field.whole);
        }
    }
    ph_buf_str(out, "\r\n");
}

static int build(struct ph_delivery *delivery)
{
    struct ph_outgoing *outgoing = &delivery->outgoing;
    struct ph_spool *spool;
    struct ph_bytes header;
    struct ph_bytes fields;
    PH_TRY(open_content(delivery, &spool, &header));
    const size_t body = find_fields(header, &fields);
    ph_remotes_mark_loops(delivery, fields);
    PH_LOCAL_BUF(text, fields.len + delivery->trace_fields.len + PH_TRACE_BYTES_MAX +
                           (size_t)delivery->recipient_count * LOOP_FIELD_BYTES);
    put_header(&text, delivery, fields);
    const struct ph_bytes prefix = ph_arena_bytes(&delivery->arena, ph_buf_view(&text));
    outgoing->sign.content = (struct ph_blob_content){prefix, spool, body, spool->size - body};
    outgoing->has_utf8_header = !ph_utf8_is_ascii(prefix);
    outgoing->is_8bit = outgoing->is_8bit || outgoing->has_utf8_header;
    if (text.has_overflowed) {
        return ph_fail(&delivery->error, PH_EBUG, "the trace header fields are too large");
    }
    return PH_OK;
}

static void on_signed(struct ph_sign_request *request, int result, struct ph_bytes fields)
{
    struct ph_delivery *delivery = (void *)((char *)request - offsetof(struct ph_delivery, outgoing.sign));
    const struct ph_bytes header = request->content.prefix;
    if (result != PH_OK) {
        result =
            ph_fail(&delivery->error, PH_EUNAVAILABLE, "cannot sign the message: %s", request->error.text);
    } else if (fields.len > 0) {
        uint8_t *both = ph_arena_alloc(&delivery->arena, fields.len + header.len);
        memcpy(both, fields.ptr, fields.len);
        memcpy(both + fields.len, header.ptr, header.len);
        request->content.prefix = ph_bytes_of(both, fields.len + header.len);
    }
    delivery->outgoing.resume(delivery, &delivery->outgoing.trace, result);
}

int ph_queued_copy_build(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    if (delivery->outgoing.remotes.count == delivery->outgoing.left_in_queue) {
        return PH_OK;
    }
    delivery->outgoing.trace = ph_trace_copy(trace, &delivery->arena);
    return build(delivery);
}

/* A resumed message was signed when it was first queued. */
bool ph_queued_copy_sign(struct ph_delivery *delivery,
                         void (*resume)(struct ph_delivery *delivery, const struct ph_trace *trace,
                                        int result))
{
    struct ph_outgoing *outgoing = &delivery->outgoing;
    struct ph_signer *signer = delivery->shared->options.sending.signer;
    if (outgoing->remotes.count > 0 && signer != NULL && ph_delivery_has(delivery, PH_ORIGIN_SIGNED) &&
        !delivery->is_resumed && ph_deliveries_can_send(delivery->shared)) {
        outgoing->sign.domain = ph_from_domain(outgoing->sign.content.prefix, &delivery->arena);
    }
    if (outgoing->sign.domain == NULL) {
        return false;
    }
    outgoing->resume = resume;
    outgoing->sign.done = on_signed;
    ph_signer_sign(signer, &outgoing->sign);
    return true;
}

static void note_signed(struct ph_delivery *delivery, const struct ph_trace *trace, int result)
{
    (void)trace;
    delivery->failure = result;
}

int ph_queued_copy_sign_now(struct ph_delivery *delivery)
{
    delivery->outgoing.sign.is_inline = true;
    return ph_queued_copy_sign(delivery, note_signed) ? delivery->failure : PH_OK;
}
