/* SPDX-License-Identifier: Apache-2.0 */
/*
 * User names without a domain.
 *
 * At login, such a name stands for a user of the default domain. In a keyspace shared with James it can also be the name
 * of an account: without virtual hosting James stores the user `bob`, who receives the mail for bob@ every local domain.
 *
 * Threads: any. Blocking: the store, where the keyspace is shared.
 */
#ifndef PH_AUTH_USER_NAME_H
#define PH_AUTH_USER_NAME_H

#include "account/accounts.h"

/* With more domains than this, a login name is not looked up in each of them. */
enum { PH_LOGIN_DOMAINS_MAX = PH_ACCOUNTS_PREFETCH_MAX };

/* Like ph_address_canonical, but accepts a name without a domain in a keyspace shared with James. Does not read the store. */
int ph_user_canonical(const struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                      struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;

/* Replaces the canonical *ADDRESS by the spelling under which a user, an alias or a group has it, or else by the one to store for a new
 * name (base/text/spelling.h). An exact match comes first. Reads the store only for a local part that is not ASCII. */
int ph_address_respell(struct ph_accounts *accounts, struct ph_bytes *address, struct ph_arena *arena,
                       struct ph_error *err) PH_MUST_USE;

/* Finds the user whose own address is ADDRESS, which is canonical and in a local domain. *OUT_USER borrows from ADDRESS or from
 * the table of addresses. Returns PH_ENOTFOUND if there is none. */
int ph_user_of_address(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id *out_user,
                       struct ph_error *err) PH_MUST_USE;

/* Finds the name of the user who logs in as LOCAL, a canonical local part. In this order: James's user of that name, the name in the
 * default domain, and in a shared keyspace the only user with that local part. The user need not exist.
 * Returns PH_ENOTFOUND if no rule applies. */
int ph_user_of_login(struct ph_accounts *accounts, struct ph_bytes local, struct ph_arena *arena,
                     struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;

/* Returns the user's address: ph_user_name, or for a user without a domain the name in the default domain, if that is set. */
struct ph_bytes ph_user_address(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena);

#endif
