/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/message.h"

#include "base/mem.h"
#include "mime/raw_text.h"

enum { PIECE_BYTES = 64 * 1024, HEADER_MAX = 4 * 1024 * 1024 };

static void find_header_end(struct ph_jmap_message *message)
{
    struct ph_header_end end = {0};
    uint8_t piece[4096];
    struct ph_error ignored = {0};
    for (uint64_t at = 0; !end.is_found && at < message->size;) {
        size_t len = message->size - at < sizeof piece ? (size_t)(message->size - at) : sizeof piece;
        if (ph_spool_read(message->content, at, piece, len, &ignored) != PH_OK) {
            break;
        }
        ph_header_end_feed(&end, ph_bytes_of(piece, len));
        at += len;
    }
    message->header_bytes = end.is_found ? end.offset : message->size;
}

void ph_jmap_message_init(struct ph_jmap_message *message, struct ph_jmap_call *call, struct ph_email *email,
                          struct ph_spool *content)
{
    *message = (struct ph_jmap_message){.call = call, .email = email, .content = content};
    ph_arena_init(&message->arena, 0);
    ph_buf_init(&message->header, HEADER_MAX + 2 * PIECE_BYTES);
    if (email == NULL) {
        message->size = content->size;
        find_header_end(message);
        return;
    }
    message->size = email->row.full_content_octets;
    message->header_bytes = email->row.body_start_octet;
    if (!ph_summary_fields(email->row.envelope, &message->listed)) {
        message->listed = (struct ph_bytes){NULL, 0};
    }
}

void ph_jmap_message_fini(struct ph_jmap_message *message)
{
    if (message->state != PH_JMAP_CLOSED) {
        ph_message_close(&message->reader);
    }
    if (message->has_summary) {
        ph_summary_fini(&message->summary);
    }
    ph_buf_fini(&message->header);
    ph_arena_fini(&message->arena);
}

/* ---- Octets ---- */

static int open_content(struct ph_jmap_message *message, bool is_header)
{
    const struct ph_jmap_request *request = message->call->request;
    if (message->state == PH_JMAP_OPEN || (is_header && message->state == PH_JMAP_HEADER_OPEN)) {
        return PH_OK;
    }
    if (message->state != PH_JMAP_CLOSED) {
        ph_message_close(&message->reader);
        message->state = PH_JMAP_CLOSED;
    }
    struct ph_error *err = message->call->err;
    int result = !is_header && message->ahead != NULL
                     ? ph_emails_ahead_open(message->ahead, message->email, &message->reader, err)
                     : ph_email_open(request->jmap->mailboxes, message->email,
                                     is_header ? PH_MESSAGE_HEADER : PH_MESSAGE_WHOLE, &message->reader, err);
    if (result == PH_OK) {
        message->state = is_header ? PH_JMAP_HEADER_OPEN : PH_JMAP_OPEN;
    }
    return result;
}

int ph_jmap_message_reader(struct ph_jmap_message *message, struct ph_message_reader **out_reader)
{
    *out_reader = &message->reader;
    return open_content(message, false);
}

/* Appends up to SIZE octets from OFFSET of the whole message on, at least one. */
static int read_some(struct ph_jmap_message *message, uint64_t offset, uint64_t size, struct ph_buf *out)
{
    struct ph_error *err = message->call->err;
    size_t want = size < PIECE_BYTES ? (size_t)size : PIECE_BYTES;
    if (message->email == NULL) {
        uint8_t *space = ph_buf_reserve(out, want);
        if (space == NULL) {
            return ph_fail(err, PH_ELIMIT, "the content is too large for one response");
        }
        out->len += want;
        return ph_spool_read(message->content, offset, space, want, err);
    }
    /* A read ends where the header does. */
    if (offset < message->header_bytes && message->header_bytes - offset < want) {
        want = (size_t)(message->header_bytes - offset);
    }
    int result = open_content(message, offset + want <= message->header_bytes);
    if (result != PH_OK) {
        return result;
    }
    size_t before = out->len;
    ph_message_seek(&message->reader, offset);
    result = ph_message_read(message->call->request->jmap->mailboxes, &message->reader, want, out, err);
    if (result == PH_OK && out->len == before) {
        result =
            ph_fail(err, out->has_overflowed ? PH_ELIMIT : PH_ECORRUPT, "the message content is truncated");
    }
    out->len = out->len - before > want ? before + want : out->len;
    return result;
}

