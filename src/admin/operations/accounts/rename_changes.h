/* SPDX-License-Identifier: Apache-2.0 */
/* Names the rules that a rename ends and begins. Blocking: the store, for ph_op_report_rename. */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_RENAME_CHANGES_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_RENAME_CHANGES_H

#include "admin/account/rule_types.h"
#include "admin/operations/functions.h"

/* Puts the lists "ending" and "beginning" into the result and its notice. Call it before the rename. FROM and TO are canonical:
 * two addresses, or twice "@domain". A caller with limited domains gets only the rules that those domains own. */
int ph_op_report_rename(struct ph_operation *op, struct ph_bytes from, struct ph_bytes to,
                        bool frees_address) PH_MUST_USE;
/* Returns the command of RULE, and its fields as that command lists them. */
const char *ph_op_describe_rule(struct ph_operation *op, const struct ph_rule_type *type,
                                const struct ph_rule *rule);

/* Appends LINE, unless it is NULL, to the result's "notice", which the command line prints. */
void ph_op_add_notice(struct ph_operation *op, const char *line);
void ph_op_add_text(json_t *texts, const char *text);
/* Puts the array TEXTS, sorted, into the result as KEY. Unless it is empty, the notice lists it too, under HEADING. */
void ph_op_put_list(struct ph_operation *op, const char *key, const char *heading, const json_t *texts);

#endif
