/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes one character reference of HTML, a byte at a time (WHATWG HTML, sections 13.2.5.72 to 13.2.5.80). */
#ifndef PH_MIME_HTML_REFERENCE_H
#define PH_MIME_HTML_REFERENCE_H

#include "base/buf.h"

enum { PH_HTML_REFERENCE_MAX = 32 };

/* Zeroed is the state after the ampersand. */
struct ph_html_reference {
    char name[PH_HTML_REFERENCE_MAX + 1];
    unsigned len;
    unsigned base; /* of a number that has a digit; otherwise 0 */
    uint32_t code;
    uint8_t text[PH_HTML_REFERENCE_MAX + 8]; /* what it stands for, once it has ended */
    unsigned text_len;
};

enum ph_html_reference_step {
    PH_HTML_REFERENCE_MORE,
    PH_HTML_REFERENCE_ENDS_WITH,   /* the byte was its last */
    PH_HTML_REFERENCE_ENDS_BEFORE, /* the caller must process the byte */
};

/* At the end of the input, pass 0. */
enum ph_html_reference_step ph_html_reference_feed(struct ph_html_reference *reference, uint8_t c,
                                                   bool is_in_attribute);

#endif