static int read_all(struct ph_jmap_message *message, uint64_t offset, uint64_t size, struct ph_buf *out)
{
    int result = PH_OK;
    for (uint64_t done = 0; result == PH_OK && done < size;) {
        size_t before = out->len;
        result = read_some(message, offset + done, size - done, out);
        done += out->len - before;
    }
    return result;
}

int ph_jmap_message_read(struct ph_jmap_message *message, uint64_t offset, uint64_t size, struct ph_buf *out)
{
    uint64_t body = message->size - message->header_bytes;
    if (offset > body || size > body - offset) {
        return ph_fail(message->call->err, PH_ECORRUPT, "a MIME part extends past the end of its message");
    }
    return read_all(message, message->header_bytes + offset, size, out);
}

/* ---- What is in it ---- */

int ph_jmap_message_fields(struct ph_jmap_message *message, struct ph_bytes name, struct ph_bytes *out_fields)
{
    if (name.len > 0 && message->listed.ptr != NULL && ph_summary_covers(name)) {
        *out_fields = message->listed;
        return PH_OK;
    }
    if (!message->has_header) {
        uint64_t size = message->header_bytes < HEADER_MAX ? message->header_bytes : HEADER_MAX;
        int result = read_all(message, 0, size, &message->header);
        if (result != PH_OK) {
            return result;
        }
        message->has_header = true;
    }
    *out_fields = ph_buf_view(&message->header);
    return PH_OK;
}

int ph_jmap_message_text_fields(struct ph_jmap_message *message, struct ph_bytes name,
                                struct ph_bytes *out_fields)
{
    int result = ph_jmap_message_fields(message, name, out_fields);
    if (result != PH_OK) {
        return result;
    }
    struct ph_bytes *converted = &message->converted[out_fields->ptr == message->listed.ptr ? 0 : 1];
    if (converted->ptr == NULL) {
        const struct ph_part *root = NULL;
        const bool is_raw = ph_raw_text_is_in(*out_fields);
        if (is_raw && ph_raw_text_needs_structure(*out_fields, &message->arena)) {
            result = ph_jmap_message_tree(message, &root);
        }
        *converted = is_raw ? ph_raw_text_fields(*out_fields, root, &message->arena) : *out_fields;
    }
    *out_fields = *converted;
    return result;
}

static int parse_tree(struct ph_jmap_message *message)
{
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    int result = message->email == NULL ? PH_OK : open_content(message, false);
    ph_summary_init_large(&message->summary);
    message->has_summary = true;
    for (uint64_t offset = 0; result == PH_OK && offset < message->size;) {
        bool is_header = offset < message->header_bytes;
        uint64_t left = (is_header ? message->header_bytes : message->size) - offset;
        ph_buf_clear(&piece);
        result = read_some(message, offset, left, &piece);
        if (is_header) {
            ph_summary_header(&message->summary, ph_buf_view(&piece));
        } else {
            ph_summary_body(&message->summary, ph_buf_view(&piece));
        }
        offset += piece.len;
    }
    ph_buf_fini(&piece);
    if (result == PH_OK) {
        message->tree = ph_summary_finish_tree(&message->summary);
    }
    return result;
}

int ph_jmap_message_tree(struct ph_jmap_message *message, const struct ph_part **out_root)
{
    int result = PH_OK;
    if (message->tree == NULL && message->email != NULL && message->email->row.bodystructure.len > 0) {
        struct ph_part *root;
        struct ph_error ignored = {0};
        if (ph_structure_load(message->email->row.bodystructure, &message->call->arena, &root, &ignored) ==
            PH_OK) {
            message->tree = root;
        }
    }
    if (message->tree == NULL) {
        result = parse_tree(message);
    }
    *out_root = message->tree;
    return result;
}
