/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_overview.h"

#include "app/cli/output/output.h"
#include "app/cli/output/terminal.h"

static void print_member(FILE *out, const json_t *item, const char *key)
{
    const json_t *text = json_object_get(item, key);
    ph_terminal_put(out, ph_bytes_of(json_string_value(text), json_string_length(text)));
    (void)fputc('\n', out);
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

void ph_output_statistics(FILE *out, const json_t *result)
{
    static const char columns[] = "time received sent refused spam";
    (void)fputs("By day\n", out);
    ph_output_table(out, columns, json_object_get(result, "days"));
    (void)fputs("\nBy hour\n", out);
    ph_output_table(out, columns, json_object_get(result, "hours"));
}
