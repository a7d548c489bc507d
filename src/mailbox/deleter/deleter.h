/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Large deletions in a fixed number of requests (docs/adr/0027-background-deletion.md).
 *
 * The client's plan writes a deletion record (store/cluster/deletion.h) and removes the listing rows, in one atomic batch. The messages
 * are then gone for every reader. A background thread copies them into the vault, and removes their own rows and their content.
 *
 * What the deleter does not take, the caller deletes itself: a few messages, held mail, rows with an imported UID, and everything while
 * the backlog is full. It takes nothing on SQLite, in profile lwt, or with Apache James.
 *
 * Threads: any. Blocking, unless noted.
 */
#ifndef PH_MAILBOX_DELETER_DELETER_H
#define PH_MAILBOX_DELETER_DELETER_H

#include "mailbox/mailbox.h"

struct ph_deleter;
struct ph_news_item;

/* ---- Life cycle ---- */

struct ph_deleter *ph_deleter_new(struct ph_mailboxes *mailboxes);
/* Starts the thread; only a server does. It also finishes the records that other processes left. BACKLOG_MAX 0: it takes no new ones. */
int ph_deleter_start(struct ph_mailboxes *mailboxes, unsigned messages_per_second, size_t backlog_max,
                     struct ph_error *err) PH_MUST_USE;
/* Works on the backlog for a few more seconds. The rest stays in the store. */
void ph_deleter_free(struct ph_deleter **deleter);

struct ph_deleter_stats {
    uint64_t backlog;  /* messages */
    uint64_t age_us;   /* of the oldest record */
    uint64_t finished; /* messages */
};
/* Does not block. */
struct ph_deleter_stats ph_deleter_stats(struct ph_mailboxes *mailboxes);

/* ---- Deleting. The caller checks rights, and discards PLAN after a failure ---- */

/* Reports whether a deletion of COUNT messages is worth offering. Does not block. */
bool ph_deleter_wants(struct ph_mailboxes *mailboxes, size_t count);

/* Adds to PLAN the deletion of those of IDS that it takes. Leaves the others in IDS and *COUNT. HAS_LATE is as for ph_expunge. */
int ph_deleter_take(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, struct ph_uuid *ids,
                    size_t *count, bool has_late, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
/* The same for up to PH_EXPUNGE_CHUNK rows of an IMAP EXPUNGE. ONLY_MARKED: it takes only those that are \Deleted. */
int ph_deleter_take_selected(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                             struct ph_news_item *items, size_t *count, bool only_marked,
                             struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

/* ---- For callers that cannot wait for the thread ---- */

/* Makes the vault copies that are still due for USER. IS_SURE: also those that only another datacenter knows of. */
int ph_deleter_fill_vault(struct ph_mailboxes *mailboxes, struct ph_id user, bool is_sure,
                          struct ph_error *err) PH_MUST_USE;
/* The same for all users, before the store is copied. It scans a table, so a server skips it unless IS_LAST_COPY. */
int ph_deleter_fill_vaults(struct ph_mailboxes *mailboxes, bool is_last_copy,
                           struct ph_error *err) PH_MUST_USE;
/* Finishes every deletion from MAILBOX. PH_EUNAVAILABLE also if a datacenter does not answer. */
int ph_deleter_finish_mailbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              struct ph_error *err) PH_MUST_USE;

#endif
