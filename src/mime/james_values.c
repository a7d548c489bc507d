/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/james_values.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "mime/charset.h"
#include "mime/encoded_word.h"

/* Decoding can make text four times as long. */
enum { VALUE_BYTES_MAX = 4 * PH_JAMES_FIELD_BYTES_MAX };

/* ---- Text ---- */

struct ph_bytes ph_james_text(struct ph_bytes bytes, struct ph_arena *arena)
{
    const struct ph_bytes replacement = PH_BYTES("\xEF\xBF\xBD");
    if (bytes.len == 0 || ph_utf8_is_valid(bytes)) {
        return bytes.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, bytes);
    }
    uint8_t *text = ph_arena_alloc(arena, bytes.len * replacement.len);
    size_t len = 0;
    while (bytes.len > 0) {
        const struct ph_bytes before = bytes;
        uint32_t code;
        const bool is_valid = ph_utf8_next(&bytes, &code);
        const struct ph_bytes character =
            is_valid ? ph_bytes_first(before, before.len - bytes.len) : replacement;
        memcpy(text + len, character.ptr, character.len);
        len += character.len;
    }
    return ph_bytes_of(text, len);
}

/* Releases BUF and returns its text. */
static struct ph_bytes take_text(struct ph_buf *buf, struct ph_arena *arena)
{
    const struct ph_bytes text = ph_james_text(ph_buf_view(buf), arena);
    ph_buf_fini(buf);
    return text;
}

struct ph_bytes ph_james_lower(struct ph_bytes text, struct ph_arena *arena)
{
    char *lower = ph_arena_alloc(arena, text.len + 1);
    for (size_t i = 0; i < text.len; i++) {
        lower[i] = ph_ascii_lower((char)text.ptr[i]);
    }
    return ph_bytes_of(lower, text.len);
}

/* ---- Tokens and values ---- */

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != 0 && strchr(set, byte) != NULL;
}

static bool is_space(uint8_t byte)
{
    return is_one_of(byte, " \t\r\n");
}

/* Returns the length of the comment at the start of TEXT. */
static size_t comment_length(struct ph_bytes text)
{
    size_t at = 1;
    for (size_t depth = 1; depth > 0 && at < text.len; at++) {
        if (text.ptr[at] == '\\') {
            at++;
        } else if (text.ptr[at] == '(') {
            depth++;
        } else if (text.ptr[at] == ')') {
            depth--;
        }
    }
    return at;
}

/* Appends the content of the quoted string at the start of TEXT, and returns the length of the string. */
static size_t put_quoted(struct ph_bytes text, struct ph_buf *out)
{
    size_t at = 1;
    for (; at < text.len && text.ptr[at] != '"'; at++) {
        /* A backslash is kept unless it escapes a quote or a backslash. */
        if (text.ptr[at] == '\\' && (at + 1 == text.len || is_one_of(text.ptr[at + 1], "\"\\"))) {
            at++;
        }
        if (at < text.len && text.ptr[at] != '\r') {
            ph_buf_byte(out, text.ptr[at]);
        }
    }
    return at + 1;
}

static struct ph_bytes take_words(struct ph_bytes *rest, const char *delimiters, bool has_quotes,
                                  struct ph_arena *arena)
{
    struct ph_buf out = PH_BUF(VALUE_BYTES_MAX);
    bool follows_space = false;
    while (rest->len > 0 && !is_one_of(rest->ptr[0], delimiters)) {
        const uint8_t byte = rest->ptr[0];
        size_t len = 1;
        if (is_space(byte)) {
            follows_space = true;
        } else if (byte == '(') {
            len = comment_length(*rest);
        } else {
            if (follows_space && out.len > 0) {
                ph_buf_byte(&out, ' ');
            }
            follows_space = false;
            if (has_quotes && byte == '"') {
                len = put_quoted(*rest, &out);
            } else {
                ph_buf_byte(&out, byte);
            }
        }
        *rest = ph_bytes_from(*rest, len);
    }
    return take_text(&out, arena);
}

struct ph_bytes ph_james_token(struct ph_bytes *rest, const char *delimiters, struct ph_arena *arena)
{
    return take_words(rest, delimiters, false, arena);
}

struct ph_bytes ph_james_location(struct ph_bytes value, struct ph_arena *arena)
{
    const struct ph_bytes words = take_words(&value, "", true, arena);
    struct ph_buf out = PH_BUF(words.len + 1);
    for (size_t i = 0; i < words.len; i++) {
        if (!is_space(words.ptr[i])) {
            ph_buf_byte(&out, words.ptr[i]);
        }
    }
    return take_text(&out, arena);
}

struct ph_james_strings ph_james_languages(struct ph_bytes value, struct ph_arena *arena)
{
    struct ph_james_strings list = {NULL, 0};
    if (value.len > 0) {
        list.items = ph_arena_alloc(arena, PH_JAMES_ITEMS_MAX * sizeof *list.items);
    }
    for (; value.len > 0 && list.count < PH_JAMES_ITEMS_MAX; value = ph_bytes_from(value, 1)) {
        list.items[list.count] = ph_james_token(&value, ",", arena);
        list.count += list.items[list.count].len > 0 ? 1 : 0;
    }
    return list;
}

