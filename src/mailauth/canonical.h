/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The canonicalizations of DKIM (RFC 6376 section 3.4), for signers and verifiers.
 *
 * The functions are pure and accept any bytes. Only CRLF ends a line; a bare CR or LF is content.
 */
#ifndef PH_MAILAUTH_CANONICAL_H
#define PH_MAILAUTH_CANONICAL_H

#include "base/buf.h"
#include "mime/header.h"

/* Appends the canonical form of FIELD, with its CRLF. That is at most two bytes longer than the field. */
void ph_dkim_relaxed_field(const struct ph_header_field *field, struct ph_buf *out);

typedef void ph_dkim_write(void *ctx, struct ph_bytes bytes);

/* A body that arrives in pieces. Set `write`, `ctx` and `is_simple`, and zero the rest. The output does not depend
 * on where the pieces are split. */
struct ph_dkim_body {
    ph_dkim_write *write;
    void *ctx;
    bool is_simple;         /* otherwise relaxed */
    uint64_t held_newlines; /* written only if more text follows */
    bool holds_space;       /* written only if more text follows on the same line */
    bool holds_cr;          /* the last byte was a CR */
    bool has_text;
};

void ph_dkim_body_feed(struct ph_dkim_body *body, struct ph_bytes piece);
void ph_dkim_body_end(struct ph_dkim_body *body);

#endif
