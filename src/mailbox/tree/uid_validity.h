/* SPDX-License-Identifier: Apache-2.0 */
/*
 * UIDVALIDITY (RFC 9051, 2.3.1.1) of mailboxes that are made: seconds of Unix time, as is usual, but none twice. So a mailbox that
 * is deleted and made again at once is another one, and so is one that was renamed to where another had been.
 *
 * Where many are made, the numbers run ahead of the clock. What is ahead is written down with the mailbox, so that a server
 * that is started again goes on behind it. Nodes of a cluster that make a mailbox of one name in the same second, after it was deleted
 * in that second, may give the same number.
 */
#ifndef PH_MAILBOX_UID_VALIDITY_H
#define PH_MAILBOX_UID_VALIDITY_H

#include "mailbox/mailbox-private.h"

/* Before the first number is given. */
int ph_uid_validity_start(struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;
/* What a mailbox made now would have. Nobody is given it: who looks at an INBOX that is not made yet, with every login, uses up none. */
uint32_t ph_uid_validity_look(const struct ph_mailboxes *mailboxes);
/* Gives ROW its number, and adds to the PLAN that makes the mailbox what keeps that from being given again. By any thread. */
void ph_uid_validity_give(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_plan *plan);
/* Keeps an imported VALUE from being given again. It ignores one that is over a day ahead of the clock, which could use up the range. */
void ph_uid_validity_adopt(struct ph_mailboxes *mailboxes, uint32_t value, struct ph_plan *plan);

/* ---- An import can replace the UIDVALIDITY of a mailbox that exists ---- */

/* Records that a mailbox of USER may have another UIDVALIDITY now. Call it after dropping the cached paths and shares. */
void ph_uid_validity_note_change(struct ph_mailboxes *mailboxes, struct ph_id user);
/* Returns a counter that starts at 0 and rises with each such change. Several users share one. Never blocks. */
unsigned ph_uid_validity_changes(struct ph_mailboxes *mailboxes, struct ph_id user);
/* Reports whether the path cache has MAILBOX with its UIDVALIDITY, which is then newer than the changes counted so far. Never blocks. */
bool ph_uid_validity_is_cached(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox);
/* Reads whether the store has another UIDVALIDITY for MAILBOX, which may have been renamed. False if it was deleted. */
int ph_uid_validity_has_changed(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                                bool *out_has_changed, struct ph_error *err) PH_MUST_USE;

#endif
