/* SPDX-License-Identifier: Apache-2.0 */
/* The relaxed body equals that of a simple reference, however it is split. A canonical field does not change again. */
#include <stdlib.h>

#include "mailauth/canonical.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void append(void *ctx, struct ph_bytes bytes)
{
    ph_buf_bytes(ctx, bytes);
}

/* RFC 6376 section 3.4.4, line by line. */
static void reference_body(struct ph_bytes rest, struct ph_buf *out)
{
    size_t kept = 0;
    while (rest.len > 0) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find_crlf(rest));
        const size_t start = out->len;
        bool follows_space = false;
        for (size_t i = 0; i < line.len; i++) {
            const bool is_space = line.ptr[i] == ' ' || line.ptr[i] == '\t';
            if (!is_space) {
                ph_buf_str(out, follows_space ? " " : "");
                ph_buf_byte(out, line.ptr[i]);
            }
            follows_space = is_space;
        }
        ph_buf_str(out, "\r\n");
        kept = out->len > start + 2 ? out->len : kept;
        rest = ph_bytes_from(rest, line.len + 2);
    }
    out->len = kept;
}

static void check_body(struct ph_bytes text, size_t piece_len, const struct ph_buf *expected)
{
    struct ph_buf out = PH_BUF(text.len + 2);
    struct ph_dkim_body body = {.write = append, .ctx = &out};
    for (size_t at = 0; at < text.len; at += piece_len) {
        ph_dkim_body_feed(&body, ph_bytes_first(ph_bytes_from(text, at), piece_len));
    }
    ph_dkim_body_end(&body);
    check(!out.has_overflowed && ph_bytes_eq(ph_buf_view(&out), ph_buf_view(expected)));
    ph_buf_fini(&out);
}

static void check_field(const struct ph_header_field *field)
{
    struct ph_buf once = PH_BUF(field->whole.len + 2);
    struct ph_buf twice = PH_BUF(field->whole.len + 2);
    ph_dkim_relaxed_field(field, &once);
    struct ph_bytes rest = ph_buf_view(&once);
    struct ph_header_field again;
    check(!once.has_overflowed && ph_header_next(&rest, &again) && rest.len == 0);
    ph_dkim_relaxed_field(&again, &twice);
    check(ph_bytes_eq(ph_buf_view(&once), ph_buf_view(&twice)));
    ph_buf_fini(&twice);
    ph_buf_fini(&once);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes text = {data, size};
    struct ph_buf expected = PH_BUF(size + 2);
    reference_body(text, &expected);
    check_body(text, size + 1, &expected);
    check_body(text, 1, &expected);
    check_body(text, 2 + size % 61, &expected);
    ph_buf_fini(&expected);
    struct ph_header_field field;
    for (struct ph_bytes rest = text; ph_header_next(&rest, &field);) {
        if (field.name.len > 0) {
            check_field(&field);
        }
    }
    return 0;
}
