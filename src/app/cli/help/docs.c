/* SPDX-License-Identifier: Apache-2.0 */
/*
 * posthouse-docs: the tables of configuration and commands as documentation. Built beside the server, not installed.
 * tools/generate-docs puts its output into the templates under docs/templates.
 *
 *     posthouse-docs config-markdown | config-man | commands-markdown | commands-man | options-markdown |
 *                    options-man | metrics-markdown | origins-markdown | bash | zsh | lifecycle | records | tables | scopes |
 *                    problems | log-rules
 */
#include <stdio.h>
#include <string.h>

#include "app/cli/cli.h"
#include "app/cli/help/docs.h"
#include "app/cli/help/help.h"
#include "app/config/table.h"
#include "base/metric_ids.h"
#include "base/metrics.h"
#include "delivery/origin.h"

/* ---- Text ---- */

/* A sentence of the tables in roff: `x` becomes bold. A line never begins with a dot or an apostrophe. */
static void roff(const char *text)
{
    bool is_bold = false;
    for (; *text != '\0'; text++) {
        switch (*text) {
        case '`':
            is_bold = !is_bold;
            fputs(is_bold ? "\\fB" : "\\fR", stdout);
            break;
        case '\\': fputs("\\e", stdout); break;
        case '-': fputs("\\-", stdout); break;
        case '\'': fputs("\\(aq", stdout); break;
        case '"': fputs("\\(dq", stdout); break;
        default: putchar(*text);
        }
    }
}

static void roff_line(const char *text)
{
    roff(text);
    putchar('\n');
}

/* In a cell of a table of Markdown. */
static void cell(const char *text)
{
    for (; *text != '\0'; text++) {
        fputs(*text == '|' ? "\\|" : (const char[]){*text, '\0'}, stdout);
    }
}

/* ---- Configuration ---- */

static void describe_value(const struct ph_config_key *key, char *out, size_t size)
{
    static const char *const kinds[] = {
        [PH_CONFIG_KIND_HOSTNAME] = "host name",
        [PH_CONFIG_KIND_PATH] = "absolute path",
        [PH_CONFIG_KIND_ADDRESS] = "address",
        [PH_CONFIG_KIND_NETWORK] = "network",
        [PH_CONFIG_KIND_MODE] = "permissions",
        [PH_CONFIG_KIND_SEPARATOR] = "character",
        [PH_CONFIG_KIND_MAILBOX] = "user",
        [PH_CONFIG_KIND_RECIPIENT] = "recipient",
        [PH_CONFIG_KIND_LINE] = "text",
        [PH_CONFIG_KIND_FILE] = "absolute path",
        [PH_CONFIG_KIND_NODE] = "node",
        [PH_CONFIG_KIND_KEYSPACE] = "keyspace",
        [PH_CONFIG_KIND_PERCENT] = "percentage",
        [PH_CONFIG_KIND_RELAY] = "host",
        [PH_CONFIG_KIND_RESOLVER] = "name server",
        [PH_CONFIG_KIND_DOMAIN] = "domain",
        [PH_CONFIG_KIND_DOMAINS] = "domain",
        [PH_CONFIG_KIND_ORIGIN] = "origin",
        [PH_CONFIG_KIND_CONTACT] = "URI",
        [PH_CONFIG_KIND_MILTER] = "address",
        [PH_CONFIG_KIND_INTAKE] = "protocol",
        [PH_CONFIG_KIND_PORT] = "port",
        [PH_CONFIG_KIND_SERVICE] = "URL",
        [PH_CONFIG_KIND_BLOCKLIST] = "DNS zone",
        [PH_CONFIG_KIND_FIELD] = "header name",
        [PH_CONFIG_KIND_FIELD_RULE] = "header name and value",
        [PH_CONFIG_KIND_FOLDER] = "mailbox name",
        [PH_CONFIG_KIND_CAPABILITY] = "IMAP capability",
        [PH_CONFIG_KIND_LINES] = "lines of text",
    };
    switch (key->type) {
    case PH_CONFIG_TYPE_NUMBER:
        snprintf(out, size, "%llu to %llu%s%s", (unsigned long long)key->min, (unsigned long long)key->max,
                 key->unit[0] == '\0' ? "" : " ", key->unit);
        break;
    case PH_CONFIG_TYPE_SWITCH: snprintf(out, size, "`true` or `false`"); break;
    case PH_CONFIG_TYPE_CHOICE: {
        size_t used = 0;
        for (const char *const *choice = key->choices; *choice != NULL && used < size; choice++) {
            used += (size_t)snprintf(out + used, size - used, "%s`%s`", choice == key->choices ? "" : ", ",
                                     *choice);
        }
        break;
    }
    case PH_CONFIG_TYPE_TEXT: snprintf(out, size, "%s", kinds[key->kind]); break;
    case PH_CONFIG_TYPE_TEXTS: snprintf(out, size, "list of %ss", kinds[key->kind]); break;
    case PH_CONFIG_TYPE_INSIDE: snprintf(out, size, "section"); break;
    case PH_CONFIG_TYPE_SEVERAL: snprintf(out, size, "list of sections"); break;
    }
}

