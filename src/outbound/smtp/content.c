/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A conversion to 7 bits is done before MAIL and into a spool, because SIZE and a new signature precede the content. It breaks
 * every DKIM signature, so those fields are removed.
 */
#include "outbound/smtp/content.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/wait.h"
#include "delivery/intake/from.h"
#include "delivery/origin.h"
#include "mailauth/signer.h"
#include "mime/header.h"
#include "mime/seven_bit.h"
#include "outbound/smtp/client-private.h"

enum { PIECE_BYTES = 64 * 1024, SPOOL_MEMORY_BYTES = 256 * 1024, GROWTH_MAX = 64 * 1024 };

/* ---- The stored content ---- */

static int read_stored(struct ph_smtp_content *content, struct ph_error *err)
{
    ph_buf_clear(&content->piece);
    if (content->reader == NULL) {
        PH_TRY(ph_queue_reader_open(content->clients->queue, content->item, &content->reader, err));
    }
    return ph_queue_read(content->reader, PIECE_BYTES, &content->piece, err);
}

/* Reads the header, whose size was limited when it was accepted. `piece` keeps the bytes that follow it. */
static int read_header(struct ph_smtp_content *content, struct ph_buf *header, struct ph_error *err)
{
    struct ph_header_end end = {0};
    int result = PH_OK;
    while (!end.is_found && (result = read_stored(content, err)) == PH_OK && content->piece.len > 0) {
        ph_header_end_feed(&end, ph_buf_view(&content->piece));
        const size_t len = (size_t)end.offset - header->len;
        ph_buf_append(header, content->piece.ptr, len);
        ph_buf_consume(&content->piece, len);
    }
    return result;
}

static struct ph_spool *new_spool(const struct ph_smtp_content *content)
{
    struct ph_spool *spool = ph_alloc(sizeof *spool);
    ph_spool_init(spool, content->clients->spool_directory, SPOOL_MEMORY_BYTES, UINT64_MAX);
    return spool;
}

static void free_spool(struct ph_spool **spool)
{
    if (*spool != NULL) {
        ph_spool_fini(*spool);
        free(*spool);
        *spool = NULL;
    }
}

static int spool_body(struct ph_smtp_content *content, struct ph_error *err)
{
    content->spool = new_spool(content);
    do {
        PH_TRY(ph_spool_write(content->spool, ph_buf_view(&content->piece), err));
        PH_TRY(read_stored(content, err));
    } while (content->piece.len > 0);
    return PH_OK;
}

/* ---- Signatures ---- */

static bool is_received_by(struct ph_bytes value, const char *hostname)
{
    bool follows_by = false;
    for (size_t start = 0, end = 0; start < value.len; start = ++end) {
        while (end < value.len && value.ptr[end] > ' ') {
            end++;
        }
        const struct ph_bytes word = ph_bytes_of(value.ptr + start, end - start);
        if (follows_by && ph_bytes_eq(word, ph_bytes_str(hostname))) {
            return true;
        }
        follows_by = ph_bytes_eq(word, PH_BYTES("by"));
    }
    return false;
}

/* Returns the length of the fields that this site put above its Received field. A delayed message that was queued again, for a
 * forward, has several of those. */
static size_t own_fields_len(struct ph_bytes header, const char *hostname)
{
    size_t len = 0;
    bool is_first = true;
    struct ph_header_field field;
    for (struct ph_bytes rest = header; ph_header_next(&rest, &field);) {
        if (!ph_header_is(&field, PH_BYTES("Received"))) {
            continue;
        }
        if (!is_first && !is_received_by(field.value, hostname)) {
            break;
        }
        len = (size_t)(field.whole.ptr - header.ptr);
        is_first = false;
    }
    return len;
}

/* Appends HEADER without the signatures in its first LEN bytes. */
static void put_unsigned(struct ph_buf *out, struct ph_bytes header, size_t len)
{
    struct ph_bytes rest = header;
    for (struct ph_header_field field; header.len - rest.len < len && ph_header_next(&rest, &field);) {
        if (!ph_header_is(&field, PH_BYTES("DKIM-Signature"))) {
            ph_buf_bytes(out, field.whole);
        }
    }
    ph_buf_bytes(out, rest);
}

struct signing {
    struct ph_sign_request request;
    struct ph_wait wait;
    struct ph_buf *fields;
};

