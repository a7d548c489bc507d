/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The records of a store that give access (the column `access` of account/records.def), and the rules, as a sorted list. An item's id
 * names people by their ids.
 *
 * It is the one answer to who can open an account or get its mail: the commands that show or end access
 * read the list of one user or customer (admin/operations/accounts/access.h). Threads: one. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_ACCESS_ITEMS_H
#define PH_ADMIN_RECOVERY_ACCESS_ITEMS_H

#include "account/authors.h"
#include "account/ids.h"
#include "account/record_kinds.h"
#include "admin/core/operations.h"
#include "base/array.h"

struct ph_access_item {
    const char *id;
    const struct ph_record_kind *kind;
    unsigned effect;   /* of enum ph_access_effect; 0: other items only refer to it */
    const char *owner; /* the id of the item of its user or mailbox; may be NULL */
    const char *name;  /* for the operator; for a user its address, and for a domain or a mailbox as stored */
    struct ph_bytes value;
    /* These are NULL where they do not apply. */
    const char *of;             /* the user, address, domain or "all" that it is about */
    const char *party;          /* the name that gets the access or the mail; NULL for a credential */
    const char *detail;         /* such as a mailbox, the name of a token, or the terms of a deputy */
    enum ph_rule_author author; /* of a rule */
    /* What its kind needs to end it. */
    struct ph_id user; /* of a user, a mailbox or a record of one */
    const char *place[2];
    unsigned number;
};

struct ph_access_items {
    PH_ARRAY(struct ph_access_item) list;
};

struct ph_access_job {
    const struct ph_admin *admin;
    struct ph_arena *arena;
    struct ph_error *err;
    /* With one of these two, only the accounts and mappings of that user or those domains are read. With domains, all rules are listed. */
    struct ph_id user;
    struct ph_bytes domains; /* separated by spaces */
    struct ph_bytes mailbox; /* with a user: of their shares, only those of this one; empty: all */
};

/* Returns the `access` of KIND. */
const struct ph_record_access *ph_access_of(const struct ph_record_kind *kind);

/* Fills a zeroed list. Texts are in the job's arena. */
int ph_access_items_read(const struct ph_access_job *job, struct ph_access_items *items) PH_MUST_USE;
/* Returns NULL if there is none, or if ID is NULL. */
const struct ph_access_item *ph_access_items_find(const struct ph_access_items *items, const char *id);

/* Finds the canonical address in TO, the destination of a Sieve action as the user wrote it. */
bool ph_access_destination(struct ph_bytes to, struct ph_arena *arena, struct ph_bytes *out_address);

/* Ends the access that ITEM of OWN gives to its party (access_write.c). */
int ph_access_item_revoke(const struct ph_access_job *job, const struct ph_access_items *own,
                          const struct ph_access_item *item) PH_MUST_USE;

#endif
