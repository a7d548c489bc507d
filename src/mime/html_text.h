/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text that a browser shows for HTML. It follows the tokenizer of the WHATWG standard (section 13.2.5) with scripting off, and builds
 * no tree, so its memory is constant. Styles are not applied: text that CSS hides is kept.
 *
 * White space collapses to one space, or to one LF where a block begins or ends, and there is none at either end. The input is UTF-8 in
 * pieces of any size. The output is UTF-8, and at most three times as long.
 */
#ifndef PH_MIME_HTML_TEXT_H
#define PH_MIME_HTML_TEXT_H

#include "mime/html_reference.h"

enum { PH_HTML_NAME_MAX = 15 };

struct ph_html_element;

/* Zeroed is ready. */
struct ph_html_text {
    struct ph_buf *links; /* NULL, or receives the target of each link, followed by LF */

    unsigned state;
    char name[PH_HTML_NAME_MAX + 1]; /* of a tag or an attribute, or the bytes of what may be markup */
    unsigned len;
    const struct ph_html_element *element; /* of the current tag; NULL if it is inline */
    bool is_end_tag;
    bool is_self_closing;
    bool is_link; /* the current attribute */
    uint8_t quote;
    unsigned dashes;
    const struct ph_html_element *raw; /* whose content has no markup */
    unsigned script_escapes;
    unsigned foreign_depth; /* of svg and math */
    bool is_hidden;
    bool has_reference;
    struct ph_html_reference reference;
    bool has_text;
    uint8_t gap; /* to write before the next text; 0: none */
};

void ph_html_text_feed(struct ph_html_text *html, struct ph_bytes in, struct ph_buf *out);
void ph_html_text_finish(struct ph_html_text *html, struct ph_buf *out);

#endif
