/* SPDX-License-Identifier: Apache-2.0 */
/* The operation "store read", through which `posthouse store migrate` reads its source. */
#ifndef PH_ADMIN_STORE_READ_H
#define PH_ADMIN_STORE_READ_H

#include "admin/core/operations.h"
#include "migrate/store/migration.h"

struct ph_operation;

int ph_op_store_read(struct ph_operation *op);

#endif
