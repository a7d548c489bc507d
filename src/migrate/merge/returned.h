/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages in a vault that a restore or an import has brought back under another id, so that `deleted restore` would double them.
 * Only a copy that was added after the deletion counts: an earlier one is a twin that the user had all along.
 *
 * Threads: one. Blocking: the store.
 */
#ifndef PH_MIGRATE_MERGE_RETURNED_H
#define PH_MIGRATE_MERGE_RETURNED_H

#include "mailbox/message/vault.h"
#include "migrate/merge/inventory.h"

struct ph_returned {
    size_t count;       /* of the selected messages */
    uint64_t newest_us; /* when the account last got a message that had an earlier id; 0: it has none */
    struct ph_inventory inventory;
    struct ph_tally tally; /* the account's copies, newest first */
    PH_ARRAY(struct ph_vault_entry) deletions;
};

/* Fills a zeroed RETURNED for the messages that SELECTS accepts. Call ph_returned_fini after an error too. */
int ph_returned_find(struct ph_mailboxes *mailboxes, struct ph_id user, ph_vault_test *selects,
                     const void *ctx, struct ph_returned *returned, struct ph_error *err) PH_MUST_USE;
void ph_returned_fini(struct ph_returned *returned);

bool ph_returned_has(const struct ph_returned *returned, const struct ph_vault_item *item);
/* Tests whether the message ID is not in the vault, because it was brought back under another id. */
bool ph_returned_has_left(struct ph_returned *returned, const struct ph_uuid *id);

#endif
