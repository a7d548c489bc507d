/* SPDX-License-Identifier: Apache-2.0 */
/* Reports each event of a restore into the live store, and collects them for the result. */
#include "admin/core/operations-private.h"
#include "admin/recovery/restore-private.h"

json_t *ph_restore_text(const char *text)
{
    return ph_op_string(ph_bytes_str(text));
}

static void report(struct ph_restore *r, enum ph_restore_event event, const char *where, const char *text)
{
    r->options->report(r->options->ctx, event, ph_arena_printf(&r->arena, "%s: %s", where, text));
}

void ph_restore_print(struct ph_restore *r, const char *where, const char *text)
{
    report(r, PH_RESTORE_PROGRESS, where, text);
}

static json_t *add_entry(json_t *list, const char *where, const char *text)
{
    json_t *entry = json_pack("{s:o, s:o}", "where", ph_restore_text(where), "text", ph_restore_text(text));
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
                        reason == NULL ? json_null() : ph_restore_text(reason));
    ph_restore_print(r, where,
                     ph_arena_printf(&r->arena, "not restored: %s%s%s", what, reason == NULL ? "" : ": ",
                                     reason == NULL ? "" : reason));
}

void ph_restore_report_problem(struct ph_restore *r, const char *where, const char *text)
{
    (void)add_entry(r->problems, where, text);
    report(r, PH_RESTORE_PROBLEM, where, text);
}

void ph_restore_warn(struct ph_restore *r, const char *what, const char *text)
{
    if (text != NULL) {
        report(r, PH_RESTORE_WARNING, what, text);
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
