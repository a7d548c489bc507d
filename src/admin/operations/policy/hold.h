/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for legal holds (account/holds.h). */
#ifndef PH_ADMIN_OPERATIONS_HOLD_H
#define PH_ADMIN_OPERATIONS_HOLD_H

#include "account/holds.h"
#include "admin/operations/operations-private.h"

ph_operation_run ph_op_hold_add, ph_op_hold_remove, ph_op_hold_list;

/* Returns a new array with the holds that apply to NAME, or with all holds if it is empty. */
json_t *ph_hold_items(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena);
/* Reads the required argument "reason", one line of text. WHY completes "say why ..." in the error. */
int ph_op_reason(struct ph_operation *op, const char *why, struct ph_bytes *out_reason) PH_MUST_USE;

#endif
