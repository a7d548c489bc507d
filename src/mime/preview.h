/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first words of a message, as RFC 8970 has them: one line of UTF-8 from the first visible text that is no attachment. Quoted lines
 * ("> ...") count only if the part has no others, and an attached message only if the message has no text of its own.
 */
#ifndef PH_MIME_PREVIEW_H
#define PH_MIME_PREVIEW_H

#include "mime/part_text.h"

enum {
    PH_PREVIEW_CHARACTERS = 200,             /* RFC 8970 section 3.1 */
    PH_PREVIEW_OCTETS = 800,                 /* at most, so many characters take */
    PH_PREVIEW_READ_BYTES = 4 * 1024 * 1024, /* of a message, at most */
};

/* Appends the preview of the message with the structure ROOT. It reads only as much as it needs. The errors are those of SOURCE. */
int ph_preview_make(const struct ph_part *root, struct ph_body_source source, struct ph_buf *out,
                    struct ph_error *err) PH_MUST_USE;

/* Returns the first part that ph_preview_make may read, or NULL if the message has no text. */
const struct ph_part *ph_preview_first_part(const struct ph_part *root);

#endif
