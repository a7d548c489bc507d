/* SPDX-License-Identifier: Apache-2.0 */
#include "imap/parse/url.h"

#include "base/utf8.h"
#include "imap/parse/parse.h"

static int hex_value(uint8_t c)
{
    const uint8_t lower = c | 0x20U;
    return c >= '0' && c <= '9' ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/* Decode %XX. Control characters and invalid UTF-8 are refused. */
static bool decode(struct ph_bytes text, struct ph_arena *arena, struct ph_bytes *out_text)
{
    uint8_t *plain = ph_arena_alloc(arena, text.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '%') {
            if (text.len - i < 3 || hex_value(text.ptr[i + 1]) < 0 || hex_value(text.ptr[i + 2]) < 0) {
                return false;
            }
            c = (uint8_t)(hex_value(text.ptr[i + 1]) * 16 + hex_value(text.ptr[i + 2]));
            i += 2;
        }
        if (c < ' ') {
            return false;
        }
        plain[len++] = c;
    }
    *out_text = ph_bytes_of(plain, len);
    return ph_utf8_is_valid(*out_text);
}

/* Take the text up to the next ';', without the '/' before that. */
static struct ph_bytes take_value(struct ph_bytes *rest)
{
    struct ph_bytes value = ph_bytes_first(*rest, ph_bytes_find(*rest, ';'));
    *rest = ph_bytes_from(*rest, value.len);
    if (value.len > 0 && value.ptr[value.len - 1] == '/') {
        value.len--;
    }
    return value;
}

/* Take the parameter NAME if it is next. */
static bool take_parameter(struct ph_bytes *rest, struct ph_bytes name, struct ph_bytes *out_value)
{
    if (!ph_bytes_istarts(*rest, name)) {
        return false;
    }
    *rest = ph_bytes_from(*rest, name.len);
    *out_value = take_value(rest);
    return true;
}

static bool to_positive(struct ph_bytes text, uint32_t *out_number)
{
    uint64_t number = 0;
    bool is_good = ph_bytes_to_u64(text, &number) && number > 0 && number <= UINT32_MAX;
    *out_number = (uint32_t)number;
    return is_good;
}

static bool to_mailbox(struct ph_bytes path, struct ph_arena *arena, struct ph_bytes *out_name)
{
    if (ph_bytes_starts(path, PH_BYTES("/"))) {
        path = ph_bytes_from(path, 1);
        return !ph_bytes_starts(path, PH_BYTES("/")) &&
               decode(path, arena, out_name); /* "//" begins a host */
    }
    const bool has_scheme = ph_bytes_find(path, ':') < ph_bytes_find(path, '/');
    return !has_scheme && decode(path, arena, out_name);
}

/* A section has the grammar of FETCH. */
static bool to_section(struct ph_bytes text, struct ph_arena *arena, struct ph_imap_section *out_section)
{
    struct ph_bytes plain;
    struct ph_imap_reader reader;
    struct ph_imap_fetch fetch = {0};
    if (!decode(text, arena, &plain) || plain.len == 0) {
        return false;
    }
    const char *item = ph_arena_printf(arena, "BODY[%.*s]", (int)plain.len, (const char *)plain.ptr);
    ph_imap_reader_init(&reader, ph_bytes_str(item), arena, true);
    if (!ph_imap_fetch_items(&reader, &fetch) || !ph_imap_at_end(&reader) || fetch.item_count != 1) {
        return false;
    }
    *out_section = fetch.items[0].section;
    return true;
}

/* "offset" or "offset.length" */
static bool to_range(struct ph_bytes text, struct ph_imap_url *url)
{
    const size_t dot = ph_bytes_find(text, '.');
    return ph_bytes_to_u64(ph_bytes_first(text, dot), &url->offset) &&
           (dot == text.len ||
            (ph_bytes_to_u64(ph_bytes_from(text, dot + 1), &url->length) && url->length > 0));
}

bool ph_imap_url_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_imap_url *out_url)
{
    struct ph_bytes value;
    *out_url = (struct ph_imap_url){.length = UINT64_MAX};
    if (text.len > PH_IMAP_URL_MAX || !to_mailbox(take_value(&text), arena, &out_url->mailbox)) {
        return false;
    }
    if (take_parameter(&text, PH_BYTES(";UIDVALIDITY="), &value) &&
        !to_positive(value, &out_url->uid_validity)) {
        return false;
    }
    if (!take_parameter(&text, PH_BYTES(";UID="), &value) || !to_positive(value, &out_url->uid)) {
        return false;
    }
    if (take_parameter(&text, PH_BYTES(";SECTION="), &value) &&
        !to_section(value, arena, &out_url->section)) {
        return false;
    }
    if (take_parameter(&text, PH_BYTES(";PARTIAL="), &value) && !to_range(value, out_url)) {
        return false;
    }
    return text.len == 0;
}
