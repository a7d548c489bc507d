/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/preview.h"

#include <unictype.h>

#include "base/utf8.h"
#include "mime/attached.h"

enum {
    FIRST_PIECE_BYTES = 512,
    PIECE_BYTES = 16 * 1024,
    QUOTED_BYTES_MAX = 64 * 1024,
    ATTACHED_BYTES = 256 * 1024
};

/* ---- Characters ---- */

struct words {
    struct ph_buf text;
    unsigned count; /* of characters */
    bool has_blank;
};

static bool is_blank(uint32_t code)
{
    return code <= ' ' || (code >= 0x7F && code <= 0xA0) || (code > 0xA0 && uc_is_property_white_space(code));
}

static bool is_visible_ascii(uint8_t c)
{
    return c > ' ' && c < 0x7F;
}

/* Returns how many bytes of TEXT, up to MAX, can be copied unchanged: visible ASCII, and single spaces before it. */
static size_t plain_len(struct ph_bytes text, unsigned max)
{
    size_t len = 0;
    text = ph_bytes_first(text, max);
    while (len < text.len &&
           (is_visible_ascii(text.ptr[len]) ||
            (text.ptr[len] == ' ' && len + 1 < text.len && is_visible_ascii(text.ptr[len + 1])))) {
        len++;
    }
    return len;
}

/* Newsletters pad their first words with invisible characters. Only joiners and variation selectors within a word are kept. */
static void put_words(struct words *words, struct ph_bytes text)
{
    while (text.len > 0 && words->count < PH_PREVIEW_CHARACTERS) {
        const struct ph_bytes before = text;
        uint32_t code = 0;
        if (!ph_utf8_next(&text, &code) || is_blank(code)) {
            words->has_blank = true;
            continue;
        }
        const bool is_in_word = words->count > 0 && !words->has_blank;
        if (code > 0xA0 && uc_is_property_default_ignorable_code_point(code) &&
            !(is_in_word && (code == 0x200C || code == 0x200D || code == 0xFE0F))) {
            continue;
        }
        if (words->has_blank && words->count > 0) {
            if (++words->count == PH_PREVIEW_CHARACTERS) {
                return;
            }
            ph_buf_byte(&words->text, ' ');
        }
        words->has_blank = false;
        const size_t plain = plain_len(text, PH_PREVIEW_CHARACTERS - ++words->count);
        ph_buf_bytes(&words->text, ph_bytes_first(before, before.len - text.len + plain));
        text = ph_bytes_from(text, plain);
        words->count += (unsigned)plain;
    }
}

/* ---- One part ---- */

struct making {
    struct ph_attached attached;
    uint64_t read_bytes;
    struct words own;
    struct words quoted;
    struct words *line;   /* where the current line goes; NULL between lines */
    bool has_quote_marks; /* the part is not HTML */
    size_t quoted_bytes;
    struct ph_buf content;
    struct ph_buf text;
    int result;
    struct ph_error *err;
};

static void put_lines(struct making *making, struct ph_bytes text)
{
    while (text.len > 0 && making->own.count < PH_PREVIEW_CHARACTERS) {
        const struct ph_bytes line = ph_bytes_first(text, ph_bytes_find(text, '\n') + 1);
        if (making->line == NULL) {
            making->line = line.ptr[0] == '>' && making->has_quote_marks ? &making->quoted : &making->own;
        }
        put_words(making->line, line);
        making->quoted_bytes += making->line == &making->quoted ? line.len : 0;
        making->line = line.ptr[line.len - 1] == '\n' ? NULL : making->line;
        text = ph_bytes_from(text, line.len);
    }
}

