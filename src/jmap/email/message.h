/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One message that is being told of: of the user's mail, or of a blob that is one. What the row has is taken from there; the header, and then the
 * content, are read when somebody asks for more.
 */
#ifndef PH_JMAP_MESSAGE_H
#define PH_JMAP_MESSAGE_H

#include "base/spool.h"
#include "jmap/jmap-private.h"
#include "mime/summary.h"

struct ph_jmap_message {
    struct ph_jmap_call *call;
    struct ph_email *email;        /* NULL: of a blob */
    struct ph_spool *content;      /* of a blob */
    struct ph_emails_ahead *ahead; /* that EMAIL is one of, if whoever made this says so */
    uint64_t size;
    uint64_t header_bytes;
    struct ph_bytes listed; /* ph_summary_fields; ptr NULL: there are none */
    struct ph_buf header;   /* all of it, once it was read */
    bool has_header;
    struct ph_bytes converted[2]; /* `listed` and `header` in UTF-8, once they were asked for */
    struct ph_arena arena;        /* of `converted` */
    const struct ph_part *tree;   /* NULL until it is asked for */
    struct ph_summary summary;
    bool has_summary;
    struct ph_message_reader reader;
    enum { PH_JMAP_CLOSED, PH_JMAP_HEADER_OPEN, PH_JMAP_OPEN } state;
};

/* EMAIL, or CONTENT, is borrowed until ph_jmap_message_fini. */
void ph_jmap_message_init(struct ph_jmap_message *message, struct ph_jmap_call *call, struct ph_email *email,
                          struct ph_spool *content);
void ph_jmap_message_fini(struct ph_jmap_message *message);

/* Fields among which is every one that has NAME; an empty NAME: all that there are. They live as long as the message. */
int ph_jmap_message_fields(struct ph_jmap_message *message, struct ph_bytes name,
                           struct ph_bytes *out_fields) PH_MUST_USE;
/* Like ph_jmap_message_fields, but converts raw text to UTF-8 (mime/raw_text.h). */
int ph_jmap_message_text_fields(struct ph_jmap_message *message, struct ph_bytes name,
                                struct ph_bytes *out_fields) PH_MUST_USE;
/* Where its parts are (mime/structure.h). */
int ph_jmap_message_tree(struct ph_jmap_message *message, const struct ph_part **out_root) PH_MUST_USE;
/* Opens all of a stored message's content, unless it is open. The reader stays the message's. */
int ph_jmap_message_reader(struct ph_jmap_message *message,
                           struct ph_message_reader **out_reader) PH_MUST_USE;
/* Appends SIZE octets from OFFSET of the body on, as they are stored. */
int ph_jmap_message_read(struct ph_jmap_message *message, uint64_t offset, uint64_t size,
                         struct ph_buf *out) PH_MUST_USE;

#endif
