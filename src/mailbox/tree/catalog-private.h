/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entries of a catalog (PH_RECORD_CATALOG). Times are Unix seconds.
 *
 *     &ID    "TIME HASH"                the account has this mailbox; HASH is of its name
 *     &ID-   "TIME UIDVALIDITY NAME"    it was closed
 *
 * The owner of a catalog is the account's id, or that of a hidden user (mailbox/hidden.h).
 */
#ifndef PH_MAILBOX_TREE_CATALOG_PRIVATE_H
#define PH_MAILBOX_TREE_CATALOG_PRIVATE_H

#include "account/records.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/tree/catalog.h"

enum {
    PH_CATALOG_WRITE_SECONDS =
        120, /* by then, a write that found the mailbox before it was closed has ended */
    PH_CATALOG_OVERDUE_SECONDS = 300, /* by then, the server that closed it has dealt with it, or has died */
};

struct ph_catalog_entry {
    struct ph_uuid id; /* first, for ph_compare_ids */
    bool is_listed;
    bool is_closed;
    uint64_t listed_s;
    uint64_t closed_s;
    uint64_t name_hash;
    struct ph_bytes closed_name;
    uint32_t closed_uid_validity;
    unsigned name_count;  /* in the index */
    bool has_listed_name; /* the index has the name with NAME_HASH */
    bool is_resolved;     /* its own row has been read in this round */
};

uint64_t ph_catalog_hash(struct ph_bytes name);

/* Adds what RECORD says to ENTRY. Returns false if it is malformed. */
bool ph_catalog_parse(const struct ph_record_entry *record, struct ph_arena *arena,
                      struct ph_catalog_entry *entry);
int ph_catalog_get(struct ph_db *db, struct ph_id user, const struct ph_uuid *id, struct ph_arena *arena,
                   struct ph_catalog_entry *out_entry, struct ph_error *err) PH_MUST_USE;

void ph_catalog_put_closed(const struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                           struct ph_plan *plan);
void ph_catalog_remove_closed(struct ph_id user, const struct ph_uuid *id, struct ph_plan *plan);
/* Removes what there is of ENTRY. */
void ph_catalog_remove(struct ph_id user, const struct ph_catalog_entry *entry, struct ph_plan *plan);

/* Ends ENTRY, which is closed or has no own row. If it has messages, it is reopened without a name, and the result is 1. */
int ph_catalog_finish(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_catalog_entry *entry,
                      struct ph_error *err) PH_MUST_USE;

#endif
