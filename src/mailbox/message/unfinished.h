/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes expunges that were interrupted on Cassandra.
 *
 * An expunge removes a message's listing rows in one atomic batch, and its primary row afterwards. So an interrupted expunge leaves
 * a primary row without listings, and so does an interrupted delivery. Only the expunge leaves a tombstone. Cassandra does not show
 * tombstones, so the maildrop row is written again with the timestamp of the primary row: if it stays invisible, the message was
 * deleted. That works for gc_grace_seconds.
 *
 * Threads: any.
 */
#ifndef PH_MAILBOX_MESSAGE_UNFINISHED_H
#define PH_MAILBOX_MESSAGE_UNFINISHED_H

#include "mailbox/news.h"
#include "store/message/state.h"

enum {
    PH_UNFINISHED_DELAY_MS = 200,            /* from a failed write to the first attempt to complete it */
    PH_UNFINISHED_LATE_WRITE_MS = 60 * 1000, /* by then, a write that timed out has been applied or dropped */
};

/* Removes those of COUNT primary rows of one mailbox whose expunge was interrupted, and clears their `exists`. A message whose
 * delivery was interrupted gets its maildrop row. Blocks. */
int ph_unfinished_complete(struct ph_mailboxes *mailboxes, struct ph_message_state *states, size_t count,
                           struct ph_error *err) PH_MUST_USE;

/* Does that in the background, after DELAY_MS, for the messages IDS. Does not block. */
void ph_unfinished_queue(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_uuid *ids, size_t count, unsigned delay_ms);

/* Queues GONE if PLAN, which expunges them, fails after it has changed something. GONE lives as long as PLAN. Does not block. */
void ph_unfinished_watch(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_news_item *gone, size_t count, struct ph_plan *plan);

#endif
