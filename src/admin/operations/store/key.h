/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on the master keys of an encrypted store. */
#ifndef PH_ADMIN_OPERATIONS_KEY_H
#define PH_ADMIN_OPERATIONS_KEY_H

#include "admin/operations/functions.h"

ph_operation_run ph_op_key_list, ph_op_key_rotate, ph_op_key_retire;

#endif
