/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages of one account, as the tally needs them (tally.h). Reading it opens no message. admin/account/account_inventory.h gets
 * the same from a store that a server has open. Threads: one. Blocking: the store.
 */
#ifndef PH_MIGRATE_MERGE_INVENTORY_H
#define PH_MIGRATE_MERGE_INVENTORY_H

#include "base/array.h"
#include "mailbox/mailbox.h"
#include "migrate/merge/tally.h"

struct ph_inventory_mailbox {
    struct ph_uuid id;
    const char *name; /* as stored; in the vault, that of the mailbox from which its messages were deleted */
    uint32_t uid_validity;
    bool is_vault;
    bool is_shared; /* only with PH_INVENTORY_SHARES */
};

enum ph_inventory_option {
    PH_INVENTORY_NO_UIDS = 1, /* saves a listing; the copies are then ordered by id */
    PH_INVENTORY_SHARES = 2,
    PH_INVENTORY_SALVAGE = 4, /* reads what a damaged SQLite database still has */
    PH_INVENTORY_DELETION_TIMES =
        8, /* lists the vault even with PH_INVENTORY_NO_UIDS, which sets `saved_ms` */
};

struct ph_inventory {
    unsigned options;   /* set them before reading */
    const char *damage; /* why a salvaged inventory may be incomplete; NULL: it is complete */
    PH_ARRAY(struct ph_inventory_mailbox) mailboxes;
    PH_ARRAY(struct ph_copy) copies;  /* by mailbox and UID; each has an origin */
    PH_ARRAY(struct ph_copy) deleted; /* the same for the vault */
    PH_ARRAY(struct ph_copy) gone;    /* arrivals that are in neither, with PH_NO_MAILBOX */
    struct ph_arena arena;
};

void ph_inventory_init(struct ph_inventory *inventory);
void ph_inventory_fini(struct ph_inventory *inventory);

/* In profile deferred, only a message that was imported with its UID has that as `uid`. */
int ph_inventory_read(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_inventory *inventory,
                      struct ph_error *err) PH_MUST_USE;
/* Reads the content of those of COPIES that are unpaired and have no digest, and sets it. With STORES, it also writes their arrivals,
 * so that no message is read twice. A damaged message gets no digest. */
int ph_inventory_add_digests(struct ph_mailboxes *mailboxes, struct ph_id user,
                             const struct ph_inventory *inventory, struct ph_copy *copies, size_t count,
                             bool stores, struct ph_error *err) PH_MUST_USE;

/* Returns the index of the mailbox NAME, in the vault if IS_VAULT, or PH_NO_MAILBOX. */
uint32_t ph_inventory_find(const struct ph_inventory *inventory, const char *name, bool is_vault);
/* Returns the mailbox at INDEX for the functions of mailbox/mailbox.h. Its owner's text is in ARENA. */
struct ph_mailbox ph_inventory_open(const struct ph_inventory *inventory, uint32_t index, struct ph_id user,
                                    struct ph_arena *arena);

static inline bool ph_copy_needs_digest(const struct ph_copy *copy)
{
    return !copy->is_paired &&
           memcmp(&copy->digest, &(struct ph_content_digest){0}, sizeof copy->digest) == 0;
}

#endif
