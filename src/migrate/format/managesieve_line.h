/* SPDX-License-Identifier: Apache-2.0 */
/* A pure parser for the start of a ManageSieve response line (RFC 5804 section 4). */
#ifndef PH_MIGRATE_FORMAT_MANAGESIEVE_LINE_H
#define PH_MIGRATE_FORMAT_MANAGESIEVE_LINE_H

#include "base/buf.h"

enum ph_managesieve_line_kind {
    PH_MANAGESIEVE_LINE_INVALID,
    PH_MANAGESIEVE_LINE_OK,
    PH_MANAGESIEVE_LINE_REFUSED, /* NO or BYE */
    PH_MANAGESIEVE_LINE_STRING,  /* starts with a quoted string */
    PH_MANAGESIEVE_LINE_LITERAL, /* starts with a literal, whose bytes follow the line */
};

struct ph_managesieve_line {
    enum ph_managesieve_line_kind kind;
    struct ph_bytes rest; /* what follows the first item; a view of the line */
    bool has_literal;     /* the line ends with {N} */
    uint64_t literal_bytes;
};

/* Parses LINE, given without CRLF. A quoted string at its start is appended to STRING, unescaped. */
struct ph_managesieve_line ph_managesieve_line_parse(struct ph_bytes line, struct ph_buf *string);

#endif
