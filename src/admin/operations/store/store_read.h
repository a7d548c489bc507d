/* SPDX-License-Identifier: Apache-2.0 */
/* The operation "store read", through which `posthouse store migrate` reads its source. */
#ifndef PH_ADMIN_STORE_READ_H
#define PH_ADMIN_STORE_READ_H

#include "admin/operations/operations.h"
#include "migrate/store/migration.h"

struct ph_operation;

int ph_op_store_read(struct ph_operation *op);

/* Returns the layers of ADMIN that a migration uses. The spool directory is in ARENA. */
struct ph_migration_store ph_admin_migration_store(const struct ph_admin *admin, struct ph_arena *arena);

#endif
