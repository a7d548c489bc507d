/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses the words of a command line into a call.
 */
#include "app/cli/cli.h"

#include <ctype.h>
#include <string.h>
#include <sysexits.h>

#include <jansson.h>

#include "app/cli/alias.h"
#include "app/cli/help/mistake.h"
#include "app/cli/output/largest.h"
#include "app/command/terminal.h"
#include "app/config/suggestion.h"
#include "base/arena.h"

static const char SENDMAIL[] = "sendmail";

/* ---- Arguments of a command ---- */

bool ph_cli_requires(const struct ph_op_declaration *command, enum ph_cli_option option)
{
    const struct ph_op_argument *row = command == NULL ? NULL : ph_cli_option_row(command, option);
    return row != NULL && (row->traits & PH_OP_REQUIRED) != 0;
}

static struct ph_cli_words upper_case(const char *key)
{
    struct ph_cli_words name = {""};
    for (size_t i = 0; key[i] != '\0' && i + 1 < sizeof name.text; i++) {
        name.text[i] = (char)toupper((unsigned char)key[i]);
    }
    return name;
}

struct ph_cli_words ph_cli_words(const struct ph_op_declaration *command)
{
    struct ph_cli_words words = {""};
    for (size_t i = 0; i < command->argument_count; i++) {
        const struct ph_op_argument *row = &command->arguments[i];
        const bool is_optional = (row->traits & PH_OP_REQUIRED) == 0;
        const size_t used = strlen(words.text);
        if ((row->traits & PH_OP_WORD) != 0) {
            (void)snprintf(words.text + used, sizeof words.text - used, "%s%s%.32s%s%s", used == 0 ? "" : " ",
                           is_optional ? "[" : "", upper_case(row->key).text, ph_op_is_list(row) ? "..." : "",
                           is_optional ? "]" : "");
        }
    }
    return words;
}

static int check_words(const struct ph_cli_call *call, struct ph_error *err)
{
    size_t most = 0;
    for (size_t i = 0; i < call->command->argument_count; i++) {
        const struct ph_op_argument *row = &call->command->arguments[i];
        if ((row->traits & PH_OP_WORD) == 0) {
            continue;
        }
        if ((row->traits & PH_OP_REQUIRED) != 0 && call->word_count <= most) {
            return ph_fail(err, PH_EINVALID, "%s: expected %s", call->command->name,
                           upper_case(row->key).text);
        }
        most = ph_op_is_list(row) ? PH_CLI_WORDS_MAX : most + 1;
    }
    if (call->word_count > most) {
        return ph_mistake_argument(call, most, err);
    }
    return PH_OK;
}

/* Some commands that destroy data are no single operation, so PH_OP_NO_EMPTY does not cover their options. */
static bool is_destructive(const struct ph_cli_call *call)
{
    if (call->command->kind == PH_CLI_KIND_SEARCH) {
        return false; /* it refuses empty values with or without --delete */
    }
    return call->options[PH_CLI_DELETE] || call->options[PH_CLI_PRUNE] || call->options[PH_CLI_KEEP] ||
           call->options[PH_CLI_FORCE];
}

static int check_options(const struct ph_cli_call *call, struct ph_error *err)
{
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        if (call->options[i] && ph_cli_option_row(call->command, i) == NULL && !ph_cli_is_common(i)) {
            return ph_mistake_foreign_option(call->command, i, err);
        }
        if (is_destructive(call) && call->values[i] != NULL && call->values[i][0] == '\0') {
            return ph_fail(err, PH_EINVALID, "%s: %s: expected a value, found an empty text",
                           call->command->name, ph_cli_option_infos[i].name);
        }
        if (call->is_repeated[i] && call->command->takes_options_once && !ph_cli_is_common(i)) {
            return ph_fail(err, PH_EINVALID, "%s: %s can be given only once", call->command->name,
                           ph_cli_option_infos[i].name);
        }
    }
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        const bool is_replaced = i == PH_CLI_AGE && call->options[PH_CLI_BY_EXPIRES];
        if (ph_cli_requires(call->command, i) && !call->options[i] && !is_replaced) {
            return ph_fail(err, PH_EINVALID, "%s: %s is required", call->command->name,
                           ph_cli_option_infos[i].name);
        }
    }
    return PH_OK;
}

