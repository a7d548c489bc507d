/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mappings do to the table of addresses (account/ids.h): an alias or a group ends with its last target, and an address of a
 * user ends with the user.
 *
 * Addresses and domains are canonical. Results are in ARENA or borrowed. Threads: any. The functions that take ERR block on the store,
 * and never ask the directory.
 */
#ifndef PH_ACCOUNT_MAPPING_HOLDERS_H
#define PH_ACCOUNT_MAPPING_HOLDERS_H

#include "account/ids.h"

/* Returns ADDRESS without its subaddress. SEPARATOR may be 0. */
struct ph_bytes ph_address_base(struct ph_bytes address, char separator, struct ph_arena *arena);

/* Finds the reference to store for the destination ADDRESS. */
int ph_reference_find(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                      struct ph_bytes *out_reference, struct ph_error *err) PH_MUST_USE;
/* Makes ADDRESS end with a user, if it is their subaddress or their name in an alias domain. */
int ph_address_attach_to_user(struct ph_accounts *accounts, struct ph_bytes address,
                              struct ph_error *err) PH_MUST_USE;

/* Gives the user, group or alias ID the address TO, which is free or leads only to ID. The mappings that lead to TO then lead to ID.
 * With KEEPS_OLD_ADDRESS, the old address becomes an alias. After a failure, the rename has either happened or can be repeated. */
int ph_mappings_rename(struct ph_accounts *accounts, struct ph_id id, struct ph_bytes to,
                       bool keeps_old_address, struct ph_error *err) PH_MUST_USE;
/* Deletes the alias that a rename to ADDRESS has replaced. A server needs it until it has learned of the rename. */
int ph_mappings_forget_replaced(struct ph_accounts *accounts, struct ph_bytes address,
                                struct ph_error *err) PH_MUST_USE;
/* Ends ID and removes the mappings that lead to it. An alias or a group that is left without a target ends too. */
int ph_mappings_retire(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err) PH_MUST_USE;
/* Ends the aliases and groups of DOMAIN, which has no users, and the mappings that lead to any of its addresses. It can be repeated. */
int ph_mappings_remove_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                              struct ph_error *err) PH_MUST_USE;

#endif
