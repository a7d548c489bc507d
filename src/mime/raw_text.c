/* SPDX-License-Identifier: Apache-2.0 */
/* Fields are converted before they are parsed, because a byte of a Shift_JIS or Big5 character can look like "@" or a backslash. */
#include "mime/raw_text.h"

#include "base/utf8.h"
#include "mime/charset.h"
#include "mime/content_value.h"
#include "mime/encoded_word.h"
#include "mime/header.h"

enum {
    ESCAPE = 0x1B,
    PARTS_MAX = 32, /* that are searched for a charset */
    GROWTH_MAX = 4, /* bytes of UTF-8 for each byte */
};

static bool has_escape(struct ph_bytes text)
{
    return ph_bytes_find(text, ESCAPE) < text.len;
}

bool ph_raw_text_is_in(struct ph_bytes text)
{
    return has_escape(text) || (!ph_utf8_is_ascii(text) && !ph_utf8_is_valid(text));
}

/* ---- The charset ---- */

/* Opens the charset in PARAMS, unless it is Unicode, ASCII or unknown. */
static bool open_declared(const struct ph_mime_params *params, struct ph_charset *charset)
{
    struct ph_bytes name;
    if (!ph_mime_param_get(params, PH_BYTES("charset"), &name)) {
        return false;
    }
    (void)ph_charset_open(charset, name);
    if (charset->kind == PH_CHARSET_UTF8 || charset->unit_bytes > 1) {
        ph_charset_close(charset);
        return false;
    }
    return true;
}

static bool open_first(const struct ph_part *part, unsigned *parts_left, struct ph_charset *charset)
{
    if (open_declared(&part->params, charset)) {
        return true;
    }
    const struct ph_part *child = part->kind == PH_PART_MULTIPART ? part->children : NULL;
    for (; child != NULL && *parts_left > 0; child = child->next) {
        --*parts_left;
        if (open_first(child, parts_left, charset)) {
            return true;
        }
    }
    return false;
}

/* Opens the charset of PART, or else that of the message that contains it. */
static bool open_for_part(const struct ph_part *part, struct ph_charset *charset)
{
    unsigned parts_left = PARTS_MAX;
    if (open_declared(&part->params, charset)) {
        return true;
    }
    while (part->parent != NULL && part->parent->kind != PH_PART_MESSAGE) {
        part = part->parent;
    }
    return open_first(part, &parts_left, charset);
}

/* Returns a part with the first valid Content-Type of FIELDS. */
static struct ph_part type_of(struct ph_bytes fields, struct ph_arena *arena)
{
    struct ph_part part = {0};
    struct ph_header_field field;
    while (part.type.ptr == NULL && ph_header_next(&fields, &field)) {
        if (ph_header_is(&field, PH_BYTES("Content-Type"))) {
            (void)ph_content_type_parse(field.value, arena, &part.type, &part.subtype, &part.params);
        }
    }
    return part;
}

bool ph_raw_text_needs_structure(struct ph_bytes fields, struct ph_arena *arena)
{
    return ph_bytes_ieq(type_of(fields, arena).type, PH_BYTES("multipart"));
}

/* ---- Conversion ---- */

/* Appends TEXT, converted if it is raw. Encoded words are copied, because they name their own charset. */
static void put_converted(struct ph_charset *charset, struct ph_bytes text, struct ph_buf *out)
{
    if (charset->family == PH_CHARSET_ISO_2022_JP ? !has_escape(text) : ph_utf8_is_valid(text)) {
        ph_buf_bytes(out, text);
        return;
    }
    while (text.len > 0) {
        size_t word_len = 0;
        const size_t word_at = ph_encoded_word_find(text, &word_len);
        ph_charset_convert(charset, ph_bytes_first(text, word_at), out);
        ph_charset_finish(charset, out);
        ph_buf_bytes(out, ph_bytes_first(ph_bytes_from(text, word_at), word_len));
        text = ph_bytes_from(text, word_at + word_len);
    }
}

/* Moves OUT into the arena, and closes CHARSET. */
static struct ph_bytes finish(struct ph_charset *charset, struct ph_buf *out, struct ph_arena *arena)
{
    const struct ph_bytes text = out->len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, ph_buf_view(out));
    ph_buf_fini(out);
    ph_charset_close(charset);
    return text;
}

struct ph_bytes ph_raw_text_fields(struct ph_bytes fields, const struct ph_part *root, struct ph_arena *arena)
{
    struct ph_charset charset;
    if (!ph_raw_text_is_in(fields)) {
        return fields;
    }
    const struct ph_part declared = root == NULL ? type_of(fields, arena) : *root;
    if (!open_for_part(&declared, &charset)) {
        return fields;
    }
    struct ph_buf out = PH_BUF(GROWTH_MAX * fields.len);
    struct ph_header_field field;
    while (ph_header_next(&fields, &field)) {
        /* The line ending is copied, so that a truncated character cannot consume it. */
        const size_t len =
            field.whole.len - (field.whole.len >= 2 && field.whole.ptr[field.whole.len - 1] == '\n' ? 2 : 0);
        put_converted(&charset, ph_bytes_first(field.whole, len), &out);
        ph_buf_bytes(&out, ph_bytes_from(field.whole, len));
    }
    ph_buf_bytes(&out, fields);
    return finish(&charset, &out, arena);
}

struct ph_bytes ph_raw_text_value(struct ph_bytes value, const struct ph_part *part, struct ph_arena *arena)
{
    struct ph_charset charset;
    if (!ph_raw_text_is_in(value) || !open_for_part(part, &charset)) {
        return value;
    }
    struct ph_buf out = PH_BUF(GROWTH_MAX * value.len);
    put_converted(&charset, value, &out);
    return finish(&charset, &out, arena);
}
