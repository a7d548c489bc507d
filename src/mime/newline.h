/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lines of a local program (LF) made lines of mail (CRLF). A CRLF that is there already stays one, and so does a CR
 * alone; it does not matter how the text is cut into pieces. A last line without an end stays without.
 */
#ifndef PH_MIME_NEWLINE_H
#define PH_MIME_NEWLINE_H

#include "base/buf.h"

/* Zeroed is ready. */
struct ph_newline {
    bool is_behind_cr;
};

/* Appends TEXT to OUT, whose maximum leaves room for twice as many octets. */
void ph_newline_convert(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *out);
/* Returns the converted TEXT: TEXT itself if it has no bare LF, otherwise the new content of SPACE, whose maximum is as above. */
struct ph_bytes ph_newline_view(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *space);

/* Returns TEXT without the UTF-8 byte order marks at its start. */
struct ph_bytes ph_after_byte_order_mark(struct ph_bytes text);

/* Returns the length of what precedes the message in START, the first bytes of a file: a UTF-8 byte order mark and an mbox
 * "From " line. Lines end with LF or CRLF. */
size_t ph_message_prefix_len(struct ph_bytes start);

enum { PH_LINE_BYTES_MAX = 998 }; /* without CRLF; RFC 5321 section 4.5.3.1.6 */

/* Examines text that comes in pieces. Zeroed is ready. */
struct ph_line_scan {
    bool has_bare_newline; /* a CR or LF outside a CRLF; a CR at the very end is not seen */
    bool has_long_line;    /* exact only if all lines end with CRLF */
    bool is_8bit;
    bool is_begun;
    uint8_t last;
    size_t line_len;
};

void ph_line_scan_feed(struct ph_line_scan *scan, struct ph_bytes text);

/* Reports whether ph_line_normalize would leave the text unchanged, apart from folding. */
static inline bool ph_line_scan_is_normal(const struct ph_line_scan *scan)
{
    return !scan->has_bare_newline && (!scan->is_begun || scan->last == '\n');
}

/* Zeroed is ready. */
struct ph_line_normalizer {
    bool folds;
    bool is_quoted_printable; /* the current line is folded with soft line breaks */
    bool has_pending_cr;
    size_t line_len;
    uint8_t line[PH_LINE_BYTES_MAX]; /* not appended yet */
};

/* Returns the room that ph_line_normalize needs for LEN bytes. */
static inline size_t ph_line_normalize_room(size_t len)
{
    return 2 * (len + PH_LINE_BYTES_MAX);
}

/* Appends TEXT as SMTP must send it: a bare LF becomes CRLF, a bare CR becomes a space, and the last line ends with CRLF. With
 * `folds`, a line that is too long is broken before its last space or tab. If it has none, a space is inserted,
 * if possible after a comma. */
void ph_line_normalize(struct ph_line_normalizer *normalizer, struct ph_bytes text, bool is_last,
                       struct ph_buf *out);

#endif
