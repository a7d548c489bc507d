/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The holder of an address is the user, alias or group that takes its mail, perhaps without the subaddress or through a domain alias.
 * Queued mail and scripts keep the holder's id beside the address, so they follow a rename and never reach a later holder.
 *
 * Addresses need not be canonical. Results are in ARENA or borrowed. Threads: any. Blocking: the store, unless it is cached.
 */
#ifndef PH_DELIVERY_EXPAND_HOLDERS_H
#define PH_DELIVERY_EXPAND_HOLDERS_H

#include "account/ids.h"

/* The canonical addresses that delivery tries for one address, in order. The last one is the holder's. */
struct ph_holder_path {
    struct ph_bytes list[4];
    unsigned count; /* 0: it is no address */
};
struct ph_holder_path ph_holder_path(struct ph_accounts *accounts, char subaddress_separator,
                                     struct ph_bytes address, struct ph_arena *arena);

/* Reports whether any address has changed hands. Until then no record needs an id. Never blocks. */
bool ph_holders_have_changed(struct ph_accounts *accounts);
/* Returns the id to keep beside ADDRESS. It is not set if it can be omitted: see ph_holder_first. */
struct ph_id ph_holder_of(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                          struct ph_arena *arena);

/* These two are for a record without the id. The result is not set if the address still has the same holder. */

/* Returns the first holder, which an omitted id stands for. */
struct ph_id ph_holder_first(struct ph_accounts *accounts, const struct ph_holder_path *path);
/* Returns the holder at the Unix time AT_US. If that is no longer known, it is an id that has ended. */
struct ph_id ph_holder_at(struct ph_accounts *accounts, const struct ph_holder_path *path, uint64_t at_us,
                          struct ph_arena *arena);
/* Returns an id for the canonical ADDRESS that leads nowhere. */
struct ph_id ph_holder_ended(struct ph_bytes address, struct ph_arena *arena);

/* If *ADDRESS, which has PATH, no longer leads to HOLDER, replaces it with the holder's present address, without a subaddress. Returns
 * false if HOLDER has ended. MADE_US is the Unix time of the record. Never blocks. */
bool ph_holder_follow(struct ph_accounts *accounts, const struct ph_holder_path *path, struct ph_id holder,
                      uint64_t made_us, struct ph_bytes *address);

/* Reports whether USER and the canonical ADDRESS have different customers, and one of them has changed hands since AT_US. */
bool ph_holder_has_parted(struct ph_accounts *accounts, char subaddress_separator, struct ph_id user,
                          struct ph_bytes address, uint64_t at_us);

#endif