/* As it would stand in the file. */
static void describe_default(const struct ph_config_key *key, char *out, size_t size)
{
    if (key->inner != NULL) {
        snprintf(out, size, "none");
    } else if (key->fallback == NULL) {
        snprintf(out, size, "required");
    } else if (key->type == PH_CONFIG_TYPE_TEXTS) {
        size_t used = (size_t)snprintf(out, size, "`[");
        struct ph_bytes rest = ph_bytes_str(key->fallback);
        for (bool is_first = true; rest.len > 0 && used < size; is_first = false) {
            struct ph_bytes word = ph_bytes_next_word(&rest);
            used += (size_t)snprintf(out + used, size - used, "%s\"%.*s\"", is_first ? "" : ", ",
                                     (int)word.len, (const char *)word.ptr);
        }
        snprintf(out + used, used < size ? size - used : 0, "]`");
    } else if (key->kind == PH_CONFIG_KIND_HOSTNAME && key->type == PH_CONFIG_TYPE_TEXT) {
        snprintf(out, size, "the host name of the machine");
    } else {
        snprintf(out, size, key->fallback[0] == '\0' ? "`\"\"`" : "`%s`", key->fallback);
    }
}

/* Calls EACH for every section, after its path: "", "listeners[]", "tls.certificates[]". */
static void each_section(const struct ph_config_section *section, const char *path,
                         void (*each)(const struct ph_config_section *section, const char *path))
{
    each(section, path);
    for (size_t i = 0; i < section->key_count; i++) {
        const struct ph_config_key *key = &section->keys[i];
        if (key->inner != NULL) {
            char inner[128];
            snprintf(inner, sizeof inner, "%s%s%s%s", path, path[0] == '\0' ? "" : ".", key->name,
                     key->type == PH_CONFIG_TYPE_SEVERAL ? "[]" : "");
            each_section(key->inner, inner, each);
        }
    }
}

static void section_markdown(const struct ph_config_section *section, const char *path)
{
    printf("\n## %s\n\n", path[0] == '\0' ? "Top level" : path);
    printf("%s\n\n", section->doc);
    printf("| key | value | default | description |\n|---|---|---|---|\n");
    for (size_t i = 0; i < section->key_count; i++) {
        const struct ph_config_key *key = &section->keys[i];
        char value[256] = "";
        char fallback[128] = "";
        describe_value(key, value, sizeof value);
        describe_default(key, fallback, sizeof fallback);
        printf("| `%s` | ", key->name);
        cell(value);
        printf(" | %s | ", fallback);
        cell(key->doc == NULL ? key->inner->doc : key->doc);
        printf("%s |\n", key->is_live ? " *(reload)*" : "");
    }
}

static void section_man(const struct ph_config_section *section, const char *path)
{
    printf(".SS ");
    roff_line(path[0] == '\0' ? "Top level" : path);
    roff_line(section->doc);
    for (size_t i = 0; i < section->key_count; i++) {
        const struct ph_config_key *key = &section->keys[i];
        char value[256] = "";
        char fallback[128] = "";
        describe_value(key, value, sizeof value);
        describe_default(key, fallback, sizeof fallback);
        printf(".TP\n\\fB");
        roff(key->name);
        printf("\\fR: ");
        roff(value);
        printf(" (");
        roff(fallback);
        printf("%s)\n", key->is_live ? "; reload" : "");
        roff_line(key->doc == NULL ? key->inner->doc : key->doc);
    }
}

/* ---- Commands ---- */

/* Reports whether OPTION is listed for COMMAND, or with NULL, for the program. */
static bool is_listed(const struct ph_op_declaration *command, enum ph_cli_option option)
{
    return command == NULL ? ph_cli_is_common(option) || option == PH_CLI_VERSION
                           : ph_cli_option_row(command, option) != NULL;
}

static void option_man(const struct ph_op_declaration *command, enum ph_cli_option option)
{
    const struct ph_cli_option_info *info = &ph_cli_option_infos[option];
    printf(".TP\n");
    if (info->letter != 0) {
        printf("\\fB\\-%c\\fR, ", info->letter);
    }
    printf("\\fB");
    roff(info->name);
    printf("\\fR");
    if (info->value != NULL) {
        printf(" \\fI");
        roff(info->value);
        printf("\\fR");
    }
    printf("\n");
    char text[256];
    snprintf(text, sizeof text, "%s%s.", ph_help_option_text(command, option),
             ph_cli_requires(command, option) ? "; required" : "");
    roff_line(text);
}

static void options_man_of(const struct ph_op_declaration *command)
{
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        if (is_listed(command, i)) {
            option_man(command, i);
        }
    }
}

static void options_man(void)
{
    options_man_of(NULL);
}

