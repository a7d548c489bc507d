/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A field is removed if any reasonable reader could take it for ours. So the name is compared after decoding encoded words,
 * without comments, quotes and a final dot, and by its IDNA form. A bare CR or LF counts as the end of a line.
 */
#include "delivery/intake/auth_results.h"

#include "account/address.h"
#include "base/local.h"
#include "delivery/delivery-private.h"
#include "mime/encoded_word.h"

enum { NAME_BYTES_MAX = 1024, DECODED_GROWTH = 8 };

static bool is_space(uint8_t c)
{
    return c <= ' ' || c == 0x7F;
}

static bool is_same_name(struct ph_bytes name, const char *authserv_id)
{
    struct ph_bytes ours = ph_bytes_str(authserv_id);
    while (name.len > 0 && name.ptr[name.len - 1] == '.') {
        name.len--;
    }
    ours.len -= ours.len > 0 && ours.ptr[ours.len - 1] == '.' ? 1 : 0;
    if (name.len == 0 || ph_bytes_ieq(name, ours)) {
        return name.len > 0;
    }
    PH_LOCAL_ARENA(arena);
    return ph_domain_canonical(name, &arena, &name, NULL) == PH_OK &&
           ph_domain_canonical(ours, &arena, &ours, NULL) == PH_OK && ph_bytes_eq(name, ours);
}

/* Compares both the first word of VALUE and all words before the semicolon joined, as in "mx(comment).example.org". */
static bool starts_with_name(struct ph_bytes value, const char *authserv_id)
{
    uint8_t name[NAME_BYTES_MAX];
    size_t len = 0;
    size_t first_word = 0;
    size_t depth = 0;
    for (size_t i = 0; i < value.len && len < sizeof name; i++) {
        const bool is_escaped = value.ptr[i] == '\\' && i + 1 < value.len;
        i += is_escaped ? 1 : 0;
        const uint8_t c = value.ptr[i];
        if (!is_escaped && (c == '(' || (c == ')' && depth > 0))) {
            depth = c == '(' ? depth + 1 : depth - 1;
        } else if (depth > 0) {
            continue;
        } else if (c == ';' && len > 0) {
            break;
        } else if (!is_space(c) && strchr("\";/:,)<>", c) == NULL) {
            name[len++] = c;
            continue;
        }
        first_word = first_word == 0 ? len : first_word;
    }
    return is_same_name(ph_bytes_of(name, len), authserv_id) ||
           (first_word < len && is_same_name(ph_bytes_of(name, first_word), authserv_id));
}

static bool is_forged(struct ph_bytes field, const char *authserv_id)
{
    const struct ph_bytes name = PH_BYTES("Authentication-Results");
    if (!ph_bytes_istarts(field, name)) {
        return false;
    }
    size_t at = name.len;
    while (at < field.len && is_space(field.ptr[at])) {
        at++;
    }
    if (at == field.len || field.ptr[at] != ':') {
        return false;
    }
    const struct ph_bytes value = ph_bytes_from(field, at + 1);
    PH_LOCAL_BUF(decoded, DECODED_GROWTH * field.len);
    ph_encoded_words_decode(value, &decoded);
    return starts_with_name(value, authserv_id) || starts_with_name(ph_buf_view(&decoded), authserv_id);
}

/* Returns the length of the first field of TEXT, with its continuation lines. */
static size_t field_length(struct ph_bytes text)
{
    for (size_t i = 0; i + 1 < text.len; i++) {
        const uint8_t next = text.ptr[i + 1];
        const bool ends_line = text.ptr[i] == '\n' || (text.ptr[i] == '\r' && next != '\n');
        if (ends_line && next != ' ' && next != '\t') {
            return i + 1;
        }
    }
    return text.len;
}

static bool ends_with_crlf(struct ph_bytes text)
{
    return text.len >= 2 && text.ptr[text.len - 2] == '\r' && text.ptr[text.len - 1] == '\n';
}

unsigned ph_auth_results_strip(struct ph_bytes fields, const char *authserv_id, struct ph_buf *out)
{
    unsigned count = 0;
    while (fields.len > 0) {
        const struct ph_bytes field = ph_bytes_first(fields, field_length(fields));
        fields = ph_bytes_from(fields, field.len);
        if (!is_forged(field, authserv_id)) {
            ph_buf_bytes(out, field);
            continue;
        }
        count++;
        /* A bare newline before the removed field must not join the lines around it. */
        if (out->len > 0 && !ends_with_crlf(ph_buf_view(out)) &&
            (ends_with_crlf(field) || out->ptr[out->len - 1] == '\r')) {
            out->len--;
            ph_buf_str(out, "\r\n");
        }
    }
    return count;
}

unsigned ph_delivery_strip_auth_results(struct ph_delivery *delivery)
{
    const char *authserv_id = delivery->shared->options.authserv_id;
    struct ph_bytes fields;
    if (authserv_id == NULL || delivery->failure != PH_OK) {
        return 0;
    }
    if (ph_delivery_header(delivery, &fields, &delivery->error) != PH_OK) {
        delivery->failure = PH_EUNAVAILABLE;
        return 0;
    }
    PH_LOCAL_BUF(kept, fields.len);
    const unsigned count = ph_auth_results_strip(fields, authserv_id, &kept);
    /* A message without a header gets an empty one. Otherwise its first lines would continue our trace fields. */
    if (count > 0 || delivery->is_all_body) {
        const int result = ph_delivery_replace_content(delivery, ph_buf_view(&kept), NULL, NULL);
        (void)result; /* the delivery keeps it */
    }
    return count;
}
