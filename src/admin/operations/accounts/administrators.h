/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on roles (auth/roles.h) and second factors (auth/credential/second_factor.h). */
#ifndef PH_ADMIN_OPERATIONS_ADMINISTRATORS_H
#define PH_ADMIN_OPERATIONS_ADMINISTRATORS_H

#include "admin/operations/functions.h"
#include "auth/roles.h"

ph_operation_run ph_op_admin_add, ph_op_admin_list, ph_op_admin_remove;
ph_operation_run ph_op_second_factor_reset, ph_op_second_factor_oidc;

#endif
