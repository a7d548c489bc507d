/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lines of a local program (LF) made lines of mail (CRLF). A CRLF that is there already stays one, and so does a CR
 * alone; it does not matter how the text is cut into pieces. A last line without an end stays without.
 */
#ifndef PH_DELIVERY_NEWLINE_H
#define PH_DELIVERY_NEWLINE_H

#include "base/buf.h"

/* Zeroed is ready. */
struct ph_newline {
    bool is_behind_cr;
};

/* Appends TEXT to OUT, whose maximum leaves room for twice as many octets. */
void ph_newline_convert(struct ph_newline *newline, struct ph_bytes text, struct ph_buf *out);

/* Examines text that comes in pieces. Zeroed is ready. */
struct ph_line_scan {
    bool has_bare_newline; /* a CR or LF outside a CRLF; a CR at the very end is not seen */
    bool is_8bit;
    bool is_begun;
    uint8_t last;
};

void ph_line_scan_feed(struct ph_line_scan *scan, struct ph_bytes text);

/* Reports whether ph_line_normalize would leave the text unchanged. */
static inline bool ph_line_scan_is_normal(const struct ph_line_scan *scan)
{
    return !scan->has_bare_newline && (!scan->is_begun || scan->last == '\n');
}

/* Zeroed is ready. */
struct ph_line_normalizer {
    bool has_pending_cr;
    bool is_in_line;
};

/* Appends TEXT as SMTP must send it: a bare LF becomes CRLF, a bare CR becomes a space, and the last line ends with CRLF. OUT needs
 * room for twice the length plus 4. */
void ph_line_normalize(struct ph_line_normalizer *normalizer, struct ph_bytes text, bool is_last,
                       struct ph_buf *out);

#endif
