/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists of users and mappings that resume after a name, so that a late page costs as much as the first.
 *
 * The order is the store's: by address on SQLite and in the account index, otherwise by token. AFTER is the address of an item that an
 * earlier call listed, or empty for the start. It does not have to exist any more. A result of EACH other than PH_OK ends the list and is
 * returned.
 */
#ifndef PH_AUTH_LISTING_H
#define PH_AUTH_LISTING_H

#include "account/accounts.h"
#include "store/account/mapping.h"

int ph_user_list_after(struct ph_accounts *accounts, struct ph_bytes domain_or_empty, struct ph_bytes after,
                       int (*each)(struct ph_id user, void *ctx), void *ctx,
                       struct ph_error *err) PH_MUST_USE;

/* Reads the display names of COUNT listed users into ARENA, in parallel. A name is empty if there is none. */
int ph_user_display_names(struct ph_accounts *accounts, const struct ph_id *users, size_t count,
                          struct ph_arena *arena, struct ph_bytes *out_names,
                          struct ph_error *err) PH_MUST_USE;

/* Lists the mappings of the sources that follow the source AFTER. The order is that of their ids, and the mappings of one source are adjacent. */
int ph_mapping_list_after(struct ph_accounts *accounts, struct ph_bytes after,
                          int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                          struct ph_error *err) PH_MUST_USE;

/* Lists the mappings that match, by their present addresses. In a keyspace shared with James, a search for an address lists all. */
int ph_mapping_search(struct ph_accounts *accounts, const struct ph_mapping_search *search,
                      int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                      struct ph_error *err) PH_MUST_USE;

/* Drops the cached mappings of SOURCE, a canonical address or the text of an announced id, so that the next ph_mapping_list shows other nodes' changes. */
void ph_mapping_uncache(struct ph_accounts *accounts, struct ph_bytes source);

#endif
