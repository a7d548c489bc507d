/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the stored message that an imported one was exported from, so that importing a user's own export adds only what is
 * missing. An export gives each message its id as UIDL, unless it has an imported UIDL; then its UID identifies it.
 * The result of ph_import_existing_find is only a candidate: the caller compares the content.
 */
#ifndef PH_MIGRATE_IMPORT_EXISTING_H
#define PH_MIGRATE_IMPORT_EXISTING_H

#include "base/array.h"
#include "base/id.h"
#include "mailbox/mailbox.h"
#include "migrate/import_wire.h"
#include "store/mailbox/import_state.h"

struct ph_import_existing {
    struct ph_mailboxes *mailboxes;
    struct ph_arena *arena;
    struct ph_id user;
    /* The target mailbox, if it has or had the source's UIDVALIDITY; else NULL. */
    const struct ph_mailbox *same_uids;
    PH_ARRAY(struct ph_mailbox) owned; /* the user's mailboxes, read on first use */
};

/* Sends the reads of ph_import_existing_find; see db/ahead.h. */
void ph_import_existing_read_ahead(const struct ph_import_existing *existing,
                                   const struct ph_import_record *record);
/* Sets *OUT_MAILBOX to NULL if there is no candidate. The mailbox is valid until ph_import_existing_fini. */
int ph_import_existing_find(struct ph_import_existing *existing, const struct ph_import_record *record,
                            const struct ph_mailbox **out_mailbox, struct ph_uuid *out_id,
                            struct ph_error *err) PH_MUST_USE;
void ph_import_existing_fini(struct ph_import_existing *existing);

/* Finds the message of same_uids that has RECORD's UID, and compares the content. If that is the same, it sets *OUT_IS_FOUND and
 * returns the new import record without its origin. A damaged message counts as missing. */
int ph_import_existing_bind(const struct ph_import_existing *existing, const struct ph_import_record *record,
                            bool *out_is_found, struct ph_imported *out_imported,
                            struct ph_error *err) PH_MUST_USE;

#endif
