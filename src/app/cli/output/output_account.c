/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_account.h"

#include <string.h>

#include "app/cli/output/output.h"
#include "app/cli/output/readable.h"
#include "app/command/terminal.h"

static void print_scalar(FILE *out, const json_t *value)
{
    if (json_is_integer(value)) {
        fprintf(out, "%lld", (long long)json_integer_value(value));
    } else if (json_is_boolean(value)) {
        fputs(json_is_true(value) ? "yes" : "no", out);
    } else {
        ph_terminal_put(out, ph_bytes_of(json_string_value(value), json_string_length(value)));
    }
}

static void print_line(FILE *out, bool is_terminal, const char *name, json_t *value)
{
    const char *before = "";
    fprintf(out, "%-13s ", is_terminal ? ph_output_label(name) : name);
    print_scalar(out, value);
    fputs(is_terminal ? ph_readable_suffix(name, value).text : "", out);
    for (void *at = json_object_iter(value); at != NULL; at = json_object_iter_next(value, at)) {
        const char *key = json_object_iter_key(at);
        if (strcmp(name, "access") == 0 && json_string_length(json_object_iter_value(at)) == 0) {
            continue;
        }
        ph_terminal_printf(out, "%s%s: ", before, is_terminal ? ph_output_label(key) : key);
        print_scalar(out, json_object_iter_value(at));
        fputs(is_terminal ? ph_readable_suffix(key, json_object_iter_value(at)).text : "", out);
        before = ", ";
    }
    fputc('\n', out);
}

/* `active` is left out, because it is the state before the command. */
static void print_stopped_redirects(FILE *out, const json_t *redirects)
{
    fputs("Sieve scripts are kept but deactivated, because of:\n", out);
    for (size_t i = 0; i < json_array_size(redirects); i++) {
        json_auto_t *redirect = json_copy(json_array_get(redirects, i));
        json_object_del(redirect, "active");
        print_line(out, false, "redirects", redirect);
    }
}

void ph_output_account(FILE *out, bool is_terminal, const json_t *result, const char *heading)
{
    const char *notice = json_string_value(json_object_get(result, "notice"));
    json_t *held = json_object_get(result, "held_messages");
    const json_t *stopped =
        notice == NULL ? NULL : json_object_get(result, "redirects"); /* `user show` has no notice */
    const json_t *shares = notice == NULL ? NULL : json_object_get(result, "shares");
    json_t *returned = json_object_get(result, "returned_messages");
    const json_t *replies = json_object_get(result, "auto_replies");
    const char *name;
    json_t *value;
    if (notice != NULL) {
        ph_terminal_put_lines(out, ph_bytes_str(notice));
        fputc('\n', out);
    }
    json_object_foreach((json_t *)result, name, value)
    {
        const bool is_empty = json_is_null(value) || (json_is_object(value) && json_object_size(value) == 0);
        if (is_empty || value == held || value == stopped || value == replies || value == shares ||
            value == returned || strcmp(name, "notice") == 0 || strcmp(name, "warning") == 0 ||
            strcmp(name, "ended_links") == 0) {
            continue;
        }
        const size_t count = json_is_array(value) ? json_array_size(value) : 1;
        for (size_t i = 0; i < count; i++) {
            fputs(heading, out);
            heading = "";
            print_line(out, is_terminal, name, json_is_array(value) ? json_array_get(value, i) : value);
        }
    }
    if (json_array_size(stopped) > 0) {
        print_stopped_redirects(out, stopped);
    }
    for (size_t i = 0; i < json_array_size(replies); i++) {
        fputs(i == 0 ? "Automatic replies and their scripts are kept but turned off:\n" : "", out);
        print_line(out, false, "auto_replies", json_array_get(replies, i));
    }
    heading = "Shares that are turned off:\n";
    for (size_t i = 0; i < json_array_size(shares); i++) {
        const char *with = json_string_value(json_object_get(json_array_get(shares, i), "with"));
        if (with == NULL || with[0] != '-') { /* negative rights stay in force */
            fputs(heading, out);
            heading = "";
            print_line(out, false, "shares", json_array_get(shares, i));
        }
    }
    if (returned != NULL) {
        fputs("Queued forwards and redirects that go to the user's mailbox instead:\n", out);
        print_line(out, false, "returned_messages", returned);
    }
    if (held != NULL) {
        fputs("Kept in the outbound queue until `queue delete` or `queue release`:\n", out);
        print_line(out, false, "held_messages", held);
    }
}
