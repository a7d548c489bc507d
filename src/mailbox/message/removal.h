/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The only way from the shared code to the backends' removal of messages, and so the one place that enforces legal holds
 * (account/holds.h). Two rules keep the mail of a held account:
 *
 *     A message leaves a mailbox only if the vault has it, or if it moves to another mailbox of the same account.
 *     Nothing leaves the vault.
 *
 * The first rule is checked against the stored rows, so a caller that skips ph_vault_keep gets PH_EUNAVAILABLE. That error can
 * reach a user, and does not mention the hold. The second rule gives PH_EDENIED. A replica (mailbox/replica.h) is exempt.
 *
 * The caller checks rights, and discards PLAN after a failure. Threads: any. Blocking.
 */
#ifndef PH_MAILBOX_MESSAGE_REMOVAL_H
#define PH_MAILBOX_MESSAGE_REMOVAL_H

#include "mailbox/mailbox.h"

struct ph_news_item;
struct ph_transfer;

/* Returns false if no mailbox is held. Never blocks. */
bool ph_removal_may_be_held(const struct ph_mailboxes *mailboxes);
/* Finds out whether MAILBOX belongs to a held account. */
int ph_removal_find_hold(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool *out_is_held,
                         struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN the removal of IDS, which are at most PH_EXPUNGE_CHUNK except for a maildrop. For an id without a message it removes
 * the listing rows. HAS_LATE is from ph_listing_read: the repair puts rows into pop3late that are not marked so themselves.
 * If OUT_FOUND is NULL, a local store reads nothing.
 * While rows are converted from another profile, a message may be gone before PLAN runs (mailbox/lwt/rekey.h). */
int ph_expunge(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
               size_t count, bool has_late, struct ph_plan *plan, size_t *out_found,
               struct ph_error *err) PH_MUST_USE;

/* The messages of an IMAP EXPUNGE. */
struct ph_selected {
    const struct ph_news_item *items; /* in the plan's arena */
    size_t count;
    bool only_marked; /* never remove a message that is no longer \Deleted */
    bool
        is_retry; /* an earlier call accepted all ITEMS; a local store then reads nothing and does not block */
};

/* Adds their removal to PLAN. *OUT_MODSEQ is valid when the plan is done. */
int ph_expunge_selected(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_selected *selected, struct ph_plan *plan, size_t *out_found,
                        const struct ph_value **out_modseq, struct ph_error *err) PH_MUST_USE;
/* The same for the old message of an IMAP REPLACE. */
int ph_expunge_replaced(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                        const struct ph_value **out_modseq, struct ph_error *err) PH_MUST_USE;

/* Must precede every transfer. If held messages are to move into another account, it copies them into the vault. */
int ph_removal_prepare_transfer(const struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