static void on_signed(struct ph_sign_request *request, int result, struct ph_bytes fields)
{
    struct signing *signing = (struct signing *)(void *)request;
    ph_buf_bytes(signing->fields, fields);
    ph_wait_done(&signing->wait, result);
}

/* Signs the converted message, under the same rule as when it was queued. */
static int sign_again(struct ph_smtp_content *content, struct ph_bytes header, struct ph_error *err)
{
    const unsigned entry = ph_queue_item_message(content->item)->origin.entry;
    if ((ph_entry_info(entry)->rules & PH_ORIGIN_SIGNED) == 0) {
        return PH_OK;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct signing signing = {
        .request = {.content = {.spool = content->spool, .length = content->spool->size},
                    .domain = ph_from_domain(header, &arena),
                    .done = on_signed},
        .fields = &content->start};
    ph_wait_init(&signing.wait);
    ph_signer_sign(content->clients->signer, &signing.request);
    const int result = ph_wait_end(&signing.wait);
    ph_arena_fini(&arena);
    return result == PH_OK ? PH_OK : ph_fail(err, result, "cannot sign it: %s", signing.request.error.text);
}

/* ---- Life cycle ---- */

/* Replaces the body in the spool with the whole converted message, if there is anything to convert. */
static int convert(struct ph_smtp_content *content, struct ph_bytes header, bool *out_is_converted,
                   struct ph_error *err)
{
    struct ph_spool *converted = new_spool(content);
    struct ph_buf bare_header = PH_BUF(header.len);
    put_unsigned(&bare_header, header, header.len);
    const int result =
        ph_seven_bit_convert(ph_buf_view(&bare_header), content->spool, converted, out_is_converted, err);
    free_spool(*out_is_converted ? &content->spool : &converted);
    content->spool = *out_is_converted ? converted : content->spool;
    ph_buf_fini(&bare_header);
    return result;
}

int ph_smtp_content_open(struct ph_smtp_content *content, const struct ph_smtp_clients *clients,
                         const struct ph_queue_item *item, bool needs_7bit, bool is_unsigned,
                         struct ph_error *err)
{
    const struct ph_queue_message *message = ph_queue_item_message(item);
    const bool may_convert = needs_7bit && message->is_8bit;
    *content = (struct ph_smtp_content){.size = message->size,
                                        .clients = clients,
                                        .item = item,
                                        .start = PH_BUF((size_t)message->size + GROWTH_MAX),
                                        .piece = PH_BUF(PIECE_BYTES)};
    if (!may_convert && !is_unsigned) {
        return PH_OK;
    }
    PH_LOCAL_BUF(buffer, (size_t)message->size);
    bool is_converted = false;
    PH_TRY(read_header(content, &buffer, err));
    const struct ph_bytes header = ph_buf_view(&buffer);
    if (may_convert) {
        PH_TRY(spool_body(content, err));
        PH_TRY(convert(content, header, &is_converted, err));
    }
    int result = PH_OK;
    if (is_converted) {
        result = is_unsigned ? PH_OK : sign_again(content, header, err);
        content->size = content->start.len + content->spool->size;
    } else {
        put_unsigned(&content->start, header, is_unsigned ? own_fields_len(header, clients->hostname) : 0);
        content->size -= header.len - content->start.len;
        ph_buf_bytes(&content->start, ph_buf_view(&content->piece));
    }
    return result;
}

int ph_smtp_content_read(struct ph_smtp_content *content, struct ph_bytes *out_piece, struct ph_error *err)
{
    int result = PH_OK;
    ph_buf_clear(&content->piece);
    if (content->start_offset < content->start.len) {
        *out_piece =
            ph_bytes_first(ph_bytes_from(ph_buf_view(&content->start), content->start_offset), PIECE_BYTES);
        content->start_offset += out_piece->len;
        return PH_OK;
    }
    if (content->spool == NULL) {
        result = read_stored(content, err);
    } else if (content->offset < content->spool->size) {
        const uint64_t left = content->spool->size - content->offset;
        const size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        result =
            ph_spool_read(content->spool, content->offset, ph_buf_reserve(&content->piece, len), len, err);
        content->piece.len = len;
        content->offset += len;
    }
    *out_piece = result == PH_OK ? ph_buf_view(&content->piece) : PH_BYTES("");
    return result;
}

void ph_smtp_content_close(struct ph_smtp_content *content)
{
    ph_queue_reader_close(&content->reader);
    free_spool(&content->spool);
    ph_buf_fini(&content->start);
    ph_buf_fini(&content->piece);
}
