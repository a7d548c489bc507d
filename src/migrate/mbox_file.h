/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One mbox file of a source, plain or compressed. Its messages form groups: one for each mailbox that their Gmail labels
 * name, and one for the messages without labels.
 *
 * Life: open; for each group: select, then next_message until 0; close. Threads: one.
 */
#ifndef PH_MIGRATE_MBOX_FILE_H
#define PH_MIGRATE_MBOX_FILE_H

#include "migrate/source-private.h"

struct ph_mbox_file;

struct ph_mbox_group {
    /* A stored name; "" for the folder of the file itself. It lives until the file is closed. */
    const char *mailbox;
    uint64_t messages;
    uint32_t uid_validity;
    uint64_t uid_next;
    size_t first; /* private */
};

/* Locks and scans the file, and takes over FD, also on failure. PATH is relative to the source's directory; "" if the source
 * is this file. PH_EINVALID: not an mbox, or damaged; PH_EBUSY: locked. */
int ph_mbox_file_open(struct ph_source *source, int fd, const char *path, bool ignores_labels,
                      struct ph_mbox_file **out_file, struct ph_error *err) PH_MUST_USE;
void ph_mbox_file_close(struct ph_mbox_file **file);

/* Returns the group with INDEX, or NULL after the last, and makes it the current one. An empty file has one group. */
const struct ph_mbox_group *ph_mbox_file_select(struct ph_mbox_file *file, size_t index);
/* Like ph_source_next_message, for the current group. */
int ph_mbox_file_next_message(struct ph_mbox_file *mbox, struct ph_source_message *out_message,
                              struct ph_error *err) PH_MUST_USE;

#endif
