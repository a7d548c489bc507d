/* SPDX-License-Identifier: Apache-2.0 */
#include "http/uri.h"

#include "base/utf8.h"

static int hex_value(uint8_t digit)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    uint8_t lower = (uint8_t)ph_ascii_lower((char)digit);
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

int ph_uri_decode(struct ph_bytes text, bool is_form, struct ph_arena *arena, struct ph_bytes *out_text,
                  struct ph_error *err)
{
    uint8_t *out = ph_arena_alloc(arena, text.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t octet = text.ptr[i];
        if (octet == '%') {
            int high = i + 2 < text.len ? hex_value(text.ptr[i + 1]) : -1;
            int low = i + 2 < text.len ? hex_value(text.ptr[i + 2]) : -1;
            if (high < 0 || low < 0) {
                return ph_fail(err, PH_EINVALID, "%% must be followed by two hexadecimal digits");
            }
            octet = (uint8_t)(high * 16 + low);
            i += 2;
        } else if (octet == '+' && is_form) {
            octet = ' ';
        }
        if (octet == 0) {
            return ph_fail(err, PH_EINVALID, "a NUL");
        }
        out[len++] = octet;
    }
    out[len] = 0;
    *out_text = ph_bytes_of(out, len);
    return ph_utf8_is_valid(*out_text) ? PH_OK
                                       : ph_fail(err, PH_EINVALID, "the decoded text is not valid UTF-8");
}

void ph_uri_encode(struct ph_bytes text, struct ph_buf *out)
{
    static const char unreserved[] = "-._~";
    for (size_t i = 0; i < text.len; i++) {
        uint8_t octet = text.ptr[i];
        uint8_t lower = (uint8_t)ph_ascii_lower((char)octet);
        if ((lower >= 'a' && lower <= 'z') || (octet >= '0' && octet <= '9') ||
            (octet != 0 && strchr(unreserved, octet) != NULL)) {
            ph_buf_byte(out, octet);
        } else {
            ph_buf_printf(out, "%%%02X", octet);
        }
    }
}
