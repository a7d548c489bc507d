/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for legal holds (account/holds.h). */
#ifndef PH_ADMIN_OPERATIONS_HOLD_H
#define PH_ADMIN_OPERATIONS_HOLD_H

#include "account/holds.h"
#include "admin/operations/functions.h"

ph_operation_run ph_op_hold_add, ph_op_hold_remove, ph_op_hold_list;

/* Reads the required argument "reason", one line of text. WHY completes "say why ..." in the error. */
int ph_op_reason(struct ph_operation *op, const char *why, struct ph_bytes *out_reason) PH_MUST_USE;

#endif
