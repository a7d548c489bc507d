/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records which forwards users have set themselves (account/authors.h), so that `apply --prune` keeps them. The record follows a rename
 * of the user or of the target. Other types of mappings are ignored.
 *
 * Threads: any. Blocking: the store. A lookup blocks only for a subaddress in a mapping without `target_id`.
 */
#ifndef PH_ADMIN_ACCOUNT_FORWARD_AUTHOR_H
#define PH_ADMIN_ACCOUNT_FORWARD_AUTHOR_H

#include "account/accounts.h"
#include "account/authors.h"

/* Any AUTHOR but the user removes the record. */
int ph_forward_note_author(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           enum ph_rule_author author, struct ph_arena *arena,
                           struct ph_error *err) PH_MUST_USE;
bool ph_forward_is_by_user(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           struct ph_arena *arena);

#endif
