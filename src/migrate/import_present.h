/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the messages of an import batch that the account already has. Only import_store.c, which adds the others, uses it.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MIGRATE_IMPORT_PRESENT_H
#define PH_MIGRATE_IMPORT_PRESENT_H

#include "base/array.h"
#include "migrate/import_store.h"
#include "migrate/import_wire.h"
#include "mime/summary.h"
#include "store/mailbox/import_state.h"

struct ph_import_item {
    struct ph_import_record record;
    uint64_t offset; /* of its content in the batch */
    struct ph_uuid message_id;
    struct ph_imported before; /* of one that is present, or was begun */
    bool is_begun;
    bool is_existing; /* present, but neither verified nor given new flags by its key */
    bool is_matched;  /* gets its import record in this batch */
    struct ph_import_outcome outcome;
};

struct ph_import_batch {
    const struct ph_import_store *store;
    const struct ph_import_into *into;
    struct ph_db *db;
    struct ph_spool *batch;
    struct ph_arena *arena;
    struct ph_mailbox mailbox;
    uint64_t uid_limit; /* UIDs up to it are kept; 0: none */
    bool exists;
    bool is_renewed;                   /* got a new UIDVALIDITY in this batch */
    PH_ARRAY(struct ph_mailbox) owned; /* the account's mailboxes, read on first use */
    struct ph_import_item *items;
    unsigned count;
    struct ph_summary summary;
};

/* Sets the fate of ITEM from the import records of the mailbox. */
int ph_import_look_up(struct ph_import_batch *p, struct ph_import_item *item,
                      struct ph_error *err) PH_MUST_USE;
/* Does that for all items, and also reads the records of the mailboxes that were renamed. */
int ph_import_look_up_all(struct ph_import_batch *p, struct ph_error *err) PH_MUST_USE;
/* Marks the new messages whose partners are usable. */
int ph_import_take_partners(struct ph_import_batch *p, struct ph_error *err) PH_MUST_USE;

#endif
