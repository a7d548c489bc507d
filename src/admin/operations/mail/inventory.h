/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's side of admin/account/account_inventory.h.
 *
 *     import inventory {user, options} -> an item {id, name, uid_validity, vault, shared} for each mailbox, then packed copies
 *     import digests {user, mailbox, vault, dry_run}, packed copies as content -> the digest of each
 */
#ifndef PH_ADMIN_OPERATIONS_INVENTORY_H
#define PH_ADMIN_OPERATIONS_INVENTORY_H

#include "admin/core/operations-private.h"

ph_operation_run ph_op_import_inventory, ph_op_import_digests;

#endif
