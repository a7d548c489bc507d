/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes content for DATA (RFC 5321 sections 2.3.8 and 4.5.2), in pieces of any size.
 *
 * The output has CR and LF only as a pair, so no server can find the end of the data inside it ("SMTP smuggling"). A bare
 * LF becomes CRLF, and a bare CR becomes a space. Content with proper line endings is only dot-stuffed.
 */
#ifndef PH_OUTBOUND_SMTP_STUFFING_H
#define PH_OUTBOUND_SMTP_STUFFING_H

#include "base/buf.h"

/* Zero it before each message. */
struct ph_stuffing {
    bool is_inside_line;
    bool has_pending_cr; /* the last piece ended with a CR, which is not written yet */
};

/* Appends at most twice the size of PIECE, plus one byte. */
void ph_stuffing_add(struct ph_stuffing *stuffing, struct ph_bytes piece, struct ph_buf *out);
/* Ends an unterminated last line, and appends the final dot. */
void ph_stuffing_end(struct ph_stuffing *stuffing, struct ph_buf *out);

#endif
