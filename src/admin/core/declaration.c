/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/declaration.h"

#include "admin/core/operations.h"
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
    REPLIES = PH_OP_REPLIES,
    CONTROLS = PH_OP_CONTROLS,
    REVOKES = PH_OP_REVOKES,
    ALL_MAIL = PH_OP_ALL_MAIL,
    DRY_RUN_READS = PH_OP_DRY_RUN_READS,
    NOT_OWN = PH_OP_NOT_OWN,
    EVERY_USER = PH_OP_EVERY_USER,
};
enum {
    SITE = PH_OP_SITE,
    PLAIN = PH_OP_PLAIN,
    NAME = PH_OP_NAME,
    DESTINATION = PH_OP_DESTINATION,
    SECRET = PH_OP_SECRET,
    MAY_BE_EMPTY = PH_OP_MAY_BE_EMPTY,
    REQUIRED = PH_OP_REQUIRED,
    JOINED = PH_OP_JOINED,
    IN_QUERY = PH_OP_IN_QUERY,
    IN_BODY = PH_OP_IN_BODY,
    NEEDED_IN_BODY = PH_OP_NEEDED_IN_BODY,
};

#include "admin/core/table/rows.def"

/* The function is only a name here. No function has a name as short as "NULL". */
#define OP(name, function, scopes, flags, ...) \
    {name, sizeof #function != sizeof "NULL", scopes, flags, __VA_ARGS__},
#define COMMAND(name, own_kind, ...) {name, .kind = PH_CLI_KIND_##own_kind, __VA_ARGS__},

/* clang-format off */
const struct ph_op_declaration ph_cli_commands[] = {
#include "admin/core/table/commands.def"
};
static const struct ph_op_declaration internal[] = {
#include "admin/core/table/internal.def"
};
/* clang-format on */

enum {
    COMMAND_COUNT = sizeof ph_cli_commands / sizeof ph_cli_commands[0],
    DECLARATION_COUNT = COMMAND_COUNT + sizeof internal / sizeof internal[0],
};
const size_t ph_cli_command_count = COMMAND_COUNT;

const struct ph_cli_option_info ph_cli_option_infos[PH_CLI_OPTION_COUNT] = {
#define OPTION_INFO(name, text, letter, value, doc) [PH_CLI_##name] = {text, letter, value, doc},
    PH_CLI_OPTIONS(OPTION_INFO)
#undef OPTION_INFO
};

static const struct ph_op_declaration *declaration_at(size_t index)
{
    return index < COMMAND_COUNT ? &ph_cli_commands[index] : &internal[index - COMMAND_COUNT];
}

const struct ph_op_declaration *ph_op_declaration(const char *name)
{
    for (size_t i = 0; i < DECLARATION_COUNT; i++) {
        if (strcmp(declaration_at(i)->name, name) == 0) {
            return declaration_at(i);
        }
    }
    return NULL;
}

bool ph_admin_has(const char *operation)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    return declaration != NULL && declaration->has_function;
}

size_t ph_op_index(const struct ph_op_declaration *declaration)
{
    size_t index = 0;
    while (index < DECLARATION_COUNT && declaration_at(index) != declaration) {
        index++;
    }
    return index;
}

bool ph_op_has_flag(const char *name, enum ph_op_flag flag)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(name);
    return declaration != NULL && (declaration->flags & (unsigned)flag) != 0;
}

unsigned ph_op_number(const struct ph_op_declaration *declaration)
{
    unsigned number = 1;
    for (size_t i = 0; i < DECLARATION_COUNT && declaration_at(i) != declaration; i++) {
        number += declaration_at(i)->has_function ? 1 : 0;
    }
    return number;
}

const char *ph_admin_name(unsigned number)
{
    for (size_t i = 0; i < DECLARATION_COUNT; i++) {
        if (declaration_at(i)->has_function && --number == 0) {
            return declaration_at(i)->name;
        }
    }
    return NULL;
}

const struct ph_op_argument *ph_op_argument(const struct ph_op_declaration *declaration, const char *key)
{
    for (size_t i = 0; i < declaration->argument_count; i++) {
        if (declaration->arguments[i].key != NULL && strcmp(declaration->arguments[i].key, key) == 0) {
            return &declaration->arguments[i];
        }
    }
    return NULL;
}

const struct ph_op_argument *ph_op_first_with(const struct ph_op_declaration *declaration, unsigned traits)
{
    for (size_t i = 0; i < declaration->argument_count; i++) {
        if ((declaration->arguments[i].traits & traits) != 0) {
            return &declaration->arguments[i];
        }
    }
    return NULL;
}

bool ph_op_has_trait(const struct ph_op_declaration *declaration, const char *key, unsigned traits)
{
    const struct ph_op_argument *row = ph_op_argument(declaration, key);
    return row != NULL && (row->traits & traits) != 0;
}

const json_t *ph_op_first_name(const struct ph_op_declaration *declaration, const json_t *arguments)
{
    const struct ph_op_argument *row = ph_op_first_with(declaration, PH_OP_NAME);
    return row == NULL ? NULL : json_object_get(arguments, row->key);
}
