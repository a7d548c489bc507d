/* SPDX-License-Identifier: Apache-2.0 */
/* A pool of generated newsletter markup in quoted-printable: nested tables, inline styles, tracking links and real text. */
#ifndef BENCH_HTML_H
#define BENCH_HTML_H

#include "corpus.h"

enum { HTML_BLOCKS = 4096 };

/* Each block is one table row of about 2 KB, and ends with CRLF. No line begins with a dot. */
struct html {
    char *text;
    size_t starts[HTML_BLOCKS + 1];
};

void html_make(struct html *html, const struct corpus *corpus);
/* Writes a document of at most BUDGET bytes, from block FIRST on, and returns its end. */
char *html_add(char *out, const struct html *html, size_t first, size_t budget);

#endif
