/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the mail of another store with its ids, UIDs and MODSEQs, for `store migrate`. No server may use the store meanwhile.
 *
 * Between ph_replica_begin and ph_replica_end, the ordinary functions that add, flag and expunge messages run with their
 * listeners, but take their numbers from the caller. They keep no vault, history, watermark, change record or expunge log:
 * an incomplete log would hide expunges from QRESYNC clients. The caller raises the mailbox's counters first.
 * Legal holds do not apply, because the source has enforced them.
 *
 * Threads: one; on a mirror, others may read mail at the same time. Blocking.
 */
#ifndef PH_MAILBOX_REPLICA_H
#define PH_MAILBOX_REPLICA_H

#include "mailbox/mailbox.h"
#include "store/mailbox/path.h"

struct ph_replica;

struct ph_replica *ph_replica_begin(struct ph_mailboxes *mailboxes);
void ph_replica_end(struct ph_replica **replica);

/* Sets the MODSEQ of the following changes. The UID of a message is that of its ph_append_origin. */
void ph_replica_use_modseq(struct ph_replica *replica, uint64_t modseq);

/* Adds to PLAN that the expunge log of MAILBOX, if the store keeps one, begins after MODSEQ. JMAP would otherwise take an
 * empty log for a complete one. */
void ph_replica_start_expunge_log(const struct ph_replica *replica, const struct ph_uuid *mailbox,
                                  uint64_t modseq, struct ph_plan *plan);

/* Deletes a mailbox with its messages, also an INBOX. */
int ph_replica_delete_mailbox(struct ph_replica *replica, const struct ph_mailbox_row *row,
                              struct ph_error *err) PH_MUST_USE;
/* Drops cached names, after the caller has changed path rows. */
void ph_replica_forget_names(struct ph_replica *replica);

/* Returns the id that a new INBOX of USER would get. Needs no replica. */
struct ph_uuid ph_replica_inbox_id(const struct ph_mailboxes *mailboxes, struct ph_id user);

/* Drops the counters and the last UIDVALIDITY that this process has in memory, after the stored ones were raised. No replica and
 * no session may be open. */
int ph_replica_reload_counters(struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN the ANNOTATION_PUT statements that would store USER's Sieve scripts, with their ids, in a store that is not
 * shared with James. Needs no replica. */
int ph_replica_plan_scripts(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                            struct ph_error *err) PH_MUST_USE;

#endif
