/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
/* The options of `deputy add`. */
#ifndef PH_ADMIN_OPERATIONS_POLICY_DEPUTY_H
#define PH_ADMIN_OPERATIONS_POLICY_DEPUTY_H

#include "admin/operations/functions.h"

/* Returns the rule's value (account/deputies.h): the argument "access", or else what the options say. */
int ph_op_deputy_access(struct ph_operation *op, struct ph_bytes *out_text) PH_MUST_USE;

#endif
