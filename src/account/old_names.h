/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the old name of a renamed user or domain means now. Logins and commands both ask here.
 *
 * Names are canonical, and results are in ARENA. Threads: any. Blocking: the store, but only for a name that a rename gave up.
 */
#ifndef PH_ACCOUNT_OLD_NAMES_H
#define PH_ACCOUNT_OLD_NAMES_H

#include "account/accounts.h"

/* Returns the domain to which DOMAIN was renamed, while one customer has both. Otherwise returns nothing. */
struct ph_bytes ph_domain_new_name(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_arena *arena);

/* Follows *ADDRESS for as long as it is an alias with one target. This always reads the store. */
int ph_address_follow_aliases(struct ph_accounts *accounts, struct ph_bytes *address, struct ph_arena *arena,
                              struct ph_error *err) PH_MUST_USE;
/* Replaces *NAME by the present name of the account that had it, if the address leads only to that account and has its customer. */
int ph_user_follow_rename(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_arena *arena,
                          struct ph_error *err) PH_MUST_USE;
/* The same for a login name, unless its domain is suspended. */
int ph_user_follow_login(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_arena *arena,
                         struct ph_error *err) PH_MUST_USE;

#endif
