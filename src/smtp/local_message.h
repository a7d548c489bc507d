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
    bool has_begun;
    bool ends_lines_with_cr; /* the first text has an empty line of that kind, and no LF */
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
    const char *text; /* as it goes between <> */
    bool is_account;  /* the local part is the name of a system account */
    bool is_bare;     /* it got its domain from ph_local_address_complete */
};

struct ph_local_addresses {
    PH_ARRAY(struct ph_local_address) list;
};

/* Adds the addresses of an RFC 5322 address list, including the members of groups. A name without a domain gets "localhost". */
void ph_local_addresses_add(struct ph_local_addresses *addresses, struct ph_bytes value,
                            struct ph_arena *arena);
/* The same, but addresses may also be separated by white space alone. If VALUE hides addresses (mime/recipients.h),
 * it adds an invalid recipient that says so. */
void ph_local_recipients_add(struct ph_local_addresses *addresses, struct ph_bytes value,
                             struct ph_arena *arena);
/* Returns ADDRESS with the domain of NAMES if it is at localhost or at the host name, and otherwise unchanged. */
struct ph_local_address ph_local_address_complete(struct ph_local_address address,
                                                  const struct ph_local_names *names, struct ph_arena *arena);

/* Lists the addresses to try for a completed RECIPIENT until one exists, and returns their number. Mail for a system account that
 * has no user or alias goes to root, or else to the postmaster. */
enum { PH_LOCAL_CANDIDATES_MAX = 3 };
size_t ph_local_candidates(const struct ph_local_address *recipient, const struct ph_local_names *names,
                           struct ph_arena *arena, const char *out_addresses[PH_LOCAL_CANDIDATES_MAX]);

/* ---- The header ---- */

struct ph_local_header {
    struct ph_bytes fields; /* without the empty line */
    struct ph_bytes strays; /* the lines up to the empty line, if one that is no field has ended the header */
    size_t body_at;         /* offset of the body in the message */
};

/* Finds the header at the start of a message with CRLF line endings. It ends at an empty line, or at the first line that is not a
 * field. A leading mbox "From " line is skipped. */
struct ph_local_header ph_local_header_find(struct ph_bytes start);

/* Returns the name of a field among the strays of HEADER that must not become part of the body, or nothing. That is Bcc, and with
 * READS_RECIPIENTS any field of recipients. */
struct ph_bytes ph_local_header_lost_field(const struct ph_local_header *header, bool reads_recipients);

/* Adds the addresses of To, Cc and Bcc. In a resent message, it uses the newest block of Resent- fields instead. */
void ph_local_header_recipients(struct ph_bytes fields, struct ph_arena *arena,
                                struct ph_local_addresses *addresses);

/* Appends the header and its empty line to OUT. Removes Bcc, Resent-Bcc and Return-Path, qualifies addresses, and adds
 * missing commas between recipients. If there is no From field, adds one with FULL_NAME (may be empty) and the address AUTHOR. */
void ph_local_header_write(struct ph_bytes fields, const struct ph_local_names *names, const char *full_name,
                           const char *author, struct ph_arena *arena, struct ph_buf *out);

#endif
