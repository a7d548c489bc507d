/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of one MIME part, from its content in pieces of any size. Search, the index, previews, snippets, Sieve and JMAP's body
 * values all get their text here.
 */
#ifndef PH_MIME_PART_TEXT_H
#define PH_MIME_PART_TEXT_H

#include "mime/charset.h"
#include "mime/flowed.h"
#include "mime/html_text.h"
#include "mime/structure.h"
#include "mime/transfer.h"

enum ph_part_form {
    PH_PART_BYTES,   /* without the transfer encoding */
    PH_PART_SOURCE,  /* also in UTF-8, if it is text */
    PH_PART_VISIBLE, /* as text that a reader sees: HTML without markup, and flowed lines joined */
};

struct ph_part_text {
    bool is_known; /* its transfer encoding and its charset */
    bool converts;
    bool looks_for_charset; /* in the first piece */
    enum { PH_PART_AS_IS, PH_PART_HTML, PH_PART_FLOWED } layout;
    struct ph_transfer transfer;
    struct ph_charset charset; /* `has_faults` is for the caller */
    struct ph_html_text html;  /* the caller may set `links` */
    struct ph_flowed flowed;
    struct ph_buf bytes;
    struct ph_buf source;
};

bool ph_part_is_html(const struct ph_part *part);
/* Tests for a type text, or XHTML. */
bool ph_part_is_text(const struct ph_part *part);

void ph_part_text_open(struct ph_part_text *text, const struct ph_part *part, enum ph_part_form form);
/* Appends the text of the next CONTENT: whole characters, at most nine times as many bytes, and a few that were held back. */
void ph_part_text_feed(struct ph_part_text *text, struct ph_bytes content, bool is_last, struct ph_buf *out);
void ph_part_text_close(struct ph_part_text *text);

/* Where the content of parts comes from. */
struct ph_body_source {
    /* Appends 1 to MAX bytes from OFFSET of the message's body, or fails. */
    int (*read)(void *ctx, uint64_t offset, size_t max, struct ph_buf *out, struct ph_error *err);
    void *ctx;
};

/* Returns a source for a body in memory. */
struct ph_body_source ph_body_source_of(struct ph_bytes *body);

#endif
