/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one check of who may run what. It serves the API, the console and tasks; the admin socket has no grant and passes.
 *
 * A name of another domain is refused without a lookup, so the refusal does not tell whether it exists.
 * Threads: any. Blocking: the store, for a caller with limited domains.
 */
#ifndef PH_ADMIN_OPERATIONS_PERMISSION_H
#define PH_ADMIN_OPERATIONS_PERMISSION_H

#include "admin/core/rights.h"

struct ph_op_declaration;

/* Reports whether a caller with limited domains can use the operation at all. */
bool ph_op_suits_domains(const struct ph_op_declaration *declaration);
/* Checks the domains of the names among ARGUMENTS, which may be incomplete. Call it before anything is read for OPERATION. */
int ph_admin_check_names(const struct ph_grant *grant, const char *operation, const json_t *arguments,
                         struct ph_error *err) PH_MUST_USE;
/* Checks everything. `task submit` is checked as the operation that it submits. Returns PH_OK, PH_EDENIED or an error of the store. */
int ph_admin_check(const struct ph_admin *admin, const struct ph_admin_request *request,
                   struct ph_error *err) PH_MUST_USE;

/* For mail that a request names by id: returns why GRANT may neither read nor change that of ADDRESS, which it covers, or NULL. */
const char *ph_admin_mail_refusal(const struct ph_admin *admin, const struct ph_grant *grant,
                                  struct ph_bytes address);

/* Reads the argument "domain", a list of local domains with commas, for a new grant. Empty if it is absent. Blocking: the store. */
struct ph_operation;
int ph_op_granted_domains(struct ph_operation *op, struct ph_bytes *out_domains) PH_MUST_USE;
/* `session show`: who the caller is, and which operations they may use. */
int ph_op_session_show(struct ph_operation *op);

#endif
