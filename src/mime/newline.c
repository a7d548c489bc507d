/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/newline.h"

#include "base/scan.h"
#include "mime/header.h"

void ph_newline_convert(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *out)
{
    while (text.len > 0) {
        if (text.ptr[0] == '\n' && !newline->is_behind_cr) {
            ph_buf_byte(out, '\r');
        }
        const size_t len = ph_scan_find(text, PH_SCAN_BARE_LF);
        ph_buf_append(out, text.ptr, len);
        newline->is_behind_cr = text.ptr[len - 1] == '\r';
        text = ph_bytes_from(text, len);
    }
}

struct ph_bytes ph_newline_view(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *space)
{
    if (text.len == 0) {
        return text;
    }
    if ((text.ptr[0] != '\n' || newline->is_behind_cr) && ph_scan_find(text, PH_SCAN_BARE_LF) == text.len) {
        newline->is_behind_cr = text.ptr[text.len - 1] == '\r';
        return text;
    }
    ph_buf_clear(space);
    (void)ph_buf_reserve(space, text.len); /* once, not line by line */
    ph_newline_convert(newline, text, space);
    return ph_buf_view(space);
}

struct ph_bytes ph_after_byte_order_mark(struct ph_bytes text)
{
    const struct ph_bytes mark = PH_BYTES("\xEF\xBB\xBF");
    while (ph_bytes_starts(text, mark)) {
        text = ph_bytes_from(text, mark.len);
    }
    return text;
}

static bool starts_with_field(struct ph_bytes text)
{
    struct ph_bytes line = ph_bytes_first(text, ph_bytes_find(text, '\n'));
    struct ph_header_field field;
    return ph_header_next(&line, &field) && field.name.len > 0;
}

size_t ph_message_prefix_len(struct ph_bytes start)
{
    struct ph_bytes message = ph_after_byte_order_mark(start);
    struct ph_bytes rest = message;
    while ((ph_bytes_starts(rest, PH_BYTES("From ")) || ph_bytes_starts(rest, PH_BYTES(">From "))) &&
           !starts_with_field(rest)) {
        rest = ph_after_byte_order_mark(ph_bytes_from(rest, ph_bytes_find(rest, '\n') + 1));
    }
    /* If no field follows, the line is the start of a text without a header. */
    return start.len - (starts_with_field(rest) ? rest.len : message.len);
}

enum { BLOCK_BYTES = 64, HIGH_BIT = 0x80, BARE = 1 };

/* Returns HIGH_BIT and BARE for the byte C that follows BEFORE. */
static inline uint8_t classify(uint8_t before, uint8_t c)
{
    return (uint8_t)((c & HIGH_BIT) | ((before == '\r') != (c == '\n')));
}

/* Jumps to the last LF within reach, so that ordinary text costs one short search for each kilobyte. */
static void scan_line_lengths(struct ph_line_scan *scan, struct ph_bytes text)
{
    while (text.len > 0 && !scan->has_long_line) {
        const struct ph_bytes window = ph_bytes_first(text, PH_LINE_BYTES_MAX + 2 - scan->line_len);
        const uint8_t *lf = memrchr(window.ptr, '\n', window.len);
        scan->line_len =
            lf == NULL ? scan->line_len + window.len : (size_t)(window.ptr + window.len - lf) - 1;
        scan->has_long_line = scan->line_len == PH_LINE_BYTES_MAX + 2;
        text = ph_bytes_from(text, window.len);
    }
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
    scan_line_lengths(scan, text);
    scan->is_begun = true;
    scan->last = text.ptr[text.len - 1];
}

/* Appends the start of the full line, which NEXT follows. The rest begins with white space, so it continues a header field. */
static void fold(struct ph_line_normalizer *normalizer, uint8_t next, struct ph_buf *out)
{
    enum { CONTINUATION_BYTES_MAX = 3, ADDRESS_BYTES_MAX = 320 };
    uint8_t *line = normalizer->line;
    size_t cut = PH_LINE_BYTES_MAX;
    for (uint8_t c = next; cut > 0 && !ph_ascii_is_blank(c);) {
        c = line[--cut];
    }
    const size_t inserted = cut == 0 ? 1 : 0;
    const uint8_t *comma =
        cut == 0 ? memrchr(line + PH_LINE_BYTES_MAX - ADDRESS_BYTES_MAX, ',', ADDRESS_BYTES_MAX) : NULL;
    if (comma != NULL) {
        cut = (size_t)(comma - line) + 1; /* a space inside an address would change it */
    } else if (cut == 0) {
        cut = PH_LINE_BYTES_MAX; /* but not inside a UTF-8 character */
        for (uint8_t c = next; cut > PH_LINE_BYTES_MAX - CONTINUATION_BYTES_MAX && (c & 0xC0) == 0x80;) {
            c = line[--cut];
        }
    }
    ph_buf_append(out, line, cut);
    ph_buf_str(out, "\r\n");
    memmove(line + inserted, line + cut, PH_LINE_BYTES_MAX - cut);
    if (inserted > 0) {
        line[0] = ' ';
    }
    normalizer->line_len = inserted + PH_LINE_BYTES_MAX - cut;
}

/* Appends the start of the full line with a soft line break (RFC 2045 section 6.7), which does not change the decoded text. */
static void break_softly(struct ph_line_normalizer *normalizer, struct ph_buf *out)
{
    uint8_t *line = normalizer->line;
    size_t cut = PH_LINE_BYTES_MAX - 1;
    cut -= line[cut - 1] == '=' ? 1 : line[cut - 2] == '=' ? 2 : 0;
    ph_buf_append(out, line, cut);
    ph_buf_str(out, "=\r\n");
    if (line[cut] == '-') { /* the rest must not become a MIME boundary */
        cut -= 2;
        line[cut] = '=';
        line[cut + 1] = '2';
        line[cut + 2] = 'D';
    }
    normalizer->line_len = PH_LINE_BYTES_MAX - cut;
    memmove(line, line + cut, normalizer->line_len);
}

static void add_byte(struct ph_line_normalizer *normalizer, uint8_t c, struct ph_buf *out)
{
    if (normalizer->line_len == PH_LINE_BYTES_MAX && normalizer->is_quoted_printable) {
        break_softly(normalizer, out);
    } else if (normalizer->line_len == PH_LINE_BYTES_MAX && normalizer->folds) {
        fold(normalizer, c, out);
    } else if (normalizer->line_len == PH_LINE_BYTES_MAX) {
        ph_buf_append(out, normalizer->line, PH_LINE_BYTES_MAX);
        normalizer->line_len = 0;
    }
    normalizer->line[normalizer->line_len++] = c;
}

static void end_line(struct ph_line_normalizer *normalizer, struct ph_buf *out)
{
    ph_buf_append(out, normalizer->line, normalizer->line_len);
    ph_buf_str(out, "\r\n");
    normalizer->line_len = 0;
}

void ph_line_normalize(struct ph_line_normalizer *normalizer, struct ph_bytes text, bool is_last,
                       struct ph_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (normalizer->has_pending_cr && c != '\n') {
            add_byte(normalizer, ' ', out);
        }
        if (c == '\n') {
            end_line(normalizer, out);
        } else if (c != '\r') {
            add_byte(normalizer, c, out);
        }
        normalizer->has_pending_cr = c == '\r';
    }
    if (is_last && (normalizer->line_len > 0 || normalizer->has_pending_cr)) {
        end_line(normalizer, out);
    }
}