static int check_call(struct ph_cli_call *call, struct ph_error *err)
{
    int result = ph_cli_resolve_aliases(call, err);
    result = result == PH_OK ? check_words(call, err) : result;
    result = result == PH_OK ? check_options(call, err) : result;
    return result == PH_OK && ph_cli_has(call, PH_CLI_LARGEST) && ph_largest_count(call) == 0
               ? ph_fail(err, PH_EINVALID, "%s: --largest: expected a number from 1 to %d",
                         call->command->name, PH_LARGEST_MAX)
               : result;
}

/* ---- Options ---- */

static int take_option(struct ph_cli_call *call, enum ph_cli_option option, const char *value,
                       struct ph_error *err)
{
    call->is_repeated[option] = call->options[option];
    call->options[option] = true;
    call->values[option] = value;
    if (option == PH_CLI_SET) {
        if (call->override_count == PH_CLI_OVERRIDES_MAX) {
            return ph_fail(err, PH_EINVALID, "--set can be given at most %d times", PH_CLI_OVERRIDES_MAX);
        }
        call->overrides[call->override_count++] = value;
    }
    if (option == PH_CLI_DOMAIN || option == PH_CLI_USER || option == PH_CLI_EXCLUDE) {
        if (call->name_count == PH_CLI_NAMES_MAX) {
            return ph_fail(err, PH_EINVALID, "--domain, --user and --exclude can be given at most %d times",
                           PH_CLI_NAMES_MAX);
        }
        call->names[call->name_count].option = option;
        call->names[call->name_count++].value = value;
    }
    return PH_OK;
}

int ph_cli_names(const struct ph_cli_call *call, enum ph_cli_option option, struct ph_arena *arena,
                 const char *const **out_names, size_t *out_count, struct ph_error *err)
{
    size_t most = 1;
    for (size_t i = 0; i < call->name_count; i++) {
        most += strlen(call->names[i].value) / 2 + 1;
    }
    const char **names = ph_arena_alloc(arena, most * sizeof *names);
    *out_names = names;
    *out_count = 0;
    for (size_t i = 0; i < call->name_count; i++) {
        const char *rest = call->names[i].option == option ? call->names[i].value : NULL;
        while (rest != NULL) {
            const size_t len = strcspn(rest, ",");
            if (len == 0) {
                return ph_fail(err, PH_EINVALID, "%s: expected a name, or names separated by commas",
                               ph_cli_option_infos[option].name);
            }
            names[(*out_count)++] = ph_arena_strdup(arena, ph_bytes_of(rest, len));
            rest = rest[len] == ',' ? rest + len + 1 : NULL;
        }
    }
    return PH_OK;
}

/* TEXT is "--name", "--name=value", "-n" or "-nvalue"; NEXT the word behind it, or NULL. *OUT_TAKES_NEXT: it was the
 * value. PH_ENOTFOUND: no command has such an option; ERR is not set. */
