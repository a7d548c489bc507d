/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Support grants: each lets one named administrator log in as one user, until a set time. A grant is stored under both accounts' ids.
 *
 * Threads: any. Lookups answer from memory; changes block on the store.
 */
#ifndef PH_AUTH_SUPPORT_H
#define PH_AUTH_SUPPORT_H

#include "account/accounts.h"
#include "account/ids.h"
#include "account/last_login.h"

struct ph_support_grant {
    struct ph_id user;
    struct ph_id administrator;
    uint64_t until_ms;      /* Unix time */
    struct ph_bytes reason; /* one line */
    struct ph_support_grant *next;
};

/* Returns PH_EDENIED unless ADMINISTRATOR is another user, with a role that covers USER. The text does not tell which is missing. */
int ph_support_check_role(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                          struct ph_error *err) PH_MUST_USE;
/* The one rule for a login and for an open session: a grant that has not expired, the role, and two active accounts. Returns
 * PH_EDENIED with the reason. */
int ph_support_check(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                     struct ph_error *err) PH_MUST_USE;

/* Returns the grants on USER that have not expired, or all of them if USER is not set. They are sorted by expiry, and in ARENA. */
struct ph_support_grant *ph_support_list(struct ph_accounts *accounts, struct ph_id user,
                                         struct ph_arena *arena);
/* Deletes all grants that have expired. */
int ph_support_expire(struct ph_accounts *accounts, struct ph_error *err) PH_MUST_USE;
/* Adds or replaces a grant, and deletes all that have expired. */
int ph_support_put(struct ph_accounts *accounts, const struct ph_support_grant *grant,
                   struct ph_error *err) PH_MUST_USE;
/* Returns PH_ENOTFOUND if there is no such grant. */
int ph_support_revoke(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                      struct ph_error *err) PH_MUST_USE;
struct ph_role;
/* Deletes the grants to ADMINISTRATOR whose user ROLE does not cover, or all of them if it is NULL. */
int ph_support_keep_covered(struct ph_accounts *accounts, struct ph_id administrator,
                            const struct ph_role *role, struct ph_error *err) PH_MUST_USE;
/* Deletes the grants on USER and those to USER. */
int ph_support_forget(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

#endif
