/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps of a rename that concern accounts; admin/account/user_rename.h orders them. Each can be repeated. FROM and TO are canonical, and
 * are looked up in the store only. Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_USER_MOVE_H
#define PH_AUTH_USER_MOVE_H

#include "account/accounts.h"

/* Checks that FROM exists and may be renamed to TO. TO may be an alias of FROM. */
int ph_user_move_check(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                       struct ph_error *err) PH_MUST_USE;
/* Adds the user TO with FROM's password, unless TO exists. PH_ENOTFOUND: neither exists. */
int ph_user_move_row(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                     struct ph_error *err) PH_MUST_USE;
/* Moves the forwards of FROM, and redirects every mapping whose target is FROM or a subaddress of it. */
int ph_user_move_mappings(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                          char subaddress_separator, struct ph_error *err) PH_MUST_USE;
/* Removes the user FROM. With KEEPS_ADDRESS, it becomes an alias of TO first. */
int ph_user_move_finish(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                        bool keeps_address, struct ph_error *err) PH_MUST_USE;

/* In these three, FROM and TO are domains (admin/account/domain_move.h). */

/* Counts the mappings that would move. PH_ECONFLICT: TO has one for a name that FROM uses too. */
int ph_domain_check_mappings(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                             size_t *out_count, struct ph_error *err) PH_MUST_USE;
/* Gives TO the aliases, groups and catch-all of FROM, whose users have moved. */
int ph_domain_copy_mappings(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                            struct ph_error *err) PH_MUST_USE;
/* Then redirects the mappings that lead to them, and makes each of FROM an alias of its copy. */
int ph_domain_switch_mappings(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                              struct ph_error *err) PH_MUST_USE;

/* Serializes the renames of this process. */
void ph_user_move_lock(struct ph_accounts *accounts);
void ph_user_move_unlock(struct ph_accounts *accounts);
/* Drops all cached users and mappings. */
void ph_accounts_clear_cache(struct ph_accounts *accounts);

#endif
