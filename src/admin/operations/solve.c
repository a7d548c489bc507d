/* SPDX-License-Identifier: Apache-2.0 */
/* Makes names and mailboxes agree again, on a store that several nodes share. */
#include "admin/operations/operations-private.h"
#include "task/repair/fix_mailboxes.h"

static int found(const struct ph_fix_mailboxes_finding *finding, void *ctx, struct ph_error *err)
{
    struct ph_operation *op = ctx;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&finding->mailbox->id, id);
    const char *kind = ph_fix_mailboxes_kind_name(finding->kind);
    const char *state = finding->is_fixed ? "repaired" : "found";
    (void)err;
    struct ph_log_line line;
    ph_log_begin(&line, op->admin->log, PH_LOG_WARNING, "check-found");
    ph_log_str(&line, "kind", kind);
    ph_log_str(&line, "state", state);
    ph_log_bytes(&line, "user", finding->mailbox->user);
    ph_log_bytes(&line, "name", finding->mailbox->name);
    ph_log_str(&line, "mailbox", id);
    ph_log_end(&line);
    json_t *item = json_pack("{s:s, s:s, s:o, s:o, s:s}", "kind", kind, "state", state, "user",
                             ph_op_string(finding->mailbox->user), "name",
                             ph_op_string(finding->mailbox->name), "mailbox", id);
    if (!finding->is_fixed) {
        json_object_set_new(item, "repair", json_string(ph_fix_mailboxes_kind_repair(finding->kind)));
    }
    return ph_op_item(op, item);
}

static json_t *figures(const struct ph_fix_mailboxes_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "names", (json_int_t)counts->names, "mailboxes",
                     (json_int_t)counts->mailboxes, "doubted", (json_int_t)counts->doubted, "found",
                     (json_int_t)counts->found, "repaired", (json_int_t)counts->fixed);
}

static struct ph_op_progress progress_of(const struct ph_fix_mailboxes_counts *counts)
{
    return (struct ph_op_progress){
        .done = counts->names + counts->mailboxes, .part = counts->part, .figures = figures(counts)};
}

static int went_on(const struct ph_fix_mailboxes_counts *counts, void *ctx, struct ph_error *err)
{
    const struct ph_op_progress progress = progress_of(counts);
    (void)err;
    return ph_op_went_on(ctx, &progress);
}

int ph_op_solve_mailboxes(struct ph_operation *op)
{
    struct ph_fix_mailboxes_options options = {
        .db = op->admin->db,
        .clock = op->admin->clock,
        .is_dry_run = json_is_true(json_object_get(op->request->arguments, "dry-run")),
        .found = found,
        .went_on = went_on,
        .ctx = op,
    };
    struct ph_fix_mailboxes_counts counts = {0};
    int result = ph_op_pace(op, &options.rows_per_second, &options.within_ms);
    if (result == PH_OK) {
        result = ph_op_second_look(op, &options.second_look_ms);
    }
    if (result == PH_OK && op->is_rehearsal) {
        return ph_fix_mailboxes_check(&options, op->err);
    }
    if (result == PH_OK) {
        result = ph_fix_mailboxes_run(&options, &counts, op->err);
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&counts);
        ph_op_arrived(op, &progress);
    }
    json_object_update_new(op->result, figures(&counts));
    return result;
}
