/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens bytes as a message, wherever they come from: a saved file, an upload or an attachment. The result has CRLF line ends, is not
 * UTF-16, and has no byte order mark or mbox "From " line. Threads: any.
 */
#ifndef PH_MIME_OPENING_H
#define PH_MIME_OPENING_H

#include "base/spool.h"
#include "mime/header.h"
#include "mime/newline.h"

/* Converts line ends from the first bare LF in the header on. A message with a correct header stays unchanged, because it may have
 * binary parts. Zeroed is ready. */
struct ph_line_repair {
    struct ph_header_end header;
    struct ph_newline newline;
    bool is_converting;
};

/* Returns the next TEXT of the message: TEXT itself, or the new content of SPACE, which has room for twice as much. */
struct ph_bytes ph_line_repair(struct ph_line_repair *repair, struct ph_bytes text, struct ph_buf *space);

enum ph_opening_purpose {
    PH_OPEN_TO_READ,  /* converts line ends as ph_line_repair does */
    PH_OPEN_TO_STORE, /* converts all line ends */
};

typedef int ph_message_writer(void *ctx, struct ph_bytes lines, struct ph_error *err);

/* Passes the message in CONTENT, from OFFSET on, to WRITE in pieces. */
int ph_message_open_spool(struct ph_spool *content, uint64_t offset, enum ph_opening_purpose purpose,
                          ph_message_writer *write, void *ctx, struct ph_error *err) PH_MUST_USE;
/* Replaces CONTENT by the message in it, to be read. */
int ph_message_open_in_place(struct ph_spool *content, struct ph_error *err) PH_MUST_USE;
/* Appends the message in BYTES, to be read. */
void ph_message_open_bytes(struct ph_bytes bytes, struct ph_buf *out);

#endif
