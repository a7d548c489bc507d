/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/functions.h"

#include "admin/core/declaration.h"
#include "admin/operations/accounts/administrators.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/invitation.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/support.h"
#include "admin/operations/accounts/user_details.h"
#include "admin/operations/mail/expire.h"
#include "admin/operations/mail/import_setting.h"
#include "admin/operations/mail/inventory.h"
#include "admin/operations/mail/recover.h"
#include "admin/operations/mail/search.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/hold.h"
#include "admin/operations/policy/rules.h"
#include "admin/operations/provision/provision.h"
#include "admin/operations/store/backup.h"
#include "admin/operations/store/erase.h"
#include "admin/operations/store/key.h"
#include "admin/operations/store/store_read.h"

#define OP(name, function, ...) function,
#define COMMAND(...) NULL,

/* clang-format off */
static ph_operation_run *const functions[] = {
#include "admin/core/table/commands.def"
#include "admin/core/table/internal.def"
};
/* clang-format on */

ph_operation_run *ph_op_function(const struct ph_op_declaration *declaration)
{
    return functions[ph_op_index(declaration)];
}
