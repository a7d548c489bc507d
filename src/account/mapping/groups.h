/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who belongs to a group. A member is a user whom the group's mail reaches through groups and aliases, stored or in the directory.
 * Forwards and catch-alls make nobody a member.
 *
 * Names are canonical. Threads: any. Blocking: the store and the directory.
 */
#ifndef PH_AUTH_GROUPS_H
#define PH_AUTH_GROUPS_H

#include "account/ids.h"

/* Returns PH_OK for a member, PH_ENOTFOUND for anyone else, or an error of the store. */
int ph_group_has_member(struct ph_accounts *accounts, struct ph_id group, struct ph_id user,
                        struct ph_error *err) PH_MUST_USE;
/* Returns PH_OK if ADDRESS is a group or an alias with at least one target, otherwise PH_ENOTFOUND. */
int ph_group_check(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err) PH_MUST_USE;

/* A group whose target is its own "@domain" has that domain's users as members. The stored form names no domain, so it survives a
 * rename. These two do not block. */
#define PH_MAPPING_STORED_USERS "domainUsers:"
bool ph_mapping_follows_domain(const struct ph_mapping *mapping);
/* Reports whether such a group includes USER, who is in its domain. Shared mailboxes and users who have left are not included. */
bool ph_domain_group_includes(struct ph_accounts *accounts, struct ph_id user);

/* For callers that cache memberships. Neither blocks. The mark grows whenever this process learns of a change to the accounts. A
 * directory announces no changes, so a result also expires after ph_groups_cache_ms, which is at most MAX_MS. */
uint64_t ph_groups_mark(struct ph_accounts *accounts);
unsigned ph_groups_cache_ms(const struct ph_accounts *accounts, unsigned max_ms);

#endif
