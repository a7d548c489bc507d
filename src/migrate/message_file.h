/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file that holds one message, as in a Maildir or a directory of .eml files.
 */
#ifndef PH_TASK_MESSAGE_FILE_H
#define PH_TASK_MESSAGE_FILE_H

#include "migrate/message_sink.h"

struct ph_message_file {
    int fd;
    /* A desktop program saved the file: a UTF-8 byte order mark is removed, and lines can end with CR alone. */
    bool is_saved_text;
    /* The Maildir file name states another size than the file has, so a plugin has transformed the content. */
    bool has_other_size;
};

/* Reads the whole file into SINK, decompressing it if needed. Errors that concern this file only: PH_ECORRUPT (unreadable
 * or damaged), PH_EINVALID (a format that is not supported), PH_ELIMIT (larger than a message may be). */
int ph_message_file_read(const struct ph_message_file *file, struct ph_message_sink *sink,
                         uint8_t out_digest[PH_DIGEST_BYTES], struct ph_error *err) PH_MUST_USE;

/* Tests whether the file NAME in DIRECTORY begins like a message or an mbox, or is compressed or encrypted. Returns true
 * for a file that cannot be read, because it can hold mail too. */
bool ph_message_file_may_be_mail(int directory, const char *name);

#endif
