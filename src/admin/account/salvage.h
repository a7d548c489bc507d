/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a mailbox of a damaged SQLite database. Two tables list its messages, pop3metadata and messageIdTable, so one can replace a
 * damaged page of the other. Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_SALVAGE_H
#define PH_ADMIN_ACCOUNT_SALVAGE_H

#include "admin/core/operations.h"
#include "mailbox/maildrop/listing.h"
#include "store/message/id.h"

/* Like ph_listing_read. If pop3metadata is damaged, the entries have only their ids, and there are no UIDLs. OUT_UIDLS may be NULL. */
int ph_salvage_listing(const struct ph_admin *admin, const struct ph_uuid *mailbox,
                       struct ph_pop3_entry **out_entries, size_t *out_count, struct ph_pop3_uidls *out_uidls,
                       struct ph_error *err) PH_MUST_USE;

/* Fills PAGE after ph_store_message_id_page has failed at the UID AFTER. The messages have no flags, and one whose own row is damaged is
 * left out. The page ends where that function works again, so only an empty page is the last. */
int ph_salvage_page(const struct ph_admin *admin, const struct ph_mailbox *mailbox, uint64_t after,
                    struct ph_arena *arena, struct ph_message_page *page, struct ph_error *err) PH_MUST_USE;

#endif
