/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Apple Mail's .emlx files: a line with the length of the message, the message, and an XML property list with its flags.
 * In a .partial.emlx file, some MIME parts are placeholders with the field X-Apple-Content-Length. Their content is in
 * other files, or was never downloaded.
 *
 * Pure functions. Budget: linear time, the limits of mime/structure.h, and the maximum of the output buffer.
 */
#ifndef PH_MIGRATE_EMLX_H
#define PH_MIGRATE_EMLX_H

#include "base/buf.h"

struct ph_emlx {
    struct ph_bytes message; /* a view of the file */
    unsigned flags;          /* of enum ph_flag */
    const char *keywords;    /* static; separated by spaces */
    int64_t received_ms;     /* 0: not known */
};

/* PH_EINVALID: not in this format, or truncated. */
int ph_emlx_parse(struct ph_bytes file, struct ph_emlx *out_emlx, struct ph_error *err) PH_MUST_USE;

enum ph_emlx_content { PH_EMLX_MISSING, PH_EMLX_DECODED, PH_EMLX_ENCODED };

/* Puts the content of the part with the IMAP section number SECTION ("2.1") into OUT, which is empty. */
struct ph_emlx_parts {
    enum ph_emlx_content (*read)(void *ctx, const char *section, struct ph_buf *out);
    void *ctx;
};

/* Appends MESSAGE, which has CRLF line ends, to OUT with its placeholders filled. Returns the number of parts that are still
 * missing; a message without a body counts as one. The caller checks OUT->has_overflowed. */
unsigned ph_emlx_complete(struct ph_bytes message, const struct ph_emlx_parts *parts, struct ph_buf *out);

#endif
