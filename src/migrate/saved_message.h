/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a message that a mail client saved in a file of its own: .eml, Apple Mail's .emlx, or Thunderbird's maildir-style store. */
#ifndef PH_MIGRATE_SAVED_MESSAGE_H
#define PH_MIGRATE_SAVED_MESSAGE_H

#include "migrate/file_layout.h"

struct ph_saved_message {
    enum ph_layout_kind kind;
    int directory;
    const char *name;
    const char *where;
};

/* Reads the message into the sink of SOURCE, and reports what it lacks. KEYWORDS holds the keywords of *OUT_MESSAGE. Errors
 * other than PH_EUNAVAILABLE concern only this file. */
int ph_saved_message_read(struct ph_source *source, const struct ph_saved_message *saved,
                          struct ph_buf *keywords, struct ph_source_message *out_message,
                          struct ph_error *err) PH_MUST_USE;

#endif
