/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of a message, as a search looks for words in it: of each text part, whatever its transfer encoding and charset,
 * of HTML what is read of it; of the headers of messages inside it; and the names of attachments. What is neither, pictures
 * say, is not read. Folded (mime/fold.h), so that octets can be compared.
 *
 * It comes in pieces, the same each time, whoever reads: SEARCH, and the index that answers for it. The header of the
 * message itself is apart: ph_message_text_field.
 * Threads: one at a time. Blocking: reads content. Memory: some pieces of 16 KiB, kept from one message to the next.
 */
#ifndef PH_MAILBOX_MESSAGE_TEXT_H
#define PH_MAILBOX_MESSAGE_TEXT_H

#include "mailbox/mailbox.h"
#include "mime/charset.h"
#include "mime/fold.h"
#include "mime/html_text.h"
#include "mime/structure.h"
#include "mime/transfer.h"

enum {
    PH_MESSAGE_TEXT_HEADER_MAX = 4 * 1024 * 1024, /* as much of a header is looked at */
    PH_MESSAGE_TEXT_FIELD_MAX = 1024 * 1024,      /* folded; what a field has beyond that is lost */
};

struct ph_message_text {
    struct ph_mailboxes *mailboxes;
    struct ph_message_reader *reader;
    const struct ph_part *part; /* at hand; NULL: the end */
    bool is_begun;
    enum { PH_TEXT_NONE, PH_TEXT_HEADER, PH_TEXT_CONTENT } state; /* what is open of the part */
    struct ph_bytes fields;                                       /* of the header that is open, in `raw` */
    uint64_t offset;                                              /* in the message */
    uint64_t left;                                                /* of the part */
    bool is_html;
    struct ph_transfer transfer;
    struct ph_charset charset;
    struct ph_html_text html;
    struct ph_folding folding;
    struct ph_buf raw;
    struct ph_buf decoded;
    struct ph_buf text;
    struct ph_buf plain;
    struct ph_buf folded;
};

struct ph_message_piece {
    struct ph_bytes text; /* lives until the next call */
    bool is_last;         /* what comes next does not join it */
    bool is_cut;          /* it had more than is ever looked at */
    uint64_t read;        /* octets of the message that were read for it */
};

/* Both life functions are the caller's to call once; between them any number of messages. */
void ph_message_text_init(struct ph_message_text *text, struct ph_mailboxes *mailboxes);
void ph_message_text_fini(struct ph_message_text *text);

/* READER is open, and ROOT the message's structure; both are borrowed until the next begin. */
void ph_message_text_begin(struct ph_message_text *text, struct ph_message_reader *reader,
                           const struct ph_part *root);
/* 1: *OUT_PIECE stands, and may be empty; 0: that was all; negative: failed. */
int ph_message_text_next(struct ph_message_text *text, struct ph_message_piece *out_piece,
                         struct ph_error *err) PH_MUST_USE;

/* The next field of HEADER, whole, as one text; false at the end. FOLDED is cleared first. Has has_overflowed where the
 * field is too long. */
bool ph_message_text_field(struct ph_bytes *header, struct ph_buf *scratch, struct ph_buf *folded);

#endif
