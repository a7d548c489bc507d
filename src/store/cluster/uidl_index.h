/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pop3uidl(mailboxId / uidl -> messageId): finds the message that has an imported UIDL without scanning the maildrop.
 *
 * A row is a hint. It outlives its message, so the caller confirms it in pop3metadata. The row with the empty UIDL states that
 * the index of the mailbox is complete; only that one expires.
 */
#ifndef PH_STORE_UIDL_INDEX_H
#define PH_STORE_UIDL_INDEX_H

#include "db/db.h"

struct ph_uidl_hint {
    bool is_complete; /* without a hint, no message has the UIDL */
    bool has_message;
    struct ph_uuid message;
};

int ph_store_uidl_index_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes uidl,
                            struct ph_uidl_hint *out_hint, struct ph_error *err) PH_MUST_USE;

/* Finds the UIDL of a MESSAGE that has lost its maildrop row, in ARENA, by a scan of the mailbox's hints. It is empty if there is none. */
int ph_store_uidl_index_find(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *message,
                             struct ph_arena *arena, struct ph_bytes *out_uidl,
                             struct ph_error *err) PH_MUST_USE;

/* Adds a hint to PLAN. It is written before the message's rows, and lasts as long as the mailbox. */
void ph_store_uidl_index_put(struct ph_plan *plan, const struct ph_uuid *mailbox, struct ph_bytes uidl,
                             const struct ph_uuid *message);
/* Reports whether PLAN already has a hint for UIDL. */
bool ph_store_uidl_index_is_planned(const struct ph_plan *plan, const struct ph_uuid *mailbox,
                                    struct ph_bytes uidl);
void ph_store_uidl_index_mark_complete(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                       unsigned ttl_seconds);
void ph_store_uidl_index_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox);

/* For ph_store_uidl_index_get; see db/ahead.h. */
void ph_store_uidl_index_read_ahead(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes uidl);

#endif
