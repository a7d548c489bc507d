/* SPDX-License-Identifier: Apache-2.0 */
/* The output of a restore into the live store: a line for each event, or one JSON object at the end. */
#include "app/cli/output/terminal.h"
#include "app/cli/restore/restore-private.h"
#include "app/cli/transfer/remote.h"

static void print_line(FILE *out, const char *where, const char *text)
{
    ph_terminal_printf(out, "%s: %s\n", where, text);
}

void ph_restore_print(const struct ph_restore *r, const char *where, const char *text)
{
    if (!ph_cli_has(r->call, PH_CLI_JSON)) {
        print_line(stdout, where, text);
    }
}

static json_t *add_entry(json_t *list, const char *where, const char *text)
{
    json_t *entry = json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text));
    json_array_append_new(list, entry);
    return entry;
}

void ph_restore_report_added(struct ph_restore *r, const char *where, const char *what)
{
    (void)add_entry(r->restored, where, what);
    ph_restore_print(r, where,
                     ph_arena_printf(&r->arena, "%s %s", what, r->is_dry ? "to restore" : "restored"));
}

void ph_restore_report_skipped(struct ph_restore *r, const char *where, const char *what, const char *reason)
{
    json_object_set_new(add_entry(r->skipped, where, what), "reason",
                        reason == NULL ? json_null() : ph_cli_text(reason));
    ph_restore_print(r, where,
                     ph_arena_printf(&r->arena, "not restored: %s%s%s", what, reason == NULL ? "" : ": ",
                                     reason == NULL ? "" : reason));
}

void ph_restore_report_problem(struct ph_restore *r, const char *where, const char *text)
{
    (void)add_entry(r->problems, where, text);
    fputs("posthouse: ", stderr);
    print_line(stderr, where, text);
}

void ph_restore_warn(const char *what, const char *text)
{
    if (text != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: %s: %s\n", what, text);
    }
}

void ph_restore_add_counts(struct ph_account_restore_counts *total,
                           const struct ph_account_restore_counts *counts)
{
    total->found += counts->found;
    total->restored += counts->restored;
    total->present += counts->present;
    total->moved += counts->moved;
    total->failed += counts->failed;
}

json_t *ph_restore_counts_json(const struct ph_account_restore_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "found", (json_int_t)counts->found, "restored",
                     (json_int_t)counts->restored, "present", (json_int_t)counts->present, "moved",
                     (json_int_t)counts->moved, "failed", (json_int_t)counts->failed);
}

void ph_restore_print_result(const struct ph_restore *r)
{
    if (!ph_cli_has(r->call, PH_CLI_JSON)) {
        return;
    }
    json_t *result = r->domain == NULL ? json_copy(json_array_get(r->users, 0))
                                       : json_pack("{s:o, s:b, s:O, s:o}", "domain", ph_cli_text(r->domain),
                                                   "domain_was_missing", r->is_domain_missing, "users",
                                                   r->users, "total", ph_restore_counts_json(&r->total));
    json_object_update_new(result, json_pack("{s:s, s:b, s:O, s:O, s:O}", "generation", r->generation,
                                             "dry_run", r->is_dry, "settings", r->restored, "skipped",
                                             r->skipped, "problems", r->problems));
    json_dumpf(result, stdout, JSON_INDENT(2));
    fputc('\n', stdout);
    json_decref(result);
}
