/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on support grants (auth/support.h). */
#ifndef PH_ADMIN_OPERATIONS_SUPPORT_H
#define PH_ADMIN_OPERATIONS_SUPPORT_H

#include "admin/operations/functions.h"
#include "auth/support.h"

ph_operation_run ph_op_support_grant, ph_op_support_list, ph_op_support_revoke;

#endif
