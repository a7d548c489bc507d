/* SPDX-License-Identifier: Apache-2.0 */
/* Lists for operations with PH_OP_NARROWS. A caller with limited domains gets only those. Blocking: the store. */
#ifndef PH_ADMIN_CORE_NARROWING_H
#define PH_ADMIN_CORE_NARROWING_H

#include "admin/core/declaration.h"
#include "admin/core/operations-private.h"

/* EACH gets OP as its context. A result other than PH_OK ends the list and is returned. */
int ph_op_each_domain(struct ph_operation *op, int (*each)(struct ph_bytes domain, void *ctx)) PH_MUST_USE;
/* Lists the users of DOMAIN, or if that is empty, all that the caller may see. AFTER is as in account/listing.h. */
int ph_op_each_user(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes after,
                    int (*each)(struct ph_id user, void *ctx)) PH_MUST_USE;
/* The same, for the operation's optional arguments "domain", which must exist, and "after". */
int ph_op_each_selected_user(struct ph_operation *op, int (*each)(struct ph_id user, void *ctx)) PH_MUST_USE;

/* Calls RUN. If the request has the argument "of-domain", which must name a domain of the site, only its items reach the sink. */
int ph_op_run_selecting(struct ph_operation *op, const struct ph_op_declaration *declaration,
                        int (*run)(struct ph_operation *op)) PH_MUST_USE;

/* GROUPS is a JSON object with an array for each wanted domain. Each gets the text of its users' ids. */
int ph_op_group_users(struct ph_accounts *accounts, json_t *groups, struct ph_error *err) PH_MUST_USE;

#endif
