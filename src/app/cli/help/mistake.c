/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/help/mistake.h"

#include "app/config/suggestion.h"

/* Adds SUGGESTION to the text of ERR. */
static int suggest(const struct ph_suggestion *suggestion, struct ph_error *err)
{
    const size_t used = strlen(err->text);
    if (suggestion->best[0] != '\0') {
        (void)snprintf(err->text + used, sizeof err->text - used, "; did you mean `%s`?", suggestion->best);
    }
    return PH_EINVALID;
}

/* Looks for a command like FIRST and SECOND, unless there is a suggestion. Without SECOND, a group is suggested too. */
static void find_command(const char *first, const char *second, struct ph_suggestion *suggestion)
{
    char typed[PH_SUGGESTION_BYTES];
    if (suggestion->best[0] != '\0') {
        return;
    }
    (void)snprintf(typed, sizeof typed, "%s%s%s", first, second == NULL ? "" : " ",
                   second == NULL ? "" : second);
    suggestion->typed = ph_bytes_str(typed);
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        struct ph_bytes name = ph_bytes_str(ph_cli_commands[i].name);
        ph_suggestion_offer(suggestion, name);
        if (second == NULL) {
            ph_suggestion_offer(suggestion, ph_bytes_next_word(&name));
        }
    }
    suggestion->typed = PH_BYTES("");
}

int ph_mistake_command(const struct ph_cli_call *call, struct ph_error *err)
{
    struct ph_suggestion suggestion = {0};
    const char *first = call->words[0];
    if (call->word_count > 1) {
        find_command(first, call->words[1], &suggestion);
        find_command(call->words[1], first, &suggestion); /* add user */
    }
    if (ph_cli_is_group(first)) {
        (void)ph_fail(err, PH_EINVALID, "no such command: %s %.100s", first, call->words[1]);
    } else {
        find_command(first, NULL, &suggestion);
        (void)ph_fail(err, PH_EINVALID, "no such command: %.100s", first);
    }
    return suggest(&suggestion, err);
}

int ph_mistake_argument(const struct ph_cli_call *call, size_t at, struct ph_error *err)
{
    struct ph_suggestion suggestion = {0};
    if (at == 0 && ph_cli_is_group(call->command->name)) {
        find_command(call->command->name, call->words[0], &suggestion);
    }
    (void)ph_fail(err, PH_EINVALID, "%s: unexpected argument \"%.100s\"", call->command->name,
                  call->words[at]);
    return suggest(&suggestion, err);
}

static int suggest_option(const struct ph_op_declaration *command, struct ph_bytes typed,
                          struct ph_error *err)
{
    struct ph_suggestion suggestion = {.typed = typed};
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        if (ph_cli_is_common(i) ||
            (command == NULL ? i == PH_CLI_VERSION : ph_cli_option_row(command, i) != NULL)) {
            ph_suggestion_offer(&suggestion, ph_bytes_str(ph_cli_option_infos[i].name));
        }
    }
    return suggest(&suggestion, err);
}

int ph_mistake_option(const struct ph_op_declaration *command, const char *text, struct ph_error *err)
{
    const struct ph_bytes name = ph_bytes_first(ph_bytes_of(text, strcspn(text, "=")), 100);
    (void)ph_fail(err, PH_EINVALID, "no such option: %.*s", (int)name.len, text);
    return suggest_option(command, name, err);
}

int ph_mistake_foreign_option(const struct ph_op_declaration *command, enum ph_cli_option option,
                              struct ph_error *err)
{
    const char *name = ph_cli_option_infos[option].name;
    (void)ph_fail(err, PH_EINVALID, "%s: does not accept %s", command->name, name);
    return suggest_option(command, ph_bytes_str(name), err);
}
