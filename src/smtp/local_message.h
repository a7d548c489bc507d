/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns what a local program writes to `sendmail` into a message and its envelope addresses. Pure functions that accept any bytes.
 */
#ifndef PH_SMTP_LOCAL_MESSAGE_H
#define PH_SMTP_LOCAL_MESSAGE_H

#include "base/arena.h"
#include "base/array.h"
#include "base/buf.h"

/* ---- Lines ---- */

struct ph_local_lines {
    bool stops_at_dot; /* a line with only a dot ends the message; set before the first call */
    bool has_ended;
    bool is_in_line;
    bool has_dot; /* the line so far is a dot, which has not been written */
    bool has_cr;
};

/* Appends TEXT to OUT with CRLF line endings; at most 2 * TEXT.len + 2 bytes. Carriage returns inside a line become a space. */
void ph_local_lines_feed(struct ph_local_lines *lines, struct ph_bytes text, struct ph_buf *out);
/* Ends an unfinished last line. */
void ph_local_lines_finish(struct ph_local_lines *lines, struct ph_buf *out);

/* ---- Addresses ---- */

struct ph_local_names {
    const char *domain;   /* appended to a name without a domain, and replaces localhost */
    const char *hostname; /* also replaced by the domain; may be empty */
};

struct ph_local_address {
    const char *text; /* as it goes between <>; in the arena */
    bool is_root;     /* it names this machine's root */
};

struct ph_local_addresses {
    PH_ARRAY(struct ph_local_address) list;
};

/* Adds the addresses of an RFC 5322 address list, including the members of groups. */
void ph_local_addresses_add(struct ph_local_addresses *addresses, struct ph_bytes value,
                            const struct ph_local_names *names, struct ph_arena *arena);

/* ---- The header ---- */

struct ph_local_header {
    struct ph_bytes fields; /* without the empty line */
    size_t body_at;         /* offset of the body in the message */
};

/* Finds the header at the start of a message with CRLF line endings. It ends at an empty line, or at the first line that is not a
 * field. A leading mbox "From " line is skipped. */
struct ph_local_header ph_local_header_find(struct ph_bytes start);

/* Adds the addresses of To, Cc and Bcc. In a resent message, it uses the newest block of Resent- fields instead. */
void ph_local_header_recipients(struct ph_bytes fields, const struct ph_local_names *names,
                                struct ph_arena *arena, struct ph_local_addresses *addresses);

/* Appends the header and its empty line to OUT. Removes Bcc, Resent-Bcc and Return-Path, and qualifies addresses. If there is no
 * From field, adds one with FULL_NAME (may be empty) and the address AUTHOR. */
void ph_local_header_write(struct ph_bytes fields, const struct ph_local_names *names, const char *full_name,
                           const char *author, struct ph_arena *arena, struct ph_buf *out);

#endif
