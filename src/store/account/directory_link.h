/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directoryLink(id; name): the id of a directory entry's account.
 *
 * It is a hint for finding the account of a renamed entry. The source of truth is the id in the user's row.
 */
#ifndef PH_STORE_DIRECTORY_LINK_H
#define PH_STORE_DIRECTORY_LINK_H

#include "base/id.h"
#include "db/db.h"

/* The `alg` of a directory user's row. Its `password` is the id. */
#define PH_DIRECTORY_ALG PH_BYTES("ldap")

/* *OUT_USER is the arena's, and not set if there is no link. */
int ph_store_directory_link_get(struct ph_db *db, struct ph_bytes id, struct ph_arena *arena,
                                struct ph_id *out_user, struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every link, until it returns something other than PH_OK. Each link costs one query, and EACH may use the store. */
int ph_store_directory_link_each(struct ph_db *db, struct ph_arena *arena,
                                 int (*each)(struct ph_bytes id, struct ph_id user, void *ctx), void *ctx,
                                 struct ph_error *err) PH_MUST_USE;
void ph_store_directory_link_put(struct ph_plan *plan, struct ph_bytes id, struct ph_id user);

#endif
