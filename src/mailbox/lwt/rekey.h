/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A keyspace that was given profile lwt and had another has rows with keys that are no UIDs (store/cluster/old_keys.h), and mailboxes whose
 * numbers stand elsewhere. They are taken over while servers work, mailbox by mailbox: by whoever looks at one through IMAP, before he sees
 * anything of it, and by a command for all the others (task/rekey.h).
 *
 *     who delivers, or   asks for the next number. Before the first one of a mailbox its counters go on above all that were given there.
 *     changes flags      That is one read, once in the life of a process
 *     who takes over     gives UIDs to the messages that have none, in the order of their coming (several at once may mix up some dozens); then each message's row in the truth becomes one
 *                        with the UID for its key, on condition that nobody changed the message meanwhile; then the row that lists it
 *
 * Promised, whoever does what at once, and whatever fails between any two steps:
 *
 *   1. UIDs that mail programs know stay, and so do MODSEQs. No UID is given twice: all come from the counters of profile lwt from then on.
 *   2. A message has one row in the truth at any time, for old row and new are of one partition and change in one conditional batch. So POP3 and
 *      JMAP, which go by ids, notice nothing.
 *   3. Flags that are changed meanwhile are changed before, and taken along, or after, on the new row: whoever changes them does that on condition, too.
 *   4. What is deleted meanwhile stays deleted: who deletes takes a row with an old key away on condition, or finds the new one; and the row
 *      that lists that is written as if an hour ago.
 *   5. Doing it again changes nothing. That a mailbox is through stands in its own row.
 *
 * Mail comes first: all threads share one congestion window (base/window.h) for their conditional statements.
 *
 * Threads: any. Blocking.
 */
#ifndef PH_MAILBOX_REKEY_H
#define PH_MAILBOX_REKEY_H

#include "mailbox/uid_policy.h"

struct ph_rekey;

struct ph_rekey *ph_rekey_new(struct ph_db *db, const struct ph_clock *clock);
void ph_rekey_free(struct ph_rekey **rekey);

/* The counters of MAILBOX go on where its numbers ended. */
int ph_rekey_numbers(struct ph_rekey *rekey, const struct ph_uuid *mailbox, struct ph_error *err) PH_MUST_USE;

/* All rows of MAILBOX. PH_EUNAVAILABLE: it took longer than WITHIN_MS behind reading the list (0: it may), and who comes again finds less to do. */
int ph_rekey_mailbox(struct ph_rekey *rekey, const struct ph_uuid *mailbox, unsigned within_ms,
                     struct ph_error *err) PH_MUST_USE;

/* A message whose row in the truth has KEY and that no list has, though its mailbox is through. */
int ph_rekey_message(struct ph_rekey *rekey, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                     uint64_t key, struct ph_error *err) PH_MUST_USE;

/* Of all threads, so far. */
struct ph_rekey_headway {
    uint64_t changed; /* messages */
    uint64_t checked; /* UIDs that need not be looked at again */
};
struct ph_rekey_headway ph_rekey_headway(struct ph_rekey *rekey);

/* POLICY, which is its own then, behind ph_rekey_numbers. REKEY is borrowed. */
struct ph_uid_policy *ph_uid_rekey_new(struct ph_uid_policy *policy, struct ph_rekey *rekey);

#endif
