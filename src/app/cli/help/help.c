/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/help/help.h"

#include <sys/ioctl.h>

#include "app/cli/alias.h"
#include "app/command/terminal.h"
#include "base/local.h"

enum { PIPE_WIDTH = 80, WIDTH_MIN = 40, WIDTH_MAX = 120 };
/* Where the text of a list's entry begins. */
enum { COMMAND_INDENT = 30, OPTION_INDENT = 28, NARROW_INDENT = 10, NARROW_WIDTH = 64 };

struct page {
    FILE *out;
    unsigned width;
};

unsigned ph_help_width(int fd)
{
    struct winsize size;
    if (ioctl(fd, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) {
        return PIPE_WIDTH;
    }
    return size.ws_col < WIDTH_MIN ? WIDTH_MIN : size.ws_col > WIDTH_MAX ? WIDTH_MAX : size.ws_col;
}

const char *ph_help_option_text(const struct ph_op_declaration *command, enum ph_cli_option option)
{
    const struct ph_op_argument *row = command == NULL ? NULL : ph_cli_option_row(command, option);
    return row != NULL && row->help != NULL ? row->help : ph_cli_option_infos[option].doc;
}

/* ---- Layout ---- */

static size_t word_len(const char *text, bool is_shell)
{
    size_t len = 0;
    for (bool is_quoted = false; text[len] != '\0' && (text[len] != ' ' || is_quoted); len++) {
        is_quoted = is_quoted != (is_shell && text[len] == '\'');
    }
    return len;
}

/* Prints TEXT from the column INDENT, where the cursor is. With IS_SHELL, the lines can be pasted into a shell. */
static void print_wrapped(const struct page *page, unsigned indent, const char *text, bool is_shell)
{
    const char *line_end = is_shell ? " \\" : "";
    size_t column = indent;
    while (*text != '\0') {
        const size_t len = word_len(text, is_shell);
        if (column > indent && column + 1 + len + (text[len] == '\0' ? 0 : strlen(line_end)) > page->width) {
            fprintf(page->out, "%s\n%*s", line_end, (int)indent, "");
            column = indent;
        }
        fprintf(page->out, "%s%.*s", column > indent ? " " : "", (int)len, text);
        column += len + (column > indent ? 1 : 0);
        text += len + strspn(text + len, " ");
    }
    fputc('\n', page->out);
}

static void print_paragraph(const struct page *page, const char *text)
{
    fputc('\n', page->out);
    print_wrapped(page, 0, text, false);
}

/* Completes the entry of a list, whose name has taken USED columns. */
static void print_beside(const struct page *page, int used, int indent, const char *text)
{
    indent = page->width < NARROW_WIDTH ? NARROW_INDENT : indent;
    if (used + 2 > indent) {
        fputc('\n', page->out);
        used = 0;
    }
    fprintf(page->out, "%*s", indent - used, "");
    print_wrapped(page, (unsigned)indent, text, false);
}

/* ---- Parts ---- */

static void print_option(const struct page *page, const struct ph_op_declaration *command,
                         enum ph_cli_option option)
{
    const struct ph_cli_option_info *info = &ph_cli_option_infos[option];
    int used = info->letter == 0 ? fprintf(page->out, "      %s", info->name)
                                 : fprintf(page->out, "  -%c, %s", info->letter, info->name);
    used += info->value == NULL ? 0 : fprintf(page->out, " %s", info->value);
    PH_LOCAL_BUF(text, SIZE_MAX / 2);
    const char *alias = command == NULL ? NULL : ph_cli_alias_of(command, option);
    ph_buf_printf(&text, "%s%s%s%s", ph_help_option_text(command, option), alias == NULL ? "" : "; also ",
                  alias == NULL ? "" : alias, ph_cli_requires(command, option) ? "; required" : "");
    print_beside(page, used, OPTION_INDENT, ph_buf_cstr(&text));
}

/* Prints the options of COMMAND first, and then the common ones. COMMAND may be NULL. */
static void print_options(const struct page *page, const struct ph_op_declaration *command)
{
    fputs("\nOptions:\n", page->out);
    for (unsigned i = 0; command != NULL && i < PH_CLI_OPTION_COUNT; i++) {
        if (ph_cli_option_row(command, i) != NULL) {
            print_option(page, command, i);
        }
    }
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        if (ph_cli_is_common(i) || (command == NULL && i == PH_CLI_VERSION)) {
            print_option(page, command, i);
        }
    }
}

static int print_name(const struct page *page, const char *before, const struct ph_op_declaration *command)
{
    const struct ph_cli_words words = ph_cli_words(command);
    return fprintf(page->out, "%s%s%s%s", before, command->name, words.text[0] == '\0' ? "" : " ",
                   words.text);
}

