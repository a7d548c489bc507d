/* SPDX-License-Identifier: Apache-2.0 */
/* The small text files that an operator saves: maps, passwords, keys, tokens and scripts. Threads: any. Blocking: yes. */
#ifndef PH_BASE_TEXT_SMALL_FILE_H
#define PH_BASE_TEXT_SMALL_FILE_H

#include "base/buf.h"
#include "base/error.h"

enum ph_text_form {
    PH_TEXT_LINES,     /* every line ends with LF */
    PH_TEXT_KEEP_CRLF, /* CRLF stays, and so does a CR in a text that has LFs */
    PH_TEXT_RAW,       /* nothing is converted */
};

/* Returns "utf-16le" or "utf-16be" if a file that begins with START is in that encoding, otherwise NULL. */
const char *ph_text_wide_charset(struct ph_bytes start);

/* Converts TEXT from UTF-16, if it is that, and removes byte order marks and a final Ctrl-Z. Other bytes stay, also if they are not
 * UTF-8. It leaves no copy of the text in freed memory. */
void ph_text_normalize(struct ph_buf *text, enum ph_text_form form);

struct ph_small_file {
    const char *path;
    const char *key; /* what errors name before the path, usually a configuration key; may be NULL */
    size_t max_bytes;
    enum ph_text_form form;
    int unreadable;     /* the error class for a file that cannot be read; 0: that of errno */
    const char *secret; /* such as "a token": refuse a world-readable file with PH_EDENIED; may be NULL */
    bool allows_stdin;  /* for the path "-" */
};

/* Initializes OUT_TEXT, which the caller wipes, also after a failure. PH_EINVALID: the file is too large. */
int ph_small_file_read(const struct ph_small_file *file, struct ph_buf *out_text,
                       struct ph_error *err) PH_MUST_USE;

/* Reads the first line, without its line end, into SIZE bytes at OUT. The caller wipes them. PH_EINVALID: it is empty or too long. */
int ph_small_file_line(const struct ph_small_file *file, char *out, size_t size,
                       struct ph_error *err) PH_MUST_USE;

/* The same for the file of the configuration key KEY. An unreadable file is PH_EINVALID too. */
int ph_secret_file_read(const char *key, const char *path, char *out, size_t size,
                        struct ph_error *err) PH_MUST_USE;

#endif
