/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Words to a call, and help from the same table.
 */
#include "app/cli/cli.h"

#include <string.h>
#include <sysexits.h>

#include <jansson.h>

#include "base/arena.h"

static const char SENDMAIL[] = "sendmail";

/* ---- Arguments of a command ---- */

struct ph_bytes ph_cli_next_argument(struct ph_bytes *rest, bool *out_is_optional, bool *out_is_repeated)
{
    struct ph_bytes word = ph_bytes_next_word(rest);
    *out_is_optional = word.len > 2 && word.ptr[0] == '[';
    if (*out_is_optional) {
        word = ph_bytes_of(word.ptr + 1, word.len - 2);
    }
    *out_is_repeated = word.len > 3 && memcmp(word.ptr + word.len - 3, "...", 3) == 0;
    if (*out_is_repeated) {
        word.len -= 3;
    }
    return word;
}

static int check_words(const struct ph_cli_call *call, struct ph_error *err)
{
    struct ph_bytes rest = ph_bytes_str(call->command->arguments);
    size_t most = 0;
    for (;;) {
        bool is_optional = false;
        bool is_repeated = false;
        struct ph_bytes name = ph_cli_next_argument(&rest, &is_optional, &is_repeated);
        if (name.len == 0) {
            break;
        }
        if (!is_optional && call->word_count <= most) {
            return ph_fail(err, PH_EINVALID, "%s: expected %.*s", call->command->name, (int)name.len,
                           (const char *)name.ptr);
        }
        most = is_repeated ? PH_CLI_WORDS_MAX : most + 1;
    }
    if (call->word_count > most) {
        return ph_fail(err, PH_EINVALID, "%s: unexpected argument \"%s\"", call->command->name,
                       call->words[most]);
    }
    return PH_OK;
}

