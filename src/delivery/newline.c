/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/newline.h"

void ph_newline_convert(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *out)
{
    while (text.len > 0) {
        size_t lf = ph_bytes_find(text, '\n');
        struct ph_bytes line = ph_bytes_first(text, lf);
        if (line.len > 0) {
            ph_buf_bytes(out, line);
            newline->is_behind_cr = line.ptr[line.len - 1] == '\r';
        }
        if (lf < text.len) {
            ph_buf_str(out, newline->is_behind_cr ? "\n" : "\r\n");
            newline->is_behind_cr = false;
            lf++;
        }
        text = ph_bytes_from(text, lf);
    }
}

enum { BLOCK_BYTES = 64, HIGH_BIT = 0x80, BARE = 1 };

/* Returns HIGH_BIT and BARE for the byte C that follows BEFORE. */
static inline uint8_t classify(uint8_t before, uint8_t c)
{
    return (uint8_t)((c & HIGH_BIT) | ((before == '\r') != (c == '\n')));
}

void ph_line_scan_feed(struct ph_line_scan *scan, struct ph_bytes text)
{
    if (text.len == 0) {
        return;
    }
    uint8_t found = classify(scan->last, text.ptr[0]);
    size_t at = 1;
    /* A fixed count lets the compiler vectorize the inner loop. */
    for (; at + BLOCK_BYTES <= text.len; at += BLOCK_BYTES) {
        const uint8_t *block = text.ptr + at - 1;
        for (size_t i = 0; i < BLOCK_BYTES; i++) {
            found |= classify(block[i], block[i + 1]);
        }
    }
    for (; at < text.len; at++) {
        found |= classify(text.ptr[at - 1], text.ptr[at]);
    }
    scan->has_bare_newline = scan->has_bare_newline || (found & BARE) != 0;
    scan->is_8bit = scan->is_8bit || (found & HIGH_BIT) != 0;
    scan->is_begun = true;
    scan->last = text.ptr[text.len - 1];
}

void ph_line_normalize(struct ph_line_normalizer *normalizer, struct ph_bytes text, bool is_last,
                       struct ph_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (normalizer->has_pending_cr && c != '\n') {
            ph_buf_byte(out, ' ');
        }
        if (c == '\n') {
            ph_buf_str(out, "\r\n");
        } else if (c != '\r') {
            ph_buf_byte(out, c);
        }
        normalizer->has_pending_cr = c == '\r';
        normalizer->is_in_line = c != '\n';
    }
    if (is_last && normalizer->is_in_line) {
        ph_buf_str(out, "\r\n");
    }
}
