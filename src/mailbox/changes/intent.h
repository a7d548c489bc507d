/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In profile `lwt`, a conditional statement changes a primary row before the rest of its plan runs, and so before the plan's entry
 * in the change log is written. An intent is an earlier entry that names the messages. Readers wait for it as for any plan in
 * flight, and report its messages if the writer fails or crashes. After a success it is emptied, and readers ignore it.
 *
 * These functions write nothing in other profiles, or without a change log.
 * Threads: any.
 */
#ifndef PH_MAILBOX_CHANGES_INTENT_H
#define PH_MAILBOX_CHANGES_INTENT_H

#include "mailbox/mailbox.h"

struct ph_change_intent {
    struct ph_uuid account;
    uint64_t time_us; /* 0: nothing was written */
};

/* Writes an intent to change up to 1,000 messages in MAILBOX. The caller must end it before it reads the log. Blocks. */
int ph_change_intent_begin(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                           const struct ph_uuid *ids, size_t count, struct ph_change_intent *out_intent,
                           struct ph_error *err) PH_MUST_USE;
/* Ends INTENT. RESULT is PH_OK only if every change that was made has its own entry. Does not block. */
void ph_change_intent_end(struct ph_mailboxes *mailboxes, const struct ph_change_intent *intent, int result);

/* Applies PLAN, which changes messages of one mailbox, within an intent if it has conditions. Blocks. */
int ph_change_intent_apply(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                           struct ph_error *err) PH_MUST_USE;

#endif
