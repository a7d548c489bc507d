/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the server notes about a user's mailboxes for the expiry of old mail (task/expire.h). The notes are stored with the special uses
 * (mailbox/tree/uses.h), so they are moved, copied and removed with them. Their keys sort before the range that LIST reads.
 *
 * Threads: any. Only ph_notes_list and ph_note_name_change block.
 */
#ifndef PH_MAILBOX_NOTES_H
#define PH_MAILBOX_NOTES_H

#include "mailbox/mailbox.h"

/* The values are stored. */
enum ph_note_kind {
    PH_NOTE_HORIZON = 'h',     /* task/expire_folders.h */
    PH_NOTE_FORMER_RULE = 'f', /* task/expire_folders.h */
    PH_NOTE_MOVED = 'm', /* when the mailbox last got another name or special use, in Unix milliseconds */
};

struct ph_note {
    enum ph_note_kind kind;
    struct ph_uuid mailbox;
    struct ph_bytes value;
};

void ph_note_put(struct ph_id user, const struct ph_note *note, struct ph_plan *plan);
/* Adds to PLAN that MAILBOX gets another name or special use now. */
void ph_note_moved(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *mailbox,
                   struct ph_plan *plan);
/* Adds that note for the mailboxes that gain or lose a special use because MAILBOX's name changes from FROM to TO. FROM is empty for
 * a creation. ph_uses_forget_mailbox does the same for a deletion. Defined in uses.c. */
int ph_note_name_change(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *mailbox,
                        struct ph_bytes from, struct ph_bytes to, struct ph_plan *plan,
                        struct ph_error *err) PH_MUST_USE;
void ph_notes_remove(struct ph_id user, const struct ph_uuid *mailbox, struct ph_plan *plan);
/* Calls EACH for all of USER's notes, in one read. A value lives during the call. */
int ph_notes_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                  void (*each)(const struct ph_note *note, void *ctx), void *ctx,
                  struct ph_error *err) PH_MUST_USE;

#endif