static void commands_man(void)
{
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        const struct ph_op_declaration *command = &ph_cli_commands[i];
        const struct ph_cli_words words = ph_cli_words(command);
        if (command->heading != NULL) {
            printf(".SS %s\n", command->heading);
        }
        printf(".TP\n\\fB");
        roff(command->name);
        printf("\\fR");
        if (words.text[0] != '\0') {
            printf(" \\fI");
            roff(words.text);
            printf("\\fR");
        }
        printf("\n");
        roff_line(command->summary);
        if (command->text != NULL) {
            roff_line(command->text);
        }
        printf(".RS\n");
        options_man_of(command);
        if (command->example != NULL) {
            printf(".PP\nExample: \\fBposthouse ");
            roff(command->example);
            printf("\\fR\n");
        }
        printf(".RE\n");
    }
}

static void options_markdown_of(const struct ph_op_declaration *command)
{
    printf("| option | description |\n|---|---|\n");
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        const struct ph_cli_option_info *info = &ph_cli_option_infos[i];
        if (!is_listed(command, i)) {
            continue;
        }
        printf("| ");
        if (info->letter != 0) {
            printf("`-%c`, ", info->letter);
        }
        printf("`%s%s%s` | ", info->name, info->value == NULL ? "" : " ",
               info->value == NULL ? "" : info->value);
        cell(ph_help_option_text(command, i));
        printf("%s |\n", ph_cli_requires(command, i) ? "; required" : "");
    }
}

static void options_markdown(void)
{
    options_markdown_of(NULL);
}

static void commands_markdown(void)
{
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        const struct ph_op_declaration *command = &ph_cli_commands[i];
        const struct ph_cli_words words = ph_cli_words(command);
        if (command->heading != NULL) {
            printf("## %s\n\n", command->heading);
        }
        printf("### %s\n\n```\nposthouse %s%s%s\n```\n\n%s\n\n", command->name, command->name,
               words.text[0] == '\0' ? "" : " ", words.text, command->summary);
        if (command->text != NULL) {
            printf("%s\n\n", command->text);
        }
        if (ph_docs_has_options(command)) {
            options_markdown_of(command);
            putchar('\n');
        }
        if (command->example != NULL) {
            printf("Example: `posthouse %s`\n\n", command->example);
        }
    }
}

static void config_markdown(void)
{
    each_section(ph_config_table, "", section_markdown);
}

static void config_man(void)
{
    each_section(ph_config_table, "", section_man);
}

/* ---- Metrics ---- */

/* "`protocol`, `result` (ok, error)" */
static void labels_markdown(const struct ph_metric_info *info)
{
    struct ph_bytes labels = ph_bytes_str(info->labels);
    struct ph_bytes values = ph_bytes_str(info->values);
    for (const char *before = ""; labels.len > 0; before = ", ") {
        struct ph_bytes label = ph_bytes_next_word(&labels);
        printf("%s`%.*s`", before, (int)label.len, (const char *)label.ptr);
    }
    for (const char *before = " ("; values.len > 0; before = ", ") {
        struct ph_bytes value = ph_bytes_next_word(&values);
        printf("%s%.*s%s", before, (int)value.len, (const char *)value.ptr, values.len == 0 ? ")" : "");
    }
}

static void metrics_markdown(void)
{
    static const char *const types[] = {
        [PH_METRIC_TYPE_COUNTER] = "counter",
        [PH_METRIC_TYPE_GAUGE] = "gauge",
        [PH_METRIC_TYPE_HISTOGRAM] = "histogram",
    };
    printf("| name | type | labels | description |\n|---|---|---|---|\n");
    for (unsigned i = 0; i < PH_METRIC_COUNT; i++) {
        const struct ph_metric_info *info = &ph_metric_infos[i];
        printf("| `%s` | %s | ", info->name, types[info->type]);
        labels_markdown(info);
        printf(" | ");
        cell(info->help);
        printf(" |\n");
    }
}

static void origins_markdown(void)
{
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    ph_origins_put_table(&text);
    fputs(ph_buf_cstr(&text), stdout);
    ph_buf_fini(&text);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*print)(void);
    } kinds[] = {
        {"config-markdown", config_markdown},
        {"config-man", config_man},
        {"commands-man", commands_man},
        {"options-man", options_man},
        {"bash", ph_docs_bash},
        {"zsh", ph_docs_zsh},
        {"metrics-markdown", metrics_markdown},
        {"commands-markdown", commands_markdown},
        {"options-markdown", options_markdown},
        {"origins-markdown", origins_markdown},
        {"lifecycle", ph_docs_lifecycle},
        {"records", ph_docs_records},
        {"problems", ph_docs_problems},
        {"log-rules", ph_docs_log_rules},
        {"tables", ph_docs_tables},
        {"scopes", ph_docs_scopes},
    };
    for (size_t i = 0; argc == 2 && i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(argv[1], kinds[i].name) == 0) {
            kinds[i].print();
            return 0;
        }
    }
    fprintf(stderr, "usage: posthouse-docs KIND\n");
    return 64;
}
