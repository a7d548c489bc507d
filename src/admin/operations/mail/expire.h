/* SPDX-License-Identifier: Apache-2.0 */
/* The operations that delete old mail (task/expire.h). */
#ifndef PH_ADMIN_OPERATIONS_EXPIRE_H
#define PH_ADMIN_OPERATIONS_EXPIRE_H

#include "admin/operations/functions.h"
#include "task/expire.h"

/* expire.c */
ph_operation_run ph_op_retention_apply, ph_op_retention_preview;
/* retention.c */
ph_operation_run ph_op_retention_set, ph_op_retention_remove;

/* Puts into the result's "notice" how much the rule CHANGE would delete. */
int ph_op_retention_estimate(struct ph_operation *op, const struct ph_rule *change,
                             struct ph_expire_counts *out_counts) PH_MUST_USE;
/* Returns PH_EDENIED if the address TO would put a mailbox of USER under a shorter rule. */
int ph_op_retention_check_move(struct ph_operation *op, struct ph_id user, struct ph_bytes to) PH_MUST_USE;

/* Completes OPTIONS with the layers, runs them, and puts the counts into the result. */
int ph_op_run_expiry(struct ph_operation *op, struct ph_expire_options *options,
                     struct ph_expire_counts *out_counts) PH_MUST_USE;

#endif
