/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/alias.h"

#include <string.h>

static const struct alias {
    enum ph_cli_option name;
    enum ph_cli_option option;
    const char *command; /* NULL: each one that has OPTION, and has no option NAME */
} aliases[] = {
    {PH_CLI_FROM, PH_CLI_SENDER, NULL},
    {PH_CLI_TO, PH_CLI_RECIPIENT, NULL},
    {PH_CLI_USER, PH_CLI_TO, "trace"},
};
enum { ALIAS_COUNT = sizeof aliases / sizeof aliases[0] };

static bool applies(const struct alias *alias, const struct ph_op_declaration *command)
{
    return (alias->command == NULL || strcmp(alias->command, command->name) == 0) &&
           ph_cli_option_row(command, alias->option) != NULL &&
           ph_cli_option_row(command, alias->name) == NULL;
}

const char *ph_cli_alias_of(const struct ph_op_declaration *command, enum ph_cli_option option)
{
    for (size_t i = 0; i < ALIAS_COUNT; i++) {
        if (aliases[i].option == option && applies(&aliases[i], command)) {
            return ph_cli_option_infos[aliases[i].name].name;
        }
    }
    return NULL;
}

static const char *take(struct ph_cli_call *call, enum ph_cli_option option)
{
    const char *value = call->values[option];
    call->options[option] = false;
    call->is_repeated[option] = false;
    call->values[option] = NULL;
    return value;
}

static bool begins_with_user(const struct ph_op_declaration *command)
{
    const struct ph_op_argument *first = ph_op_first_with(command, PH_OP_WORD);
    return first != NULL && strcmp(first->key, "user") == 0 &&
           ph_cli_option_row(command, PH_CLI_USER) == NULL;
}

static int resolve_user(struct ph_cli_call *call, struct ph_error *err)
{
    if (call->is_repeated[PH_CLI_USER]) {
        return ph_fail(err, PH_EINVALID, "%s: --user can be given only once", call->command->name);
    }
    /* The command's name has left room for a word. */
    memmove(call->words + 1, call->words, call->word_count++ * sizeof call->words[0]);
    call->words[0] = take(call, PH_CLI_USER);
    return PH_OK;
}

int ph_cli_resolve_aliases(struct ph_cli_call *call, struct ph_error *err)
{
    for (size_t i = 0; i < ALIAS_COUNT; i++) {
        const struct alias *alias = &aliases[i];
        if (!call->options[alias->name] || !applies(alias, call->command)) {
            continue;
        }
        if (call->options[alias->option]) {
            return ph_fail(err, PH_EINVALID, "%s: %s is another name for %s; give only one of them",
                           call->command->name, ph_cli_option_infos[alias->name].name,
                           ph_cli_option_infos[alias->option].name);
        }
        call->options[alias->option] = true;
        call->is_repeated[alias->option] = call->is_repeated[alias->name];
        call->values[alias->option] = take(call, alias->name);
    }
    return call->options[PH_CLI_USER] && begins_with_user(call->command) ? resolve_user(call, err) : PH_OK;
}
