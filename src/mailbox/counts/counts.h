/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Message and thread counts of mailboxes, and the quota usage of an account, at a cost that follows the changes since the last
 * call and not the number of messages. The first call for an account reads all its messages.
 *
 * On SQLite the counts are kept in memory and follow the mailbox views (resident.h). On Cassandra they are stored, and follow
 * the account's change log (snapshot.h). While that log cannot be trusted, every call reads all messages.
 * Nothing here runs in the plan of a message. See docs/adr/0019-stored-counts.md.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_COUNTS_H
#define PH_MAILBOX_COUNTS_H

#include "mailbox/mailbox.h"
#include "store/account/usage.h"

/* As in RFC 8621 section 2. Messages marked \Deleted are not counted. mailbox/email/email_flags.h defines what is unread. */
struct ph_mailbox_counts {
    uint64_t emails;
    uint64_t unread_emails;
    uint64_t threads;
    uint64_t unread_threads;
};

/* Counts the COUNT mailboxes in LIST, which must be all mailboxes of OWNER that ACCESS may read. IS_TRASH has an item for each.
 * A thread is unread in a trash mailbox if it has an unread message in one; elsewhere, if it has one in any other mailbox of
 * LIST. OUT_COUNTS has one more item, for the emails and threads of all these mailboxes together, each counted once.
 * PH_EDENIED without the right to read one. */
int ph_counts_read(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id owner,
                   const struct ph_mailbox *list, size_t count, const bool *is_trash,
                   struct ph_mailbox_counts *out_counts, struct ph_error *err) PH_MUST_USE;

/* Sums the messages and bytes of USER. If OUT_IS_UNKNOWN is not NULL, the call waits only a few seconds for a full count. The
 * count then continues in the background, *OUT_IS_UNKNOWN is set, and the usage is zero. */
int ph_counts_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                    bool *out_is_unknown, struct ph_error *err) PH_MUST_USE;

/* Starts to bring the stored counts of USER up to date, and waits a few seconds for that. */
void ph_counts_prepare(struct ph_mailboxes *mailboxes, struct ph_id user);

/* Replaces the stored counts of USER with a full count. Does nothing if counts are not stored. */
int ph_counts_rebuild(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* Does the same only if USER has stored counts, and sets *OUT_MESSAGES to the number of messages that they had. */
int ph_counts_repair(struct ph_mailboxes *mailboxes, struct ph_id user, uint64_t *out_messages,
                     struct ph_error *err) PH_MUST_USE;

/* Reports whether counts are stored in this keyspace. Does not block. */
bool ph_counts_are_stored(struct ph_mailboxes *mailboxes);

/* Adds to PLAN the removal of USER's stored counts. */
void ph_counts_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan);

struct ph_counts;
struct ph_counts *ph_counts_new(struct ph_mailboxes *mailboxes);
/* Interrupts the counts that run in the background. Another process resumes them. */
void ph_counts_free(struct ph_counts **counts);

#endif
