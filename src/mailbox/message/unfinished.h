/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes additions, removals and flag changes of messages that were interrupted on Cassandra, so that all listings and counts agree again.
 *
 * The writer does that in the background when its plan fails. If it was killed, the next reader of the account's change log does,
 * because the plan's entry is not marked as done. A plan that was killed before it had an entry has changed nothing that clients
 * see. The scrub is the last resort.
 *
 * mailbox/cluster/listing_rules.h decides what each message needs.
 *
 * Threads: any.
 */
#ifndef PH_MAILBOX_MESSAGE_UNFINISHED_H
#define PH_MAILBOX_MESSAGE_UNFINISHED_H

#include "mailbox/news.h"

enum {
    PH_UNFINISHED_DELAY_MS = 200,            /* from a failed write to the first attempt to complete it */
    PH_UNFINISHED_LATE_WRITE_MS = 60 * 1000, /* by then, a write that timed out has been applied or dropped */
};

/* A write of some messages in one mailbox that may have been applied in part. */
struct ph_unfinished {
    struct ph_uuid mailbox;
    const struct ph_news_item *items; /* `uid` is 0 if the row's key is not known */
    size_t count;
    uint64_t expunged_us;       /* real time: when the write began, if it is an expunge; otherwise 0 */
    bool needs_all_datacenters; /* the local rows do not show what has become of the messages */
};

/* Settles a copy of WRITE in the background, after DELAY_MS. Does not block. */
void ph_unfinished_queue(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write,
                         unsigned delay_ms);

/* Settles WRITE as far as this datacenter can, and queues the rest. Blocks. */
void ph_unfinished_settle(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write);

/* Settles WRITE, which may have been interrupted or not have replicated yet. Returns false if the store has transactions, or
 * a datacenter did not answer. Blocks. */
bool ph_unfinished_catch_up(struct ph_mailboxes *mailboxes, struct ph_unfinished *write);

/* Queues WRITE if PLAN fails after it has changed something, and with `needs_all_datacenters` also if it succeeds. The items live as
 * long as PLAN. Does not block. */
void ph_unfinished_watch(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write,
                         struct ph_plan *plan);

#endif
