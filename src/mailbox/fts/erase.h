/* SPDX-License-Identifier: Apache-2.0 */
/* The local full-text index's part of an erasure (docs/tasks/erasure.md). Threads: any, one at a time. Blocking. */
#ifndef PH_MAILBOX_FTS_ERASE_H
#define PH_MAILBOX_FTS_ERASE_H

#include "db/erase.h"
#include "mailbox/mailbox.h"

/* Removes the entries of deleted messages, and wipes the unused bytes of the file; indexing pauses meanwhile. If the index is off, it
 * removes the files at PATH. Adds the number of overwritten bytes to *WIPED_BYTES. */
int ph_text_index_erase(struct ph_mailboxes *mailboxes, const char *path, const struct ph_erase_pace *pace,
                        uint64_t *wiped_bytes, struct ph_error *err) PH_MUST_USE;

#endif
