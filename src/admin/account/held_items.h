/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a lockdown holds of an account, other than its logins and its queued mail (account/epoch.h). An item acts again once it is approved.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_HELD_ITEMS_H
#define PH_ADMIN_HELD_ITEMS_H

#include "admin/core/operations.h"

struct ph_held_item {
    int kind;             /* of account/records.def */
    struct ph_bytes name; /* to show */
    struct ph_bytes item;
    bool is_made_share; /* of another user's mailbox; ITEM is then a name of mailbox/acl/makers.h */
};

struct ph_held_items {
    struct ph_held_item *items;
    size_t count;
};

/* The list is in ARENA. */
int ph_held_items_list(const struct ph_admin *admin, struct ph_id user, struct ph_arena *arena,
                       struct ph_held_items *out_items, struct ph_error *err) PH_MUST_USE;
int ph_held_item_approve(const struct ph_admin *admin, struct ph_id user, const struct ph_held_item *item,
                         struct ph_error *err) PH_MUST_USE;
/* Describes the entries without a known maker in the mailboxes that USER can share, between commas. No lockdown of USER holds them. */
int ph_unheld_shares_describe(const struct ph_admin *admin, struct ph_id user, struct ph_arena *arena,
                              const char **out_text, struct ph_error *err) PH_MUST_USE;

#endif