static int parse_option(struct ph_cli_call *call, const char *text, const char *next, bool *out_takes_next,
                        struct ph_error *err)
{
    *out_takes_next = false;
    bool is_long = text[1] == '-';
    size_t name_len = is_long ? strcspn(text, "=") : 2;
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        const struct ph_cli_option_info *info = &ph_cli_option_infos[i];
        bool is_it = is_long
                         ? ph_bytes_eq(ph_bytes_of(text, name_len), ph_bytes_str(ph_cli_option_infos[i].name))
                         : info->letter != 0 && text[1] == info->letter;
        if (!is_it) {
            continue;
        }
        const char *attached = text[name_len] == '\0' ? NULL : text + name_len + (is_long ? 1 : 0);
        if (info->value == NULL) {
            if (attached != NULL) {
                return ph_fail(err, PH_EINVALID, "%s: does not take a value", info->name);
            }
            return take_option(call, i, NULL, err);
        }
        if (attached == NULL && next == NULL) {
            return ph_fail(err, PH_EINVALID, "%s: expected %s", info->name, info->value);
        }
        *out_takes_next = attached == NULL;
        return take_option(call, i, attached == NULL ? next : attached, err);
    }
    return PH_ENOTFOUND;
}

/* ---- The command ---- */

bool ph_cli_is_in_group(const struct ph_op_declaration *command, struct ph_bytes group)
{
    struct ph_bytes rest = ph_bytes_str(command->name);
    return ph_bytes_eq(ph_bytes_next_word(&rest), group) && rest.len > 0;
}

bool ph_cli_is_group(const char *word)
{
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        if (ph_cli_is_in_group(&ph_cli_commands[i], ph_bytes_str(word))) {
            return true;
        }
    }
    return false;
}

bool ph_cli_mentions(const struct ph_op_declaration *command, const char *word, bool with_text)
{
    char stem[32];
    size_t len = strlen(word);
    struct ph_bytes name = ph_bytes_str(command->name);
    if (ph_is_synonym(ph_bytes_str(word), name) ||
        ph_is_synonym(ph_bytes_str(word), ph_bytes_next_word(&name))) {
        return true;
    }
    if (len < 3 || len >= sizeof stem) {
        return false;
    }
    len -= len > 4 && word[len - 1] == 's' ? 1 : 0;
    (void)snprintf(stem, sizeof stem, "%.*s", (int)len, word);
    return strcasestr(command->name, stem) != NULL || strcasestr(command->summary, stem) != NULL ||
           (with_text && command->text != NULL && strcasestr(command->text, stem) != NULL);
}

static bool is_search(const struct ph_cli_call *call)
{
    for (size_t i = 0; ph_cli_has(call, PH_CLI_HELP) && call->word_count == 1 && i < ph_cli_command_count;
         i++) {
        if (ph_cli_mentions(&ph_cli_commands[i], call->words[0], true)) {
            return true;
        }
    }
    return false;
}

/* Finds the command that the first words name and takes them off. A group alone ("user") leaves it NULL. */
static int find_command(struct ph_cli_call *call, struct ph_error *err)
{
    if (call->word_count == 0) {
        return ph_cli_has(call, PH_CLI_HELP) ? PH_OK : ph_fail(err, PH_EINVALID, "expected a command");
    }
    struct ph_bytes first = ph_bytes_str(call->words[0]);
    size_t words = 0; /* of the longest name that matches: `mirror promote` before `mirror` */
    for (size_t i = 0; i < ph_cli_command_count && words < 2; i++) {
        struct ph_bytes rest = ph_bytes_str(ph_cli_commands[i].name);
        if (!ph_bytes_eq(ph_bytes_next_word(&rest), first)) {
            continue;
        }
        if (rest.len == 0 || (call->word_count > 1 && ph_bytes_eq(rest, ph_bytes_str(call->words[1])))) {
            call->command = &ph_cli_commands[i];
            words = rest.len == 0 ? 1 : 2;
        }
    }
    if (words > 0) {
        call->word_count -= words;
        memmove(call->words, call->words + words, call->word_count * sizeof call->words[0]);
        return PH_OK;
    }
    if (call->word_count > 1 || !ph_cli_is_group(call->words[0])) {
        return is_search(call) ? PH_OK : ph_mistake_command(call, err);
    }
    return ph_cli_has(call, PH_CLI_HELP)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%s: expected a subcommand", call->words[0]);
}

