/* SPDX-License-Identifier: Apache-2.0 */
/* Makes mailboxes list the messages they have, on a store that several nodes share. */
#include "admin/operations/operations-private.h"
#include "task/repair/fix_listings.h"

static int found(const struct ph_fix_listings_finding *finding, void *ctx, struct ph_error *err)
{
    struct ph_operation *op = ctx;
    char mailbox[PH_UUID_TEXT_LEN + 1];
    char message[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&finding->mailbox, mailbox);
    ph_uuid_format(&finding->message, message);
    const char *kind = ph_fix_listings_kind_name(finding->kind);
    const char *state = finding->is_fixed ? "repaired" : "found";
    (void)err;
    struct ph_log_line line;
    ph_log_begin(&line, op->admin->log, PH_LOG_WARNING, "check-found");
    ph_log_str(&line, "kind", kind);
    ph_log_str(&line, "state", state);
    ph_log_str(&line, "mailbox", mailbox);
    ph_log_str(&line, "message", message);
    ph_log_end(&line);
    json_t *item = json_pack("{s:s, s:s, s:s, s:s, s:I}", "kind", kind, "state", state, "mailbox", mailbox,
                             "message", message, "uid", (json_int_t)finding->uid);
    if (!finding->is_fixed) {
        json_object_set_new(item, "repair", json_string(ph_fix_listings_kind_repair(finding->kind)));
    }
    return ph_op_item(op, item);
}

static json_t *figures(const struct ph_fix_listings_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I}", "listed", (json_int_t)counts->listed, "messages",
                     (json_int_t)counts->messages, "found", (json_int_t)counts->found, "repaired",
                     (json_int_t)counts->fixed);
}

static struct ph_op_progress progress_of(const struct ph_fix_listings_counts *counts)
{
    return (struct ph_op_progress){
        .done = counts->listed + counts->messages, .part = counts->part, .figures = figures(counts)};
}

static int went_on(const struct ph_fix_listings_counts *counts, void *ctx, struct ph_error *err)
{
    const struct ph_op_progress progress = progress_of(counts);
    (void)err;
    return ph_op_went_on(ctx, &progress);
}

int ph_op_solve_messages(struct ph_operation *op)
{
    const json_t *arguments = op->request->arguments;
    struct ph_fix_listings_options options = {
        .mailboxes = op->admin->mailboxes,
        .clock = op->admin->clock,
        .is_dry_run = json_is_true(json_object_get(arguments, "dry-run")),
        .starts_anew = json_is_true(json_object_get(arguments, "anew")),
        .found = found,
        .went_on = went_on,
        .ctx = op,
    };
    struct ph_fix_listings_counts counts = {0};
    int result = ph_op_pace(op, &options.rows_per_second, &options.within_ms);
    if (result == PH_OK) {
        result = ph_op_second_look(op, &options.second_look_ms);
    }
    if (result == PH_OK && op->is_rehearsal) {
        return ph_fix_listings_check(&options, op->err);
    }
    if (result == PH_OK) {
        result = ph_fix_listings_run(&options, &counts, op->err);
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&counts);
        ph_op_arrived(op, &progress);
    }
    json_object_update_new(op->result, figures(&counts));
    json_object_set_new(op->result, "resumed", json_boolean(counts.was_resumed));
    return result;
}
