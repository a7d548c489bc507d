/* SPDX-License-Identifier: Apache-2.0 */
/* `user list --long`: the state, usage and last login of each user. */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_USER_DETAILS_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_USER_DETAILS_H

#include "admin/operations/functions.h"

ph_operation_run ph_op_user_details;

#endif
