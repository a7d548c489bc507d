/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_overview.h"

#include "app/cli/output/output.h"
#include "app/command/terminal.h"
#include "base/json.h"

static void print_member(FILE *out, const json_t *item, const char *key)
{
    const json_t *text = json_object_get(item, key);
    ph_terminal_put(out, ph_bytes_of(json_string_value(text), json_string_length(text)));
    (void)fputc('\n', out);
}

static void print_details(FILE *out, const json_t *item)
{
    const json_t *servers = json_object_get(item, "servers");
    ph_terminal_printf(out, "          %s Since %s", ph_json_text_or_empty(item, "remedy"),
                       ph_json_text(item, "since"));
    for (size_t i = 0; i < json_array_size(servers); i++) {
        (void)fputs(i == 0 ? ", on " : ", ", out);
        ph_terminal_put(out, ph_json_bytes_of(json_array_get(servers, i)));
    }
    ph_terminal_printf(out, ". %s: %s\n", ph_json_flag(item, "accepted") ? "Accepted" : "Id",
                       ph_json_text_or_empty(item, "id"));
}

/* Nagios takes what follows a vertical bar for performance data, and each line for a line of its own. */
static void print_for_nagios(FILE *out, const char *text)
{
    for (; *text != '\0'; text++) {
        (void)fputc(*text == '|' || (unsigned char)*text < ' ' ? ' ' : *text, out);
    }
}

int ph_output_nagios(FILE *out, const json_t *result, const char *failure)
{
    enum { OK, WARNING, CRITICAL, UNKNOWN };
    static const char *const states[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    const json_t *items = json_object_get(result, "items");
    size_t critical = 0;
    size_t warnings = 0;
    for (size_t i = 0; i < json_array_size(items); i++) {
        const char *severity = ph_json_text_or_empty(json_array_get(items, i), "severity");
        critical += strcmp(severity, "critical") == 0 ? 1 : 0;
        warnings += strcmp(severity, "warning") == 0 ? 1 : 0;
    }
    const int state = result == NULL ? UNKNOWN : critical > 0 ? CRITICAL : warnings > 0 ? WARNING : OK;
    (void)fprintf(out, "POSTHOUSE %s - ", states[state]);
    print_for_nagios(out, state == UNKNOWN ? failure
                          : state == OK    ? "no problems"
                                           : ph_json_text_or_empty(json_array_get(items, 0), "text"));
    if (state != UNKNOWN) {
        (void)fprintf(out, " | critical=%zu warning=%zu", critical, warnings);
    }
    for (size_t i = 1; i < critical + warnings; i++) {
        (void)fputc('\n', out);
        print_for_nagios(out, ph_json_text_or_empty(json_array_get(items, i), "text"));
    }
    (void)fputc('\n', out);
    return state;
}

void ph_output_attention(FILE *out, const json_t *result)
{
    const json_t *items = json_object_get(result, "items");
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        (void)fprintf(out, "%-9s ", json_string_value(json_object_get(item, "severity")));
        print_member(out, item, "text");
        (void)fputs("          -> ", out);
        print_member(out, item, "command");
        print_details(out, item);
    }
    if (json_array_size(items) == 0) {
        (void)fputs("Nothing needs attention.\n", out);
    }
    const json_t *dns = json_object_get(result, "dns");
    const char *oldest = json_string_value(json_object_get(dns, "oldest"));
    (void)fprintf(out, "Domains with a DNS check: %lld of %lld%s%s.%s\n",
                  (long long)json_integer_value(json_object_get(dns, "checked")),
                  (long long)json_integer_value(json_object_get(dns, "domains")),
                  oldest == NULL ? "" : ", the oldest at ", oldest == NULL ? "" : oldest,
                  json_is_true(json_object_get(dns, "running"))
                      ? " A check is running: ask again for its results."
                      : "");
}

static bool is_quiet(const json_t *period)
{
    const char *name = NULL;
    json_t *count = NULL;
    json_object_foreach((json_t *)period, name, count)
    {
        if (json_integer_value(count) != 0) {
            return false;
        }
    }
    return true;
}

/* A terminal gets the periods from the first one with mail, and at least the present one. */
static void print_periods(FILE *out, bool is_terminal, const char *heading, json_t *periods)
{
    json_auto_t *rows = json_copy(periods);
    while (is_terminal && json_array_size(rows) > 1 && is_quiet(json_array_get(rows, 0))) {
        json_array_remove(rows, 0);
    }
    (void)fputs(heading, out);
    ph_output_table(out, "time received sent refused spam bounced", rows);
}

void ph_output_statistics(FILE *out, bool is_terminal, const json_t *result)
{
    print_periods(out, is_terminal, "By day\n", json_object_get(result, "days"));
    print_periods(out, is_terminal, "\nBy hour\n", json_object_get(result, "hours"));
}
