/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a caller's grant covers. admin/operations/permission.h checks a whole request with these functions.
 *
 * Threads: any. Blocking: the store, for a caller with limited domains.
 */
#ifndef PH_ADMIN_CORE_RIGHTS_H
#define PH_ADMIN_CORE_RIGHTS_H

#include "account/authors.h"
#include "admin/core/operations.h"
#include "auth/grant.h"

/* Checks only the scopes, for a request whose arguments are not known yet. Returns PH_OK or PH_EDENIED. */
int ph_admin_check_scopes(const struct ph_grant *grant, const char *operation,
                          struct ph_error *err) PH_MUST_USE;

/* Returns whom the caller acts for. */
enum ph_rule_author ph_op_author(const struct ph_admin_request *request);

/* Returns the author to record for a change that would be AUTHOR's. For `apply`, the site may give another one as the argument "author". */
enum ph_rule_author ph_op_recorded_author(const struct ph_admin_request *request, enum ph_rule_author author);
/* For an operation with PH_OP_NARROWS: reports whether the caller may see NAME, a canonical address or domain. */
bool ph_op_covers(const struct ph_admin_request *request, struct ph_bytes name);
/* Like ph_grant_covers, for an address or a domain in any spelling. */
bool ph_grant_covers_text(const struct ph_grant *grant, struct ph_bytes text);
/* The same for a record of the Unix time AT_US, which must not be from an earlier customer of the domain (account/domain_tenure.h). */
bool ph_grant_covers_at(const struct ph_grant *grant, struct ph_accounts *accounts, struct ph_bytes text,
                        uint64_t at_us);
/* The same for a record that has the account USER under ADDRESS. An earlier customer's user can also occur in later records, such as
 * those of queued mail. USER is not set if the record omits the id. */
bool ph_grant_covers_user_at(const struct ph_grant *grant, struct ph_accounts *accounts,
                             struct ph_bytes address, struct ph_id user, uint64_t at_us);
/* Reports whether TEXT is an address or a domain of this site that GRANT does not cover. A failed lookup counts as one. */
bool ph_grant_is_foreign(const struct ph_grant *grant, struct ph_accounts *accounts, struct ph_bytes text);
/* Reports whether GRANT allows everything that OTHER does. */
bool ph_grant_includes(const struct ph_grant *grant, const struct ph_grant *other);
/* Reports whether GRANT covers all of DOMAINS, which have the form of a grant's. */
bool ph_grant_covers_all(const struct ph_grant *grant, struct ph_bytes domains);

#endif