/* ---- Maps ---- */

static bool sorts_before(struct ph_bytes left, struct ph_bytes right)
{
    const size_t common = left.len < right.len ? left.len : right.len;
    const int order = common == 0 ? 0 : memcmp(left.ptr, right.ptr, common);
    return order < 0 || (order == 0 && left.len < right.len);
}

struct ph_bytes ph_james_map_get(const struct ph_james_strings *map, struct ph_bytes name)
{
    for (size_t at = 0; at < map->count; at += 2) {
        if (ph_bytes_eq(map->items[at], name)) {
            return map->items[at + 1];
        }
    }
    return (struct ph_bytes){NULL, 0};
}

void ph_james_map_put(struct ph_james_strings *map, struct ph_bytes name, struct ph_bytes value)
{
    size_t at = 0;
    while (at < map->count && sorts_before(map->items[at], name)) {
        at += 2;
    }
    if (at == map->count || !ph_bytes_eq(map->items[at], name)) {
        memmove(&map->items[at + 2], &map->items[at], (map->count - at) * sizeof *map->items);
        map->count += 2;
    }
    map->items[at] = name;
    map->items[at + 1] = value;
}

/* ---- Parameters ---- */

/* Decodes as an HTML form does, so "+" is a space. Returns false for an incomplete escape. */
static bool percent_decode(struct ph_bytes text, struct ph_buf *out)
{
    for (size_t at = 0; at < text.len; at++) {
        if (text.ptr[at] != '%') {
            ph_buf_byte(out, text.ptr[at] == '+' ? ' ' : text.ptr[at]);
            continue;
        }
        if (text.len - at < 3 || !isxdigit(text.ptr[at + 1]) || !isxdigit(text.ptr[at + 2])) {
            return false;
        }
        const char digits[] = {(char)text.ptr[at + 1], (char)text.ptr[at + 2], '\0'};
        ph_buf_byte(out, (uint8_t)strtoul(digits, NULL, 16));
        at += 2;
    }
    return true;
}

/* Decodes "charset'language'text" (RFC 2231). Returns false, and appends nothing, if VALUE has another form. */
static bool put_extended(struct ph_bytes value, struct ph_buf *out)
{
    const size_t charset_end = ph_bytes_find(value, '\'');
    if (charset_end == 0 || charset_end >= value.len) {
        return false;
    }
    const struct ph_bytes rest = ph_bytes_from(value, charset_end + 1);
    const size_t language_end = ph_bytes_find(rest, '\'');
    if (language_end == rest.len) {
        return false;
    }
    struct ph_buf bytes = PH_BUF(VALUE_BYTES_MAX);
    struct ph_charset charset;
    const bool is_decoded = ph_charset_open(&charset, ph_bytes_first(value, charset_end)) &&
                            percent_decode(ph_bytes_from(rest, language_end + 1), &bytes);
    if (is_decoded) {
        ph_charset_convert(&charset, ph_buf_view(&bytes), out);
        ph_charset_finish(&charset, out);
    }
    ph_charset_close(&charset);
    ph_buf_fini(&bytes);
    return is_decoded;
}

/* Appends the next section of a parameter to the decoded earlier ones, and decodes the whole again. */
static struct ph_bytes join_section(struct ph_bytes earlier, struct ph_bytes section, struct ph_arena *arena)
{
    struct ph_buf joined = PH_BUF(VALUE_BYTES_MAX);
    struct ph_buf out = PH_BUF(VALUE_BYTES_MAX);
    ph_buf_bytes(&joined, earlier);
    ph_buf_bytes(&joined, section);
    if (!put_extended(ph_buf_view(&joined), &out)) {
        ph_encoded_words_decode(ph_buf_view(&joined), &out);
    }
    ph_buf_fini(&joined);
    return take_text(&out, arena);
}

struct ph_james_strings ph_james_parameters(struct ph_bytes rest, bool is_disposition, struct ph_arena *arena)
{
    const size_t most = rest.len / 2 < PH_JAMES_ITEMS_MAX ? rest.len / 2 : PH_JAMES_ITEMS_MAX;
    struct ph_james_strings map = {ph_arena_alloc(arena, 2 * (most + 1) * sizeof *map.items), 0};
    for (size_t count = 0; rest.len > 0 && count < most; count++) {
        rest = ph_bytes_from(rest, 1);
        struct ph_bytes name = ph_james_lower(ph_james_token(&rest, "=;", arena), arena);
        if (!ph_bytes_starts(rest, PH_BYTES("="))) {
            continue;
        }
        rest = ph_bytes_from(rest, 1);
        struct ph_bytes value = take_words(&rest, ";", true, arena);
        if (is_disposition) {
            name = ph_bytes_first(name, ph_bytes_find(name, '*'));
            value = join_section(ph_james_map_get(&map, name), value, arena);
        }
        ph_james_map_put(&map, name, value);
    }
    return map;
}
