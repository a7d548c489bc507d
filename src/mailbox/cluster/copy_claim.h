/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides on Cassandra, without consensus, which message ids an IMAP copy may keep in its target mailbox.
 *
 * The caller writes a claim for each id, then reads the claims of that id, then the target's rows, both from every datacenter. It
 * removes the claims only after its rows are written. If two copies run concurrently, at least one therefore sees the other's claim or row,
 * and uses a new id. Nothing waits for a claim: one that a crashed server left only causes new ids until its TTL ends.
 *
 * Claims are rows of maildroplock (store/cluster/maildrop_node.h): the partition is the message id, `node` is the claim's own id, and `session`
 * is the target mailbox.
 *
 * Threads: one at a time. Blocking.
 */
#ifndef PH_MAILBOX_COPY_CLAIM_H
#define PH_MAILBOX_COPY_CLAIM_H

#include "mailbox/mailbox-private.h"

struct ph_copy_claim {
    struct ph_mailboxes *mailboxes;
    struct ph_uuid id;
    struct ph_uuid target;
    const struct ph_uuid *messages; /* borrowed */
    size_t count;
    uint64_t started_ms; /* monotonic */
    bool *is_taken;      /* for each message: the target has its id, or another copy may add it */
};

/* Claim up to PH_EXPUNGE_CHUNK MESSAGES in TARGET. Always followed by ph_copy_claim_end. PH_EUNAVAILABLE also if a datacenter does
 * not answer. */
int ph_copy_claim_take(struct ph_copy_claim *claim, struct ph_mailboxes *mailboxes,
                       const struct ph_uuid *target, const struct ph_uuid *messages, size_t count,
                       struct ph_error *err) PH_MUST_USE;
/* Whether a write that starts now ends before the claim expires. */
bool ph_copy_claim_is_fresh(const struct ph_copy_claim *claim);
/* Release the claim. RESULT is that of the copy: if its outcome is unknown, rows may still arrive and the claim is left to expire. */
void ph_copy_claim_end(struct ph_copy_claim *claim, int result);

#endif
