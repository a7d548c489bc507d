/* SPDX-License-Identifier: Apache-2.0 */
/*
 * migrate/merge/inventory.h for a store that may belong to a running server (admin/operations/mail/inventory.h).
 * Threads: one. Blocking.
 */
#ifndef PH_ADMIN_ACCOUNT_INVENTORY_H
#define PH_ADMIN_ACCOUNT_INVENTORY_H

#include "admin/account/account_export.h"
#include "migrate/merge/inventory.h"

/* A store that runs operations. */
struct ph_admin_peer {
    ph_admin_ask_function *ask;
    void *ctx;
};

/* A copy as the content of those operations. Both ends are the same program on one machine. */
struct ph_packed_copy {
    struct ph_arrival arrival;
    uint64_t uid;
    uint64_t mailbox;
    int64_t saved_ms;
};

enum { PH_PACKED_DIGESTS_MAX = 256 };

static inline struct ph_packed_copy ph_copy_pack(const struct ph_copy *copy)
{
    return (struct ph_packed_copy){
        {copy->id, copy->origin, copy->digest}, copy->uid, copy->mailbox, copy->saved_ms};
}

/* Like ph_inventory_read, without PH_INVENTORY_SALVAGE. */
int ph_account_inventory_read(const struct ph_admin_peer *store, const char *user,
                              struct ph_inventory *inventory, struct ph_error *err) PH_MUST_USE;
/* Like ph_inventory_add_digests. */
int ph_account_inventory_add_digests(const struct ph_admin_peer *store, const char *user,
                                     const struct ph_inventory *inventory, struct ph_copy *copies,
                                     size_t count, bool stores, struct ph_error *err) PH_MUST_USE;

#endif
