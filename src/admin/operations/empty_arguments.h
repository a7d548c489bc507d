/* SPDX-License-Identifier: Apache-2.0 */
/* An unset shell variable must not widen an operation that destroys data. */
#ifndef PH_ADMIN_OPERATIONS_EMPTY_ARGUMENTS_H
#define PH_ADMIN_OPERATIONS_EMPTY_ARGUMENTS_H

#include "admin/operations/operations-private.h"

/* PH_EINVALID: the operation is destructive, and an argument that narrows it is an empty text. */
int ph_op_check_empty_arguments(struct ph_operation *op) PH_MUST_USE;

#endif
