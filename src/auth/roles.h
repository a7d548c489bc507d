/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Named administrators: users with a role, which is a fixed set of scopes, for all domains or some. A role is stored under the
 * account's id.
 *
 * Domains are canonical. Threads: any. Lookups answer from memory; changes block on the store.
 */
#ifndef PH_AUTH_ROLES_H
#define PH_AUTH_ROLES_H

#include "account/accounts.h"
#include "auth/grant.h"

struct ph_role {
    const char *name; /* static: "administrator", "helpdesk", "auditor" or "compliance" */
    struct ph_grant grant;
};

/* Sets the name and the scopes of *OUT_ROLE. PH_EINVALID lists the roles. */
int ph_role_parse(struct ph_bytes name, struct ph_role *out_role, struct ph_error *err) PH_MUST_USE;
/* Reports whether USER is current and has a role. Its domains are in ARENA, and include all of their customers'.
 * Does not check whether the user may log in. */
bool ph_role_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                 struct ph_role *out_role);
/* Returns the domains that the role of USER was given for, in ARENA. */
struct ph_bytes ph_role_given_domains(struct ph_accounts *accounts, struct ph_id user,
                                      struct ph_arena *arena);
/* Replaces the role of USER, who exists. NULL removes it. Deletes the support grants to USER that it does not cover. */
int ph_role_set(struct ph_accounts *accounts, struct ph_id user, const struct ph_role *role,
                struct ph_error *err) PH_MUST_USE;

struct ph_administrator {
    struct ph_id user;
    struct ph_bytes address;
    struct ph_role role;
    struct ph_administrator *next;
};
/* Returns all administrators, sorted by address, in ARENA. */
struct ph_administrator *ph_roles_list(struct ph_accounts *accounts, struct ph_arena *arena);
/* Replaces DOMAIN, which is about to leave its customer or the site, by SUCCESSOR in every role that was given for it. That may be empty.
 * A role whose account is in DOMAIN loses all the customer's domains. A role that has no domain left is removed. */
int ph_roles_forget_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes successor,
                           struct ph_error *err) PH_MUST_USE;
/* Replaces the id FORMER of a domain (account/domain_tenure.h) by NEXT in every role. */
int ph_roles_replace_id(struct ph_accounts *accounts, struct ph_bytes former, struct ph_bytes next,
                        struct ph_error *err) PH_MUST_USE;

#endif
