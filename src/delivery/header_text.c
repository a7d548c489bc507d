/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/header_text.h"

#include "auth/auth.h"

enum {
    LINE_MAX = 76,
    WORD_BYTES = 42 /* as base64, with what is around it, it is a line */
};

bool ph_header_text_is_plain(struct ph_bytes text)
{
    size_t run = 0;
    if (text.len > 0 && (text.ptr[0] == ' ' || text.ptr[text.len - 1] == ' ')) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        run = i > 0 && (text.ptr[i] == ' ') == (text.ptr[i - 1] == ' ') ? run + 1 : 1;
        if (run > PH_HEADER_PLAIN_MAX) {
            return false;
        }
        if (text.ptr[i] < ' ' || text.ptr[i] > '~' ||
            (text.ptr[i] == '=' && i + 1 < text.len && text.ptr[i + 1] == '?')) {
            return false;
        }
    }
    return true;
}

/* Cut between characters, where the text has any: those of UTF-8 have four octets at most. */
void ph_header_put_encoded(struct ph_buf *out, struct ph_bytes text)
{
    for (bool is_first = true; text.len > 0; is_first = false) {
        size_t len = text.len < WORD_BYTES ? text.len : WORD_BYTES;
        while (len < text.len && len > WORD_BYTES - 3 && (text.ptr[len] & 0xC0) == 0x80) {
            len--;
        }
        ph_buf_str(out, is_first ? "=?UTF-8?B?" : "\r\n =?UTF-8?B?");
        ph_base64_encode(ph_bytes_first(text, len), out);
        ph_buf_str(out, "?=");
        text = ph_bytes_from(text, len);
    }
}

/* Folded at blanks where it is long. */
static void put_folded(struct ph_buf *out, struct ph_bytes text, size_t column)
{
    while (text.len > 0) {
        size_t len = text.len;
        for (size_t i = 1; i < text.len && column + text.len > LINE_MAX; i++) {
            if (text.ptr[i] == ' ' && text.ptr[i - 1] != ' ') {
                len = i;
                if (column + i > LINE_MAX / 2) {
                    break;
                }
            }
        }
        ph_buf_bytes(out, ph_bytes_first(text, len));
        text = ph_bytes_from(text, len);
        if (text.len > 0) {
            ph_buf_str(out, "\r\n"); /* the blank follows */
        }
        column = 0;
    }
}

void ph_header_put_text(struct ph_buf *out, struct ph_bytes text, size_t column)
{
    if (ph_header_text_is_plain(text)) {
        put_folded(out, text, column);
    } else {
        ph_header_put_encoded(out, text);
    }
}
