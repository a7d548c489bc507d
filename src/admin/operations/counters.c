/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the counters of an Apache James true again that works on the same store. */
#include "admin/operations/operations-private.h"
#include "task/repair/recompute_counters.h"

static int found(const struct ph_recompute_counters_finding *finding, void *ctx, struct ph_error *err)
{
    struct ph_operation *op = ctx;
    char mailbox[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&finding->mailbox, mailbox);
    const char *state = finding->is_fixed ? "repaired" : "found";
    (void)err;
    struct ph_log_line line;
    ph_log_begin(&line, op->admin->log, PH_LOG_WARNING, "check-found");
    ph_log_str(&line, "kind", "mailbox-counters");
    ph_log_str(&line, "state", state);
    ph_log_str(&line, "mailbox", mailbox);
    ph_log_end(&line);
    return ph_op_item(
        op, json_pack("{s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I}", "kind", "mailbox-counters", "state", state,
                      "mailbox", mailbox, "messages", (json_int_t)finding->true_ones.messages, "unseen",
                      (json_int_t)finding->true_ones.unseen, "counted_messages",
                      (json_int_t)finding->counted.messages, "counted_unseen",
                      (json_int_t)finding->counted.unseen, "misplaced", (json_int_t)finding->misplaced));
}

static json_t *figures(const struct ph_recompute_counters_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I}", "mailboxes", (json_int_t)counts->mailboxes, "messages",
                     (json_int_t)counts->messages, "found", (json_int_t)counts->found, "repaired",
                     (json_int_t)counts->fixed);
}

static struct ph_op_progress progress_of(const struct ph_recompute_counters_counts *counts)
{
    return (struct ph_op_progress){
        .done = counts->mailboxes + counts->messages, .part = counts->part, .figures = figures(counts)};
}

static int went_on(const struct ph_recompute_counters_counts *counts, void *ctx, struct ph_error *err)
{
    const struct ph_op_progress progress = progress_of(counts);
    (void)err;
    return ph_op_went_on(ctx, &progress);
}

int ph_op_recompute_counters(struct ph_operation *op)
{
    struct ph_recompute_counters_options options = {
        .db = op->admin->db,
        .clock = op->admin->clock,
        .is_dry_run = json_is_true(json_object_get(op->request->arguments, "dry-run")),
        .found = found,
        .went_on = went_on,
        .ctx = op,
    };
    struct ph_recompute_counters_counts counts = {0};
    int result = ph_op_pace(op, &options.rows_per_second, &options.within_ms);
    if (result == PH_OK && op->is_rehearsal) {
        return ph_recompute_counters_check(&options, op->err);
    }
    if (result == PH_OK) {
        result = ph_recompute_counters_run(&options, &counts, op->err);
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&counts);
        ph_op_arrived(op, &progress);
    }
    json_object_update_new(op->result, figures(&counts));
    return result;
}
