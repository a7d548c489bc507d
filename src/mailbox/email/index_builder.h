/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the email indexes of large mailboxes on a thread of its own, which starts on first use. Threads: any.
 */
#ifndef PH_MAILBOX_EMAIL_INDEX_BUILDER_H
#define PH_MAILBOX_EMAIL_INDEX_BUILDER_H

#include "mailbox/mailbox.h"

struct ph_index_builder;
struct ph_index_builder *ph_index_builder_new(struct ph_mailboxes *mailboxes);
/* Interrupts the builds. What they have written stays, and the next request for the mailbox resumes. */
void ph_index_builder_free(struct ph_index_builder **builder);

/* Queues MAILBOX, unless it is queued or being built. Does nothing if the queue is full. Does not block. */
void ph_index_builder_add(struct ph_index_builder *builder, const struct ph_mailbox *mailbox);

#endif
