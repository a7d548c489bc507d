/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The arguments of APPEND and REPLACE after the mailbox: RFC 9051 section 6.3.12, RFC 3502 (MULTIAPPEND), RFC 4469 (CATENATE), RFC 6855
 * section 4 (UTF8). Message literals are streamed, so the text between two of them is parsed on its own, into a list of steps.
 *
 * Pure. Budget: that of the reader.
 */
#ifndef PH_IMAP_PARSE_APPEND_H
#define PH_IMAP_PARSE_APPEND_H

#include "imap/parse/reader.h"

enum ph_imap_append_kind {
    PH_IMAP_APPEND_BEGIN,   /* a message begins */
    PH_IMAP_APPEND_URL,     /* it continues with stored content */
    PH_IMAP_APPEND_END,     /* the list of its CATENATE parts ends */
    PH_IMAP_APPEND_LITERAL, /* last step: it continues with a literal */
    PH_IMAP_APPEND_STORE,   /* last step: the command ends */
};

struct ph_imap_append_step {
    enum ph_imap_append_kind kind;
    struct ph_imap_flags flags; /* BEGIN */
    int64_t date_ms;
    bool has_date;
    struct ph_bytes url; /* URL */
    struct ph_imap_append_step *next;
};

/* What the text before the last literal left open. Zeroed is the state after the mailbox name. */
struct ph_imap_append_state {
    bool has_message;
    bool is_in_list; /* of CATENATE */
    bool is_wrapped; /* in UTF8 ( */
};

/* Parse all of READER's text, which has no final line end, and update STATE. The steps are in the reader's arena. */
bool ph_imap_append_steps(struct ph_imap_reader *reader, struct ph_imap_append_state *state,
                          struct ph_imap_append_step **out_steps);

/* Return whether LINE ends with the length of a literal that holds a URL. That literal is part of the text to parse. */
bool ph_imap_append_is_at_url(struct ph_bytes line);

#endif
