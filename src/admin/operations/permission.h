/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one check of who may run what. It serves the API, the console and tasks; the admin socket has no grant and passes.
 *
 * It reads nothing from the store, so a refusal does not tell whether a name exists. Threads: any.
 */
#ifndef PH_ADMIN_OPERATIONS_PERMISSION_H
#define PH_ADMIN_OPERATIONS_PERMISSION_H

#include "admin/operations/operations.h"
#include "auth/grant.h"

/* Checks only the scopes, for a request whose arguments are not known yet. Returns PH_OK or PH_EDENIED. */
int ph_admin_check_scopes(const struct ph_grant *grant, const char *operation,
                          struct ph_error *err) PH_MUST_USE;
/* Checks scopes and domains. `task submit` is checked as the operation that it submits. Returns PH_OK or PH_EDENIED. */
int ph_admin_check(const struct ph_admin *admin, const struct ph_admin_request *request,
                   struct ph_error *err) PH_MUST_USE;

/* For an operation with PH_OP_NARROWS: reports whether the caller may see NAME, a canonical address or domain. */
bool ph_op_covers(const struct ph_admin_request *request, struct ph_bytes name);

/* Reads the argument "domain", a list of local domains with commas, for a new grant. Empty if it is absent. Blocking: the store. */
struct ph_operation;
int ph_op_granted_domains(struct ph_operation *op, struct ph_bytes *out_domains) PH_MUST_USE;
/* `session show`: who the caller is, and which operations they may use. */
int ph_op_session_show(struct ph_operation *op);

#endif