static void print_entry(const struct page *page, const struct ph_op_declaration *command)
{
    print_beside(page, print_name(page, "  ", command), COMMAND_INDENT, command->summary);
}

static void print_group(const struct page *page, const char *group)
{
    fputs("\nCommands:\n", page->out);
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        if (ph_cli_is_in_group(&ph_cli_commands[i], ph_bytes_str(group))) {
            print_entry(page, &ph_cli_commands[i]);
        }
    }
}

static void print_command(const struct page *page, const struct ph_op_declaration *command)
{
    PH_LOCAL_BUF(line, SIZE_MAX / 2);
    ph_buf_printf(&line, "posthouse [OPTION]... %s %s", command->name, ph_cli_words(command).text);
    print_wrapped(page, 0, ph_buf_cstr(&line), false);
    print_paragraph(page, command->summary);
    if (command->text != NULL) {
        print_paragraph(page, command->text);
    }
    if (ph_cli_is_group(command->name)) {
        print_group(page, command->name);
    }
    print_options(page, command);
    if (command->example != NULL) {
        ph_buf_clear(&line);
        ph_buf_printf(&line, "posthouse %s", command->example);
        fputs("\nExample:\n  ", page->out);
        print_wrapped(page, 2, ph_buf_cstr(&line), true);
    }
}

static void print_everyday(const struct page *page)
{
    static const char *const names[] = {"attention",     "doctor",
                                        "domain add",    "dns",
                                        "user add",      "user list",
                                        "user show",     "user passwd",
                                        "user invite",   "user leave",
                                        "user lockdown", "alias add",
                                        "alias list",    "shared-mailbox create",
                                        "quota set",     "trace",
                                        "queue list",    "deleted restore",
                                        "backup",        "reload"};
    fputs("\nEveryday commands:\n", page->out);
    for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
        for (size_t i = 0; i < ph_cli_command_count; i++) {
            if (strcmp(ph_cli_commands[i].name, names[k]) == 0) {
                print_entry(page, &ph_cli_commands[i]);
            }
        }
    }
    print_paragraph(page, "`posthouse help WORD` searches the commands. All of them follow.");
}

/* Prints the commands whose name or summary has WORD. Where those are few, the details count too. */
static void print_matches(const struct page *page, const char *word)
{
    enum { FEW = 3 };
    size_t count = 0;
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        count += ph_cli_mentions(&ph_cli_commands[i], word, false) ? 1 : 0;
    }
    const char *heading = "\nCommands that mention it:\n";
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        if (ph_cli_mentions(&ph_cli_commands[i], word, count < FEW)) {
            fputs(heading, page->out);
            heading = "";
            print_entry(page, &ph_cli_commands[i]);
        }
    }
}

/* Returns the group that the words of CALL begin with, or NULL. CALL has no command. */
static const char *group_of(const struct ph_cli_call *call)
{
    return call->word_count > 0 && ph_cli_is_group(call->words[0]) ? call->words[0] : NULL;
}

void ph_help_print(FILE *out, unsigned width, const struct ph_cli_call *call)
{
    const struct page page = {out, width};
    if (call->command != NULL) {
        print_command(&page, call->command);
        return;
    }
    print_wrapped(&page, 0, "posthouse [OPTION]... COMMAND [ARGUMENT]...", false);
    const char *group = group_of(call);
    if (group != NULL) {
        print_group(&page, group);
    } else if (call->word_count > 0) {
        print_matches(&page, call->words[0]);
        return;
    } else {
        print_everyday(&page);
    }
    for (size_t i = 0; group == NULL && i < ph_cli_command_count; i++) {
        if (ph_cli_commands[i].heading != NULL) {
            fprintf(out, "\n%s:\n", ph_cli_commands[i].heading);
        }
        print_entry(&page, &ph_cli_commands[i]);
    }
    print_options(&page, NULL);
    print_paragraph(
        &page,
        "Run `posthouse attention` to see whether all is well. Run `posthouse help COMMAND` for details, or see posthouse(1).");
}

void ph_help_print_mistake(FILE *out, unsigned width, const struct ph_cli_call *call,
                           const struct ph_error *err)
{
    const struct page page = {out, width};
    const char *group = call->command == NULL ? group_of(call) : NULL;
    ph_terminal_printf(out, "posthouse: %s\n", err->text);
    if (call->command != NULL) {
        fprintf(out, "`posthouse %s --help` shows its usage.\n", call->command->name);
    } else if (group == NULL) {
        fputs("`posthouse --help` lists the commands.\n", out);
        if (call->word_count > 0) {
            print_matches(&page, call->words[0]);
        }
    } else if (call->word_count > 1) {
        fprintf(out, "`posthouse %s --help` lists its commands.\n", group);
    } else {
        print_group(&page, group);
    }
}
