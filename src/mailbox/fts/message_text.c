/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/fts/message_text.h"

#include "mime/encoded_word.h"
#include "mime/header.h"
#include "mime/raw_text.h"

enum { PIECE_BYTES = 16 * 1024, KEPT_BYTES = 256 * 1024 };

void ph_message_text_init(struct ph_message_text *text, struct ph_mailboxes *mailboxes)
{
    *text = (struct ph_message_text){.mailboxes = mailboxes};
    /* A converter makes three octets of one, and folding up to eighteen. */
    ph_buf_init(&text->raw, PH_MESSAGE_TEXT_HEADER_MAX + (size_t)PIECE_BYTES);
    ph_buf_init(&text->decoded, PH_MESSAGE_TEXT_HEADER_MAX);
    ph_buf_init(&text->text, (size_t)8 * PIECE_BYTES);
    ph_buf_init(&text->plain, (size_t)8 * PIECE_BYTES);
    ph_buf_init(&text->folded, (size_t)18 * 8 * PIECE_BYTES);
}

static void end_content(struct ph_message_text *text)
{
    if (text->state == PH_TEXT_CONTENT) {
        ph_charset_close(&text->charset);
    }
    text->state = PH_TEXT_NONE;
}

void ph_message_text_fini(struct ph_message_text *text)
{
    end_content(text);
    ph_buf_fini(&text->raw);
    ph_buf_fini(&text->decoded);
    ph_buf_fini(&text->text);
    ph_buf_fini(&text->plain);
    ph_buf_fini(&text->folded);
}

/* What a hostile message made large is given back. */
static void ease(struct ph_buf *buf)
{
    if (buf->cap > KEPT_BYTES) {
        ph_buf_fini(buf);
    }
    ph_buf_clear(buf);
}

void ph_message_text_begin(struct ph_message_text *text, struct ph_message_reader *reader,
                           const struct ph_part *root)
{
    end_content(text);
    ease(&text->raw);
    ease(&text->decoded);
    ease(&text->folded);
    text->reader = reader;
    text->part = root;
    text->is_begun = false;
}

/* ---- Reading ---- */

/* Appends up to MAX octets of the message from OFFSET on, at least one. */
static int read_at(struct ph_message_text *text, uint64_t offset, uint64_t max, struct ph_error *err)
{
    struct ph_message_reader *reader = text->reader;
    uint64_t header = reader->header.size;
    size_t before = text->raw.len;
    reader->header.offset = offset < header ? offset : header;
    reader->body.offset = offset < header ? 0 : offset - header;
    uint64_t left = offset < header && header - offset < max ? header - offset : max;
    uint64_t want = left < PIECE_BYTES ? left : PIECE_BYTES;
    int result = ph_message_read(text->mailboxes, reader, (size_t)want, &text->raw, err);
    if (result == PH_OK && text->raw.len == before) {
        return ph_fail(err, PH_ECORRUPT, "the message content is shorter than its MIME structure");
    }
    if (text->raw.len - before > want) {
        text->raw.len = before + (size_t)want;
    }
    return result;
}

/* ---- Fields ---- */

bool ph_message_text_field(struct ph_bytes *header, struct ph_buf *scratch, struct ph_buf *folded)
{
    struct ph_header_field field;
    ph_buf_clear(scratch);
    ph_buf_clear(folded);
    if (!ph_header_next(header, &field)) {
        return false;
    }
    ph_encoded_words_decode(field.whole, scratch);
    ph_fold(ph_buf_view(scratch), folded);
    folded->has_overflowed |= scratch->has_overflowed;
    return true;
}

/* ---- Parts ---- */

static const struct ph_part *next_part(const struct ph_part *part)
{
    if (part->children != NULL) {
        return part->children;
    }
    while (part != NULL && part->next == NULL) {
        part = part->parent;
    }
    return part == NULL ? NULL : part->next;
}

static int open_header(struct ph_message_text *text, const struct ph_part *inner, uint64_t *out_read,
                       struct ph_error *err)
{
    uint64_t body = text->reader->header.size;
    uint64_t size =
        inner->header_bytes < PH_MESSAGE_TEXT_HEADER_MAX ? inner->header_bytes : PH_MESSAGE_TEXT_HEADER_MAX;
    int result = PH_OK;
    while (result == PH_OK && text->raw.len < size) {
        result = read_at(text, body + inner->header_offset + text->raw.len, size - text->raw.len, err);
    }
    *out_read = text->raw.len;
    if (ph_raw_text_is_in(ph_buf_view(&text->raw))) {
        struct ph_arena arena;
        ph_arena_init(&arena, 0);
        struct ph_bytes fields = ph_raw_text_fields(ph_buf_view(&text->raw), inner, &arena);
        if (fields.ptr != text->raw.ptr) {
            ph_buf_clear(&text->raw);
            ph_buf_bytes(&text->raw, ph_bytes_first(fields, PH_MESSAGE_TEXT_HEADER_MAX));
        }
        ph_arena_fini(&arena);
    }
    text->fields = ph_buf_view(&text->raw);
    text->state = PH_TEXT_HEADER;
    return result;
}

