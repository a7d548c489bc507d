/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/tags.h"

#include "mime/transfer.h"

static struct ph_bytes trim(struct ph_bytes text)
{
    while (text.len > 0 && ph_dkim_is_white(text.ptr[0])) {
        text = ph_bytes_from(text, 1);
    }
    while (text.len > 0 && ph_dkim_is_white(text.ptr[text.len - 1])) {
        text.len--;
    }
    return text;
}

static const struct ph_dkim_tag *find(const struct ph_dkim_tags *tags, struct ph_bytes name)
{
    for (unsigned i = 0; i < tags->count; i++) {
        if (ph_bytes_eq(tags->items[i].name, name)) {
            return &tags->items[i];
        }
    }
    return NULL;
}

static bool is_name(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (!ph_dkim_is_alphanumeric(name.ptr[i]) && name.ptr[i] != '_' && name.ptr[i] != '-') {
            return false;
        }
    }
    return name.len > 0;
}

bool ph_dkim_tags_parse(struct ph_bytes text, struct ph_dkim_tags *out_tags)
{
    out_tags->count = 0;
    while (text.len > 0) {
        const struct ph_bytes tag = ph_bytes_first(text, ph_bytes_find(text, ';'));
        text = ph_bytes_from(text, tag.len + 1);
        if (trim(tag).len == 0) {
            continue;
        }
        const size_t equals = ph_bytes_find(tag, '=');
        const struct ph_bytes name = trim(ph_bytes_first(tag, equals));
        if (equals == tag.len || !is_name(name) || out_tags->count == PH_DKIM_TAGS_MAX ||
            find(out_tags, name) != NULL) {
            return false;
        }
        const struct ph_bytes raw = ph_bytes_of(tag.ptr + equals + 1, tag.len - equals - 1);
        out_tags->items[out_tags->count++] = (struct ph_dkim_tag){name, trim(raw), raw};
    }
    return true;
}

const struct ph_dkim_tag *ph_dkim_tags_find(const struct ph_dkim_tags *tags, const char *name)
{
    return find(tags, ph_bytes_str(name));
}

struct ph_bytes ph_dkim_tags_value(const struct ph_dkim_tags *tags, const char *name, const char *fallback)
{
    const struct ph_dkim_tag *tag = ph_dkim_tags_find(tags, name);
    return tag == NULL ? ph_bytes_str(fallback) : tag->value;
}

struct ph_bytes ph_dkim_list_next(struct ph_bytes *rest)
{
    const struct ph_bytes item = ph_bytes_first(*rest, ph_bytes_find(*rest, ':'));
    *rest = ph_bytes_from(*rest, item.len + 1);
    return trim(item);
}

bool ph_dkim_list_has(struct ph_bytes list, const char *word)
{
    while (list.len > 0) {
        if (ph_bytes_ieq(ph_dkim_list_next(&list), ph_bytes_str(word))) {
            return true;
        }
    }
    return false;
}

bool ph_dkim_base64_decode(struct ph_bytes text, struct ph_buf *out)
{
    size_t digits = 0;
    size_t padding = 0;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (c == '=') {
            padding++;
        } else if (padding == 0 && (ph_dkim_is_alphanumeric(c) || c == '+' || c == '/')) {
            digits++;
        } else if (!ph_dkim_is_white(c)) {
            return false;
        }
    }
    if (padding > 2 || digits % 4 == 1) {
        return false;
    }
    struct ph_buf decoded = PH_BUF(text.len + PH_TRANSFER_HELD_MAX);
    struct ph_transfer transfer;
    ph_transfer_init(&transfer, PH_BYTES("base64"));
    ph_transfer_feed(&transfer, text, &decoded);
    ph_transfer_finish(&transfer, &decoded);
    ph_buf_bytes(out, ph_buf_view(&decoded));
    ph_buf_fini(&decoded);
    return !out->has_overflowed;
}
