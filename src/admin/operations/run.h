/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs an operation by its name, with the rights check, the audit record, the redaction and the metrics.
 *
 * Threads: any. Blocking: yes. admin/core/operations.h lists the errors.
 */
#ifndef PH_ADMIN_OPERATIONS_RUN_H
#define PH_ADMIN_OPERATIONS_RUN_H

#include "admin/core/operations.h"

/* The warning of an operation with PH_OP_ALL_MAIL. */
#define PH_ADMIN_UNSEEN_MAIL "a datacenter was not reached, and may have mail that this command did not see"

/* The caller releases *OUT_RESULT, an object. It is NULL after a failure. */
int ph_admin_run(struct ph_admin *admin, const struct ph_admin_request *request,
                 const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err) PH_MUST_USE;

/* Resolves the account that OPERATION with ARGUMENTS acts on, in ARENA. It need not exist. The id is not set if they name none. */
struct ph_request_account ph_admin_resolve(const struct ph_admin *admin, const char *operation,
                                           const json_t *arguments, struct ph_arena *arena);

/* Checks that OPERATION can run as a task, and would start with ARGUMENTS. It fails as the operation would, and with PH_EINVALID
 * for an argument that the operation would ignore. */
int ph_admin_rehearse(struct ph_admin *admin, const char *operation, const json_t *arguments,
                      struct ph_error *err) PH_MUST_USE;
/* Reports whether the task OPERATION reads or writes files of its server, so that no other server can take it over. */
bool ph_admin_is_bound(struct ph_bytes operation);

#endif