static void open_content(struct ph_message_text *text, const struct ph_part *part)
{
    struct ph_bytes charset = PH_BYTES("");
    (void)ph_mime_param_get(&part->params, PH_BYTES("charset"), &charset);
    (void)ph_transfer_init(&text->transfer, part->encoding);
    (void)ph_charset_open(&text->charset, charset);
    text->is_html = ph_bytes_ieq(part->subtype, PH_BYTES("html"));
    text->html = (struct ph_html_text){0};
    text->folding = (struct ph_folding){0};
    text->offset = text->reader->header.size + ph_part_offset(part);
    text->left = part->octets;
    text->state = PH_TEXT_CONTENT;
}

/* Opens the part at hand; its name is the first piece of it. */
static int open_part(struct ph_message_text *text, struct ph_message_piece *out_piece, struct ph_error *err)
{
    const struct ph_part *part = text->part;
    ph_buf_clear(&text->raw);
    if (part->kind == PH_PART_MESSAGE && part->children != NULL) {
        return open_header(text, part->children, &out_piece->read, err);
    }
    if (part->kind != PH_PART_LEAF) {
        return PH_OK;
    }
    if (ph_part_filename(part, &text->decoded)) {
        ph_fold(ph_buf_view(&text->decoded), &text->folded);
        out_piece->is_cut = text->decoded.has_overflowed || text->folded.has_overflowed;
    }
    if (ph_bytes_ieq(part->type, PH_BYTES("text"))) {
        open_content(text, part);
    }
    return PH_OK;
}

static int next_content(struct ph_message_text *text, struct ph_message_piece *out_piece,
                        struct ph_error *err)
{
    bool is_end = text->left == 0;
    ph_buf_clear(&text->raw);
    ph_buf_clear(&text->text);
    ph_buf_clear(&text->plain);
    if (is_end) {
        ph_transfer_finish(&text->transfer, &text->decoded);
    } else {
        int result = read_at(text, text->offset, text->left, err);
        if (result != PH_OK) {
            return result;
        }
        text->offset += text->raw.len;
        text->left -= text->raw.len;
        ph_transfer_feed(&text->transfer, ph_buf_view(&text->raw), &text->decoded);
    }
    ph_charset_convert(&text->charset, ph_buf_view(&text->decoded), &text->text);
    if (is_end) {
        ph_charset_finish(&text->charset, &text->text);
    }
    struct ph_buf *readable = &text->text;
    if (text->is_html) {
        ph_html_text_feed(&text->html, ph_buf_view(&text->text), &text->plain);
        readable = &text->plain;
    }
    if (text->is_html && is_end) {
        ph_html_text_finish(&text->html, &text->plain);
    }
    ph_folding_feed(&text->folding, ph_buf_view(readable), &text->folded);
    if (is_end) {
        ph_folding_end(&text->folding, &text->folded);
        end_content(text);
    }
    out_piece->read = text->raw.len;
    out_piece->is_last = is_end;
    out_piece->is_cut = text->text.has_overflowed || text->folded.has_overflowed;
    return PH_OK;
}

static void next_field(struct ph_message_text *text, struct ph_message_piece *out_piece)
{
    if (!ph_message_text_field(&text->fields, &text->decoded, &text->folded)) {
        text->state = PH_TEXT_NONE;
    }
    out_piece->is_cut = text->folded.has_overflowed;
}

int ph_message_text_next(struct ph_message_text *text, struct ph_message_piece *out_piece,
                         struct ph_error *err)
{
    int result = PH_OK;
    *out_piece = (struct ph_message_piece){.is_last = true};
    ph_buf_clear(&text->decoded);
    ph_buf_clear(&text->folded);
    if (text->state == PH_TEXT_CONTENT) {
        result = next_content(text, out_piece, err);
    } else if (text->state == PH_TEXT_HEADER) {
        next_field(text, out_piece);
    } else {
        text->part = text->is_begun && text->part != NULL ? next_part(text->part) : text->part;
        text->is_begun = true;
        if (text->part == NULL) {
            return 0;
        }
        result = open_part(text, out_piece, err);
    }
    out_piece->text = ph_buf_view(&text->folded);
    return result == PH_OK ? 1 : result;
}
