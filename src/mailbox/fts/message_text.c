/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/fts/message_text.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mime/encoded_word.h"
#include "mime/opening.h"
#include "mime/raw_text.h"
#include "mime/summary.h"

enum {
    PIECE_BYTES = 16 * 1024,
    KEPT_BYTES = 256 * 1024,
    LINKS_BYTES = 256 * 1024,             /* collected before they interrupt their part */
    ATTACHED_BYTES_MAX = 4 * 1024 * 1024, /* read of a message that must be decoded; its text comes first */
    ATTACHED_DEPTH_MAX = 3,
};

/* An attached message whose parts the stored structure does not have. */
struct ph_attached_text {
    struct ph_buf bytes;
    struct ph_summary summary;
    struct ph_message_text text;
};

void ph_message_text_init(struct ph_message_text *text, struct ph_mailboxes *mailboxes)
{
    *text = (struct ph_message_text){.mailboxes = mailboxes};
    ph_buf_init(&text->raw, PH_MESSAGE_TEXT_HEADER_MAX + (size_t)PIECE_BYTES);
    ph_buf_init(&text->decoded, PH_MESSAGE_TEXT_HEADER_MAX);
    ph_buf_init(&text->links, (size_t)2 * LINKS_BYTES);
    ph_buf_init(&text->folded, (size_t)18 * 2 * LINKS_BYTES);
}

static void end_content(struct ph_message_text *text)
{
    if (text->state == PH_TEXT_CONTENT) {
        ph_part_text_close(&text->content);
    }
    if (text->attached != NULL) {
        ph_message_text_fini(&text->attached->text);
        ph_summary_fini(&text->attached->summary);
        ph_buf_fini(&text->attached->bytes);
        free(text->attached);
        text->attached = NULL;
    }
    text->state = PH_TEXT_NONE;
}

void ph_message_text_fini(struct ph_message_text *text)
{
    end_content(text);
    ph_buf_fini(&text->raw);
    ph_buf_fini(&text->decoded);
    ph_buf_fini(&text->links);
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
    ease(&text->links);
    ease(&text->folded);
    text->has_links = false;
    text->reader = reader;
    text->part = root;
    text->is_begun = false;
}

/* ---- Reading ---- */

/* Appends up to MAX octets of the body from OFFSET on, at least one. */
static int read_at(struct ph_message_text *text, uint64_t offset, uint64_t max, struct ph_error *err)
{
    struct ph_message_reader *reader = text->reader;
    size_t before = text->raw.len;
    uint64_t want = max < PIECE_BYTES ? max : PIECE_BYTES;
    if (reader == NULL) {
        return ph_body_source_of(&text->body).read(&text->body, offset, (size_t)want, &text->raw, err);
    }
    reader->header.offset = reader->header.size;
    reader->body.offset = offset;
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
    ph_search_form_field(field.whole, scratch, folded);
    return true;
}

/* ---- Parts ---- */

static bool has_known_parts(const struct ph_part *part)
{
    return part->children != NULL && !(part->kind == PH_PART_MESSAGE && ph_part_is_encoded(part));
}

static const struct ph_part *next_part(const struct ph_part *part)
{
    if (has_known_parts(part)) {
        return part->children;
    }
    while (part != NULL && part->next == NULL) {
        part = part->parent;
    }
    return part == NULL ? NULL : part->next;
}

/* Makes the header in `raw`, of the message ROOT, the next pieces. */
static void begin_header(struct ph_message_text *text, const struct ph_part *root)
{
    if (ph_raw_text_is_in(ph_buf_view(&text->raw))) {
        struct ph_arena arena;
        ph_arena_init(&arena, 0);
        struct ph_bytes fields = ph_raw_text_fields(ph_buf_view(&text->raw), root, &arena);
        if (fields.ptr != text->raw.ptr) {
            ph_buf_clear(&text->raw);
            ph_buf_bytes(&text->raw, ph_bytes_first(fields, PH_MESSAGE_TEXT_HEADER_MAX));
        }
        ph_arena_fini(&arena);
    }
    text->fields = ph_buf_view(&text->raw);
    text->state = PH_TEXT_HEADER;
}

static int read_range(struct ph_message_text *text, uint64_t offset, uint64_t size, uint64_t max,
                      struct ph_error *err)
{
    int result = PH_OK;
    size = size < max ? size : max;
    while (result == PH_OK && text->raw.len < size) {
        result = read_at(text, offset + text->raw.len, size - text->raw.len, err);
    }
    return result;
}

