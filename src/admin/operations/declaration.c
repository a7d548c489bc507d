/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/declaration.h"

#include "admin/operations/accounts/administrators.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/support.h"
#include "admin/operations/accounts/user_details.h"
#include "admin/operations/mail/expire.h"
#include "admin/operations/mail/import_setting.h"
#include "admin/operations/mail/recover.h"
#include "admin/operations/mail/search.h"
#include "admin/operations/operations-private.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/hold.h"
#include "admin/operations/policy/rules.h"
#include "admin/operations/store/backup.h"
#include "admin/operations/store/erase.h"
#include "admin/operations/store/key.h"
#include "admin/operations/store/store_read.h"
#include "auth/credential/tokens.h"

/* Short names for the table. */
enum {
#define SCOPE(name, text, doc) name = PH_TOKEN_##name,
    PH_TOKEN_SCOPES(SCOPE)
#undef SCOPE
        ROLES = PH_TOKEN_ROLES,
    SIGNED_IN = PH_TOKEN_SIGNED_IN,
};
enum {
    EXEMPT = PH_OP_EXEMPT,
    READS = PH_OP_READS,
    HAS_DRY_RUN = PH_OP_HAS_DRY_RUN,
    BATCH = PH_OP_BATCH,
    OF_ALL = PH_OP_OF_ALL,
    ACCESS = PH_OP_ACCESS,
    TASK = PH_OP_TASK,
    NO_EMPTY = PH_OP_NO_EMPTY,
    ON_MIRROR = PH_OP_ON_MIRROR,
    NARROWS = PH_OP_NARROWS,
    CONTROLS = PH_OP_CONTROLS,
    DRY_RUN_READS = PH_OP_DRY_RUN_READS,
    NOT_OWN = PH_OP_NOT_OWN,
    EVERY_USER = PH_OP_EVERY_USER,
};

static const struct ph_op_declaration operations[] = {
#define OP(name, run, scopes, flags, arguments) {name, run, scopes, flags, arguments},
#include "admin/operations/operations.def"
#undef OP
};
enum { OPERATION_COUNT = sizeof operations / sizeof operations[0] };

const struct ph_op_declaration *ph_op_declaration(const char *name)
{
    for (size_t i = 0; i < OPERATION_COUNT; i++) {
        if (strcmp(operations[i].name, name) == 0) {
            return &operations[i];
        }
    }
    return NULL;
}

bool ph_op_has_flag(const char *name, enum ph_op_flag flag)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(name);
    return declaration != NULL && (declaration->flags & (unsigned)flag) != 0;
}

unsigned ph_op_number(const struct ph_op_declaration *declaration)
{
    return (unsigned)(declaration - operations) + 1;
}

const char *ph_admin_name(unsigned number)
{
    return number <= OPERATION_COUNT && operations[number - 1].run != NULL ? operations[number - 1].name
                                                                           : NULL;
}

enum ph_op_argument ph_op_argument(const struct ph_op_declaration *declaration, const char *key)
{
    struct ph_bytes rest = ph_bytes_str(declaration->arguments);
    while (rest.len > 0) {
        const struct ph_bytes word = ph_bytes_next_word(&rest);
        const bool is_name = ph_bytes_starts(word, PH_BYTES("@"));
        const bool is_destination = ph_bytes_starts(word, PH_BYTES(">"));
        if (ph_bytes_eq(ph_bytes_from(word, is_name || is_destination ? 1 : 0), ph_bytes_str(key))) {
            const enum ph_op_argument other =
                is_destination ? PH_OP_ARGUMENT_DESTINATION : PH_OP_ARGUMENT_PLAIN;
            return is_name ? PH_OP_ARGUMENT_NAME : other;
        }
    }
    return PH_OP_ARGUMENT_UNDECLARED;
}

const json_t *ph_op_first_name(const struct ph_op_declaration *declaration, const json_t *arguments)
{
    const char *mark = strchr(declaration->arguments, '@');
    return mark == NULL ? NULL : json_object_getn(arguments, mark + 1, strcspn(mark + 1, " "));
}
