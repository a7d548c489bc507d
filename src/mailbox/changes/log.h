/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The change log of an account on Cassandra: which messages were added, flagged or expunged in the owner's mailboxes. It needs no
 * consensus. docs/adr/0018-change-log.md gives the reasons for the design.
 *
 * A change is reported after its rows have become visible. It may be reported more than once, and a change of a plan that failed
 * may be reported too, so a reader takes the current facts from the rows of the messages. A reader gets its position BEFORE it
 * reads those rows. A position is usable for at least 30 days. It is the same on every node while nothing changes, except that it
 * moves once in two days.
 *
 * Creating, renaming and sharing mailboxes is not logged. Deleting one logs its messages as expunged.
 * Threads: any. Blocking: yes, unless noted.
 */
#ifndef PH_MAILBOX_CHANGES_LOG_H
#define PH_MAILBOX_CHANGES_LOG_H

#include "mailbox/changes/items.h"
#include "mailbox/changes/position.h"
#include "mailbox/mailbox.h"

/* Reports whether the log exists and every writer maintains it. The functions that read it require that. Does not block. */
bool ph_change_log_is_trusted(const struct ph_mailboxes *mailboxes);

/* Reads the current position: one statement of at most 32 rows for each datacenter. Waits for changes that are in flight. */
int ph_change_log_position(struct ph_mailboxes *mailboxes, struct ph_id owner,
                           struct ph_change_position *out_position, struct ph_error *err) PH_MUST_USE;

/* The same for a caller that then reads all messages instead of the log. Like ph_change_log_read, it settles the changes whose
 * writer was killed (mailbox/message/unfinished.h), as far as they are among the newest entries. */
int ph_change_log_start(struct ph_mailboxes *mailboxes, struct ph_id owner,
                        struct ph_change_position *out_position, struct ph_error *err) PH_MUST_USE;

/* Reads a number that changes when a message is added to one of OWNER's mailboxes. It changes before the message is visible, so
 * read the position next. */
int ph_change_log_last_added(struct ph_mailboxes *mailboxes, struct ph_id owner, uint64_t *out_mark,
                             struct ph_error *err) PH_MUST_USE;

struct ph_change_page {
    struct ph_change *changes; /* the arena's; in the order of time within each datacenter */
    size_t count;
    size_t count_with_later; /* changes from COUNT up to this belong to later pages; there may be more */
    bool has_more;
    struct ph_change_position next;
};

/* Reads the changes after SINCE, for up to MESSAGES_MAX different messages. PH_ELIMIT: SINCE is too old, belongs to another account,
 * or the log cannot describe what happened since. The caller checks rights. */
int ph_change_log_read(struct ph_mailboxes *mailboxes, struct ph_id owner,
                       const struct ph_change_position *since, size_t messages_max, struct ph_arena *arena,
                       struct ph_change_page *out_page, struct ph_error *err) PH_MUST_USE;

/* Reads the newest changes of other datacenters that POSITION already covers, into `changes` and `count` of *OUT_PAGE. A caller that
 * has listed a mailbox applies them, because an entry can be replicated before the listing row of its message. */
int ph_change_log_read_covered(struct ph_mailboxes *mailboxes, struct ph_id owner,
                               const struct ph_change_position *position, struct ph_arena *arena,
                               struct ph_change_page *out_page, struct ph_error *err) PH_MUST_USE;

/* Makes all earlier positions of OWNER unusable. For changes that bypass the log, such as a mailbox that appears with messages. */
int ph_change_log_reset(struct ph_mailboxes *mailboxes, struct ph_id owner, struct ph_error *err) PH_MUST_USE;

/* ---- For the mailbox layer. These do nothing on a store without the log ---- */

/* Reports whether changes are written to the log, trusted or not. Does not block. */
bool ph_change_log_is_written(const struct ph_mailboxes *mailboxes);

/* Logs CHANGE with PLAN. Reads the mailbox's row if its owner is not cached, and makes PLAN fail if that read fails. */
void ph_change_log_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_change *change);
/* Completes the interrupted changes in OWNER's log, which no reader finds once it is removed. Reads the whole log. */
int ph_change_log_settle(struct ph_mailboxes *mailboxes, struct ph_id owner,
                         struct ph_error *err) PH_MUST_USE;
/* Adds the removal of OWNER's log to PLAN. */
void ph_change_log_remove(struct ph_mailboxes *mailboxes, struct ph_id owner, struct ph_plan *plan);

/* Caches the owner of MAILBOX for ph_change_log_add. Does not block. */
void ph_change_log_note_owner(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              struct ph_id owner);
/* Invalidates that cache, after a mailbox was given to another user. Does not block. */
void ph_change_log_forget_owners(struct ph_mailboxes *mailboxes);

/* Sets mailboxes->change_log and starts its thread. */
int ph_change_log_open(struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;
/* Writes what is still queued, and frees the log. No plan may be in flight. */
void ph_change_log_close(struct ph_mailboxes *mailboxes);

#endif