/* Returns whether the search for a preview ends here. */
static bool read_text(const struct ph_part *part, struct making *making)
{
    struct ph_part_text text;
    ph_part_text_open(&text, part, PH_PART_VISIBLE);
    size_t piece = text.looks_for_charset ? 8 * FIRST_PIECE_BYTES : FIRST_PIECE_BYTES;
    making->line = NULL;
    making->has_quote_marks = !ph_part_is_html(part);
    for (uint64_t at = 0; at < part->octets && making->own.count < PH_PREVIEW_CHARACTERS &&
                          making->quoted_bytes < QUOTED_BYTES_MAX &&
                          making->read_bytes < PH_PREVIEW_READ_BYTES && making->result == PH_OK;) {
        ph_buf_clear(&making->content);
        ph_buf_clear(&making->text);
        making->result = ph_attached_read(&making->attached, ph_part_offset(part) + at,
                                          part->octets - at < piece ? (size_t)(part->octets - at) : piece,
                                          &making->content, making->err);
        at += making->content.len;
        making->read_bytes += making->content.len;
        ph_part_text_feed(&text, ph_buf_view(&making->content), at >= part->octets, &making->text);
        put_lines(making, ph_buf_view(&making->text));
        piece = piece < PIECE_BYTES ? 2 * piece : piece;
    }
    ph_part_text_close(&text);
    return making->result != PH_OK || making->own.count + making->quoted.count > 0;
}

/* ---- The order of the parts ---- */

static bool is_plain(const struct ph_part *part)
{
    return ph_part_is(part, PH_BYTES("text"), PH_BYTES("plain"));
}

static bool is_for_reading(const struct ph_part *part)
{
    return part->kind == PH_PART_LEAF && ph_part_is_text(part) &&
           !ph_bytes_ieq(part->disposition, PH_BYTES("attachment")) &&
           ph_bytes_has_word(PH_BYTES("plain html xhtml+xml enriched richtext markdown"), part->subtype);
}

/* Returns the child that comes before the others, or NULL. */
static const struct ph_part *preferred_child(const struct ph_part *part)
{
    const struct ph_part *child = part->children;
    if (!ph_bytes_ieq(part->subtype, PH_BYTES("alternative"))) {
        return ph_part_related_root(part);
    }
    while (child != NULL && !is_plain(child)) {
        child = child->next;
    }
    return child;
}

/* Calls TAKE for the parts that a person would read, until it returns true. */
static bool visit(const struct ph_part *part, bool enters_messages,
                  bool (*take)(const struct ph_part *part, void *ctx), void *ctx)
{
    if (part->kind != PH_PART_MULTIPART && !(part->kind == PH_PART_MESSAGE && enters_messages)) {
        return (is_for_reading(part) || (enters_messages && ph_part_holds_message(part))) && take(part, ctx);
    }
    const struct ph_part *preferred = preferred_child(part);
    bool is_done = preferred != NULL && visit(preferred, enters_messages, take, ctx);
    for (const struct ph_part *child = part->children; !is_done && child != NULL; child = child->next) {
        is_done = child != preferred && visit(child, enters_messages, take, ctx);
    }
    return is_done;
}

static bool read_part(const struct ph_part *part, void *ctx)
{
    struct making *making = ctx;
    if (is_for_reading(part)) {
        return read_text(part, making);
    }
    making->read_bytes += part->octets < ATTACHED_BYTES ? part->octets : ATTACHED_BYTES;
    if (making->read_bytes < PH_PREVIEW_READ_BYTES) {
        making->result = ph_attached_open(&making->attached, &part, making->err);
    }
    return making->result != PH_OK || (part->kind == PH_PART_MESSAGE && visit(part, true, read_part, making));
}

int ph_preview_make(const struct ph_part *root, struct ph_body_source source, struct ph_buf *out,
                    struct ph_error *err)
{
    struct making making = {.own.text = PH_BUF(PH_PREVIEW_OCTETS),
                            .quoted.text = PH_BUF(PH_PREVIEW_OCTETS),
                            .content = PH_BUF(SIZE_MAX),
                            .text = PH_BUF(SIZE_MAX),
                            .err = err};
    ph_attached_init(&making.attached, source, ATTACHED_BYTES);
    (void)(visit(root, false, read_part, &making) || visit(root, true, read_part, &making));
    ph_buf_bytes(out, ph_buf_view(making.own.count > 0 ? &making.own.text : &making.quoted.text));
    ph_attached_clear(&making.attached);
    ph_buf_fini(&making.own.text);
    ph_buf_fini(&making.quoted.text);
    ph_buf_fini(&making.content);
    ph_buf_fini(&making.text);
    return making.result;
}

static bool note_first(const struct ph_part *part, void *ctx)
{
    *(const struct ph_part **)ctx = part;
    return true;
}

const struct ph_part *ph_preview_first_part(const struct ph_part *root)
{
    const struct ph_part *first = NULL;
    (void)visit(root, true, note_first, (void *)&first);
    return first;
}
