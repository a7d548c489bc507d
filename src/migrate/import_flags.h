/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Flags of messages that were imported before: taken along where they were changed at the source since. What was changed
 * here, and not there, stays.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_TASK_IMPORT_FLAGS_H
#define PH_TASK_IMPORT_FLAGS_H

#include "mailbox/mailbox.h"
#include "store/mailbox/import_state.h"

/* What the source says of a message's flags, as a number: the same for the same flags and keywords, in whatever order. */
int64_t ph_import_flags_number(const struct ph_message_kept *kept);

struct ph_import_flags {
    const uint8_t *key;
    struct ph_imported before;
    struct ph_message_kept now; /* at the source */
    /* BEFORE is not stored yet. It is not known on which side the flags changed, so none is cleared. */
    bool is_matched;
    bool has_changed; /* set where the message here has got them */
};

/* PH_EINVALID: the store keeps flags in a way that cannot be changed from here (copy.h). */
int ph_import_flags_take(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                         struct ph_import_flags *list, size_t count, struct ph_error *err) PH_MUST_USE;

#endif