/* Also turns `--version` into `version`, and `help WORDS` into `WORDS --help`. */
static int resolve_command(struct ph_cli_call *call, struct ph_error *err)
{
    if (call->word_count == 0 && ph_cli_has(call, PH_CLI_VERSION) && !ph_cli_has(call, PH_CLI_HELP)) {
        call->words[call->word_count++] = "version";
    }
    const int result = find_command(call, err);
    if (call->command == NULL || call->command->kind != PH_CLI_KIND_HELP || ph_cli_has(call, PH_CLI_HELP)) {
        return result;
    }
    call->command = NULL;
    call->options[PH_CLI_HELP] = true;
    return find_command(call, err);
}

/* Tests whether the program was called through a link named sendmail. */
static bool is_named_sendmail(const char *program)
{
    const char *slash = strrchr(program, '/');
    return strcmp(slash == NULL ? program : slash + 1, SENDMAIL) == 0;
}

/* sendmail parses its short options and "--" itself, so they are words here. */
static bool is_option(const struct ph_cli_call *call, const char *text)
{
    if (call->word_count > 0 && strcmp(call->words[0], SENDMAIL) == 0) {
        return strncmp(text, "--", 2) == 0 && text[2] != '\0';
    }
    return text[0] == '-' && text[1] != '\0';
}

/* Sorts ARGV into options and words. It continues after a wrong option, so that the error can refer to the command. *OUT_UNKNOWN
 * is set if the first mistake is an unknown option. */
static int read_words(int argc, char **argv, struct ph_cli_call *call, const char **out_unknown,
                      struct ph_error *err)
{
    int result = PH_OK;
    bool has_ended = false; /* after "--" */
    for (int i = 1; i < argc; i++) {
        const char *text = argv[i];
        const bool is_ours = !has_ended && is_option(call, text);
        has_ended = has_ended || strcmp(text, "--") == 0;
        if (is_ours && has_ended) {
            continue;
        }
        if (is_ours) {
            bool takes_next = false;
            const int parsed = parse_option(call, text, i + 1 < argc ? argv[i + 1] : NULL, &takes_next,
                                            result == PH_OK ? err : NULL);
            if (result == PH_OK) {
                *out_unknown = parsed == PH_ENOTFOUND ? text : NULL;
                result = parsed;
            }
            i += takes_next ? 1 : 0;
        } else if (call->word_count == PH_CLI_WORDS_MAX) {
            return ph_fail(err, PH_EINVALID, "too many arguments: the limit is %d", PH_CLI_WORDS_MAX);
        } else {
            call->words[call->word_count++] = text;
        }
    }
    return result;
}

int ph_cli_parse(int argc, char **argv, struct ph_cli_call *out_call, struct ph_error *err)
{
    *out_call = (struct ph_cli_call){0};
    if (argc > 0 && is_named_sendmail(argv[0])) {
        out_call->words[out_call->word_count++] = SENDMAIL;
    }
    const char *unknown = NULL;
    if (read_words(argc, argv, out_call, &unknown, err) != PH_OK) {
        struct ph_error ignored = {0};
        (void)resolve_command(out_call, &ignored);
        return unknown == NULL ? PH_EINVALID : ph_mistake_option(out_call->command, unknown, err);
    }
    int result = resolve_command(out_call, err);
    if (result != PH_OK || ph_cli_has(out_call, PH_CLI_HELP)) {
        return result;
    }
    result = check_call(out_call, err);
    if (result == PH_OK && strcmp(out_call->command->name, "task submit") == 0) {
        struct ph_cli_call inner;
        result = ph_cli_inner(out_call, &inner, err);
    }
    return result;
}

int ph_cli_inner(const struct ph_cli_call *call, struct ph_cli_call *out_inner, struct ph_error *err)
{
    *out_inner = *call;
    out_inner->command = NULL;
    const int result = find_command(out_inner, err);
    return result == PH_OK ? check_call(out_inner, err) : result;
}
