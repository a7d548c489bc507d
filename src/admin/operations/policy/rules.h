/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on policy rules. The first word of the operation's name selects the type (admin/account/rule_types.h). */
#ifndef PH_ADMIN_OPERATIONS_RULES_H
#define PH_ADMIN_OPERATIONS_RULES_H

#include "admin/account/rule_cleanup.h"
#include "admin/operations/functions.h"

ph_operation_run ph_op_rule_add, ph_op_rule_remove, ph_op_rule_list;
/* Returns the rules that ph_op_rule_add would store or ph_op_rule_remove would remove. */
int ph_op_rule_select(struct ph_operation *op, bool is_removal, struct ph_rule **out_rules) PH_MUST_USE;

struct ph_rule_job ph_op_rule_job(struct ph_operation *op);
/* Calls FORGET (admin/account/rule_cleanup.h) for NAME, and puts its warning into the result. */
int ph_op_forget_rules(struct ph_operation *op,
                       int (*forget)(const struct ph_rule_job *job, struct ph_bytes name,
                                     const char **out_warning),
                       struct ph_bytes name) PH_MUST_USE;

#endif