/* Opens the content of PART, which is in `raw`, as a message. */
static void begin_attached(struct ph_message_text *text, const struct ph_part *part)
{
    struct ph_attached_text *attached = ph_zalloc(sizeof *attached);
    struct ph_message_text *inner = &attached->text;
    struct ph_part_text content;
    struct ph_header_end end = {0};
    ph_buf_init(&attached->bytes, SIZE_MAX);
    ph_part_text_open(&content, part, PH_PART_BYTES);
    ph_part_text_feed(&content, ph_buf_view(&text->raw), true, &text->decoded);
    ph_part_text_close(&content);
    ph_message_open_bytes(ph_buf_view(&text->decoded), &attached->bytes);

    const struct ph_bytes bytes = ph_buf_view(&attached->bytes);
    ph_header_end_feed(&end, bytes);
    const size_t header_len = end.is_found ? (size_t)end.offset : bytes.len;
    ph_summary_init_large(&attached->summary);
    ph_summary_feed(&attached->summary, bytes);
    ph_message_text_init(inner, NULL);
    inner->body = ph_bytes_from(bytes, header_len);
    inner->depth = text->depth + 1;
    inner->part = ph_summary_finish_tree(&attached->summary);
    ph_buf_bytes(&inner->raw, ph_bytes_first(ph_bytes_first(bytes, header_len), PH_MESSAGE_TEXT_HEADER_MAX));
    begin_header(inner, inner->part);
    text->attached = attached;
    text->state = PH_TEXT_ATTACHED;
}

static bool is_message(const struct ph_part *part, struct ph_bytes file_name)
{
    const struct ph_bytes suffix = PH_BYTES(".eml");
    return ph_bytes_has_word(PH_BYTES("rfc822 global rfc822-headers global-headers"), part->subtype) ||
           (!ph_part_is_text(part) && file_name.len > suffix.len &&
            ph_bytes_ieq(ph_bytes_from(file_name, file_name.len - suffix.len), suffix));
}

static void begin_content(struct ph_message_text *text, const struct ph_part *part)
{
    ph_part_text_open(&text->content, part, PH_PART_VISIBLE);
    text->content.html.links = &text->links;
    text->former = (struct ph_search_former){0};
    text->offset = ph_part_offset(part);
    text->left = part->octets;
    text->state = PH_TEXT_CONTENT;
}

/* Opens the part at hand; its name is the first piece of it. */
static int open_part(struct ph_message_text *text, struct ph_message_piece *out_piece, struct ph_error *err)
{
    const struct ph_part *part = text->part;
    int result = PH_OK;
    ph_buf_clear(&text->raw);
    if (part->kind == PH_PART_MULTIPART) {
        return PH_OK;
    }
    if (ph_part_filename(part, &text->decoded)) {
        ph_search_form(ph_buf_view(&text->decoded), &text->folded);
        out_piece->is_cut = text->decoded.has_overflowed || text->folded.has_overflowed;
    }
    if (has_known_parts(part)) {
        result = read_range(text, part->children->header_offset, part->children->header_bytes,
                            PH_MESSAGE_TEXT_HEADER_MAX, err);
        begin_header(text, part->children);
    } else if (is_message(part, ph_buf_view(&text->decoded)) && text->depth < ATTACHED_DEPTH_MAX) {
        result = read_range(text, ph_part_offset(part), part->octets, ATTACHED_BYTES_MAX, err);
        ph_buf_clear(&text->decoded);
        begin_attached(text, part);
    } else if (ph_part_is_text(part) || ph_bytes_ieq(part->type, PH_BYTES("message"))) {
        begin_content(text, part);
    }
    out_piece->read = text->raw.len;
    return result;
}

static int next_content(struct ph_message_text *text, struct ph_message_piece *out_piece,
                        struct ph_error *err)
{
    ph_buf_clear(&text->raw);
    const int result = text->left == 0 ? PH_OK : read_at(text, text->offset, text->left, err);
    if (result != PH_OK) {
        return result;
    }
    text->offset += text->raw.len;
    text->left -= text->raw.len;
    ph_part_text_feed(&text->content, ph_buf_view(&text->raw), text->left == 0, &text->decoded);
    out_piece->is_last = text->left == 0 || text->links.len > LINKS_BYTES;
    out_piece->visible = ph_buf_view(&text->decoded);
    out_piece->read = text->raw.len;
    ph_search_form_feed(&text->former, out_piece->visible, out_piece->is_last, &text->folded);
    text->has_links = out_piece->is_last && text->links.len > 0;
    if (text->left == 0) {
        end_content(text);
    }
    return PH_OK;
}

static int next_attached(struct ph_message_text *text, struct ph_message_piece *out_piece,
                         struct ph_error *err)
{
    const int more = ph_message_text_next(&text->attached->text, out_piece, err);
    if (more == 0) {
        end_content(text);
    }
    return more < 0 ? more : 1;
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
    if (text->state == PH_TEXT_ATTACHED) {
        return next_attached(text, out_piece, err);
    }
    if (text->has_links) {
        ph_search_form(ph_buf_view(&text->links), &text->folded);
        ph_buf_clear(&text->links);
        text->has_links = false;
    } else if (text->state == PH_TEXT_CONTENT) {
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