/* Some commands that destroy data are no single operation, so admin/operations/empty_arguments.h does not see their options. */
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
        if (call->options[i] && !call->command->options[i] && !ph_cli_is_common(i)) {
            return ph_fail(err, PH_EINVALID, "%s: does not accept %s", call->command->name,
                           ph_cli_option_infos[i].name);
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
    return PH_OK;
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
    if (option == PH_CLI_DOMAIN || option == PH_CLI_USER) {
        if (call->name_count == PH_CLI_NAMES_MAX) {
            return ph_fail(err, PH_EINVALID, "--domain and --user can be given at most %d times",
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

static bool has_long_name(enum ph_cli_option option, struct ph_bytes name)
{
    const char *old_name = ph_cli_option_old_names[option];
    return ph_bytes_eq(name, ph_bytes_str(ph_cli_option_infos[option].name)) ||
           (old_name != NULL && ph_bytes_eq(name, ph_bytes_str(old_name)));
}

/* TEXT is "--name", "--name=value", "-n" or "-nvalue"; NEXT the word behind it, or NULL. *OUT_TAKES_NEXT: it was the
 * value. */
static int parse_option(struct ph_cli_call *call, const char *text, const char *next, bool *out_takes_next,
                        struct ph_error *err)
{
    *out_takes_next = false;
    bool is_long = text[1] == '-';
    size_t name_len = is_long ? strcspn(text, "=") : 2;
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        const struct ph_cli_option_info *info = &ph_cli_option_infos[i];
        bool is_it = is_long ? has_long_name(i, ph_bytes_of(text, name_len))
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
    return ph_fail(err, PH_EINVALID, "no such option: %s", text);
}

/* ---- The command ---- */

/* Finds the command that the first words name and takes them off. A group alone ("user") leaves it NULL. */
static int find_command(struct ph_cli_call *call, struct ph_error *err)
{
    if (call->word_count == 0) {
        return ph_cli_has(call, PH_CLI_HELP) ? PH_OK : ph_fail(err, PH_EINVALID, "expected a command");
    }
    struct ph_bytes first = ph_bytes_str(call->words[0]);
    bool is_group = false;
    size_t words = 0; /* of the longest name that matches: `mirror promote` before `mirror` */
    for (size_t i = 0; i < ph_cli_command_count && words < 2; i++) {
        struct ph_bytes rest = ph_bytes_str(ph_cli_commands[i].name);
        if (!ph_bytes_eq(ph_bytes_next_word(&rest), first)) {
            continue;
        }
        is_group = is_group || rest.len > 0;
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
    if (!is_group) {
        return ph_fail(err, PH_EINVALID, "no such command: %s", call->words[0]);
    }
    if (call->word_count > 1) {
        return ph_fail(err, PH_EINVALID, "no such command: %s %s", call->words[0], call->words[1]);
    }
    return ph_cli_has(call, PH_CLI_HELP)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%s: expected a subcommand", call->words[0]);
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

int ph_cli_parse(int argc, char **argv, struct ph_cli_call *out_call, struct ph_error *err)
{
    *out_call = (struct ph_cli_call){0};
    bool has_ended = false; /* after "--" */
    if (argc > 0 && is_named_sendmail(argv[0])) {
        out_call->words[out_call->word_count++] = SENDMAIL;
    }
    for (int i = 1; i < argc; i++) {
        const char *text = argv[i];
        const bool is_ours = !has_ended && is_option(out_call, text);
        has_ended = has_ended || strcmp(text, "--") == 0;
        if (is_ours && has_ended) {
            continue;
        }
        if (is_ours) {
            bool takes_next = false;
            int result = parse_option(out_call, text, i + 1 < argc ? argv[i + 1] : NULL, &takes_next, err);
            if (result != PH_OK) {
                return result;
            }
            i += takes_next ? 1 : 0;
        } else if (out_call->word_count == PH_CLI_WORDS_MAX) {
            return ph_fail(err, PH_EINVALID, "too many arguments: the limit is %d", PH_CLI_WORDS_MAX);
        } else {
            out_call->words[out_call->word_count++] = text;
        }
    }
    int result = find_command(out_call, err);
    if (result != PH_OK || ph_cli_has(out_call, PH_CLI_HELP)) {
        return result;
    }
    result = check_words(out_call, err);
    return result == PH_OK ? check_options(out_call, err) : result;
}

int ph_cli_inner(const struct ph_cli_call *call, struct ph_cli_call *out_inner, struct ph_error *err)
{
    *out_inner = *call;
    out_inner->command = NULL;
    int result = find_command(out_inner, err);
    if (result == PH_OK) {
        result = check_words(out_inner, err);
    }
    return result == PH_OK ? check_options(out_inner, err) : result;
}

const char *ph_cli_config_path(const struct ph_cli_call *call)
{
    return call->values[PH_CLI_CONFIG] == NULL ? PH_CLI_DEFAULT_CONFIG : call->values[PH_CLI_CONFIG];
}

/* ---- Help ---- */

static const char *option_doc(const struct ph_cli_command *command, enum ph_cli_option option)
{
    for (size_t i = 0; command != NULL && i < sizeof command->own_help / sizeof command->own_help[0]; i++) {
        if (command->own_help[i].doc != NULL && command->own_help[i].option == option) {
            return command->own_help[i].doc;
        }
    }
    return ph_cli_option_infos[option].doc;
}

/* Without COMMAND, only the common options. */
static void print_options(FILE *out, const struct ph_cli_command *command)
{
    fprintf(out, "\nOptions:\n");
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        const struct ph_cli_option_info *info = &ph_cli_option_infos[i];
        if (ph_cli_is_common(i) || (command != NULL && command->options[i])) {
            int width = info->letter == 0 ? fprintf(out, "      %s", info->name)
                                          : fprintf(out, "  -%c, %s", info->letter, info->name);
            if (ph_cli_option_old_names[i] != NULL) {
                width += fprintf(out, ", %s", ph_cli_option_old_names[i]);
            }
            width += info->value == NULL ? 0 : fprintf(out, " %s", info->value);
            fprintf(out, "%*s%s\n", width < 26 ? 26 - width : 1, "", option_doc(command, i));
        }
    }
}

static void print_line(FILE *out, const struct ph_cli_command *command)
{
    int width =
        fprintf(out, "  %s%s%s", command->name, command->arguments[0] == '\0' ? "" : " ", command->arguments);
    fprintf(out, "%*s%s\n", width < 30 ? 30 - width : 1, "", command->summary);
}

void ph_cli_help(FILE *out, const struct ph_cli_command *command, const char *group)
{
    if (command != NULL) {
        fprintf(out, "posthouse [OPTION]... %s%s%s\n\n%s\n", command->name,
                command->arguments[0] == '\0' ? "" : " ", command->arguments, command->summary);
        if (command->text != NULL) {
            fprintf(out, "%s\n", command->text);
        }
        print_options(out, command);
        return;
    }
    fprintf(out, "posthouse [OPTION]... COMMAND [ARGUMENT]...\n\nCommands:\n");
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        struct ph_bytes rest = ph_bytes_str(ph_cli_commands[i].name);
        struct ph_bytes first = ph_bytes_next_word(&rest);
        if (group == NULL || ph_bytes_eq(first, ph_bytes_str(group))) {
            print_line(out, &ph_cli_commands[i]);
        }
    }
    print_options(out, NULL);
    fprintf(out, "\nRun `posthouse COMMAND --help` for details, or see posthouse(1).\n");
}

/* ---- Ends ---- */

int ph_cli_exit_code(int class)
{
    switch (class) {
    case PH_OK: return EX_OK;
    case PH_EINVALID: return EX_DATAERR;
    case PH_ENOTFOUND: return EX_NOUSER;
    case PH_ECONFLICT: return EX_CANTCREAT;
    case PH_EDENIED: return EX_NOPERM;
    case PH_ELIMIT: return EX_DATAERR;
    case PH_EOVERQUOTA:
    case PH_EFULL:
    case PH_EBUSY:
    case PH_EUNKNOWN_OUTCOME: return EX_TEMPFAIL;
    case PH_EUNAVAILABLE: return EX_UNAVAILABLE;
    case PH_ECORRUPT: return EX_IOERR;
    default: return EX_SOFTWARE;
    }
}

int ph_cli_report(const struct ph_cli_call *call, const struct ph_error *err)
{
    if (ph_cli_has(call, PH_CLI_JSON)) {
        /* A text may quote octets that are no UTF-8, which JSON cannot hold. */
        json_t *text = json_string(err->text);
        json_t *error = json_pack("{s:{s:s, s:o}}", "error", "class", ph_error_name(err->code), "text",
                                  text == NULL ? json_string(ph_error_name(err->code)) : text);
        char *line = json_dumps(error, JSON_COMPACT);
        fprintf(stderr, "%s\n", line);
        free(line);
        json_decref(error);
    } else {
        fprintf(stderr, "posthouse: %s\n", err->text[0] == '\0' ? ph_error_name(err->code) : err->text);
    }
    return ph_cli_exit_code(err->code);
}
