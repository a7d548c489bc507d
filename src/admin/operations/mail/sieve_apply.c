/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `sieve apply`: filters stored mail. The mailbox is listed once, before any change, so each message is read once and mail
 * that arrives during the run is left alone. The actions become changes (sieve_changes.h), which are executed in batches.
 */
#include "admin/operations/mail/sieve-private.h"
#include "admin/operations/mail/sieve_changes.h"
#include "base/local.h"
#include "mailbox/acl/rights.h"
#include "store/message/view.h"

enum { PIECE_BYTES = 65536 };

struct stored {
    struct ph_uuid id;
    struct ph_message_kept kept;
};

struct applying {
    struct ph_operation *op;
    struct ph_op_script script;
    struct ph_filter *filter;
    bool discards;
    PH_ARRAY(struct stored) messages;
    size_t done;
    struct ph_op_message file;
    struct ph_buf piece;
    struct ph_arena arena; /* reset for each message */
    struct ph_op_changes changes;
};

/* ---- Reading ---- */

static int add_stored(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct applying *applying = ctx;
    (void)err;
    if ((message->flags & PH_FLAG_DELETED) == 0) {
        struct stored stored = {.id = message->message_id, .kept.flags = message->flags};
        if (message->keywords.len > 0) {
            stored.kept.keywords = ph_arena_bytes(&applying->op->arena, message->keywords);
        }
        ph_array_push(&applying->messages, stored);
    }
    return PH_OK;
}

static int read_message(struct applying *applying, const struct ph_uuid *id, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = applying->op->admin->mailboxes;
    const struct ph_access access = ph_op_access(applying->op);
    PH_LOCAL(ph_message_close) struct ph_message_reader reader = {0};
    ph_spool_clear(&applying->file.spool);
    applying->file.header_end = (struct ph_header_end){0};
    PH_TRY(ph_message_open(mailboxes, &access, &applying->changes.source, id, &reader, err));
    for (bool has_more = true; has_more; has_more = applying->piece.len > 0) {
        ph_buf_clear(&applying->piece);
        PH_TRY(ph_message_read(mailboxes, &reader, PIECE_BYTES, &applying->piece, err));
        if (applying->piece.len > 0) {
            PH_TRY(ph_op_message_write(&applying->file, ph_buf_view(&applying->piece), err));
        }
    }
    return PH_OK;
}

/* ---- From actions to changes ---- */

static int find_target(struct applying *applying, const struct ph_sieve_action *action,
                       struct ph_folder_place *out_place, struct ph_error *err)
{
    struct ph_op_changes *changes = &applying->changes;
    *out_place = (struct ph_folder_place){changes->source.user, changes->source.name, PH_RIGHTS_ALL};
    if (action->kind != PH_SIEVE_KEEP) {
        PH_TRY(ph_filter_find_mailbox(applying->filter, action, &changes->arena, out_place, err));
    }
    /* A script from a file means the present holders, whatever is stored under its name. */
    if (!ph_id_eq(out_place->owner, changes->source.user) &&
        (applying->script.content_bytes == 0 || strcmp(action->script_name, applying->script.name) != 0)) {
        PH_TRY(ph_filter_check_owner(applying->filter, action, out_place->owner, err));
    }
    return (out_place->rights & PH_RIGHT_INSERT) == 0
               ? ph_fail(err, PH_ENOTFOUND,
                         "filing stored mail into another user's mailbox needs the right i")
               : PH_OK;
}

static bool has_all(const struct ph_message_kept *kept, const struct ph_message_kept *wanted)
{
    struct ph_bytes rest = wanted->keywords;
    while (rest.len > 0) {
        if (!ph_bytes_has_word(kept->keywords, ph_bytes_next_word(&rest))) {
            return false;
        }
    }
    return (wanted->flags & ~kept->flags) == 0;
}

/* Adds the change for a keep or a fileinto. Sets *IS_KEPT if its mailbox is the filtered one. */
static int plan_store(struct applying *applying, const struct stored *stored, size_t message,
                      const struct ph_sieve_action *action, bool *is_kept)
{
    struct ph_op_changes *changes = &applying->changes;
    struct ph_op_change change = {.kind = PH_OP_CHANGE_COPY, .message = message};
    struct ph_error err = {0};
    struct ph_folder_place place;
    const int result = find_target(applying, action, &place, &err);
    if (result != PH_OK) {
        return ph_error_is_trouble(result) ? ph_fail(applying->op->err, result, "%s", err.text)
                                           : ph_op_changes_note(changes, message, "error", err.text);
    }
    change.owner = ph_id_eq(place.owner, changes->source.user) ? PH_NO_ID : place.owner;
    change.mailbox = place.name;
    ph_filter_add_flags(action, &changes->arena, &change.added);
    change.added = ph_rights_kept(place.rights, &change.added);
    if (!applying->discards) {
        change.added.flags &= ~(unsigned)PH_FLAG_DELETED;
    }
    if (!ph_id_is_set(change.owner) && ph_bytes_eq(change.mailbox, changes->source.name)) {
        *is_kept = true;
        change.kind = PH_OP_CHANGE_FLAG;
    }
    if (change.kind == PH_OP_CHANGE_COPY || !has_all(&stored->kept, &change.added)) {
        ph_array_push(&changes->list, change);
    }
    return PH_OK;
}

static int plan_actions(struct applying *applying, const struct stored *stored, size_t message,
                        const struct ph_filter_result *outcome)
{
    struct ph_op_changes *changes = &applying->changes;
    if (ph_op_is_discarded(outcome)) {
        if (!applying->discards) {
            return ph_op_changes_note(changes, message, "skip", "discard needs --discard");
        }
        ph_array_push(&changes->list,
                      (struct ph_op_change){.kind = PH_OP_CHANGE_DISCARD, .message = message});
        return PH_OK;
    }
    const size_t first = changes->list.count;
    bool is_kept = false;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < outcome->count; i++) {
        const struct ph_sieve_action *action = &outcome->actions[i];
        if (action->kind == PH_SIEVE_KEEP || action->kind == PH_SIEVE_FILEINTO) {
            result = plan_store(applying, stored, message, action, &is_kept);
        } else if (action->kind == PH_SIEVE_REDIRECT || action->kind == PH_SIEVE_REJECT) {
            result = ph_op_changes_note(changes, message, "skip",
                                        action->kind == PH_SIEVE_REJECT ? "reject sends no mail here"
                                                                        : "redirect sends no mail here");
        }
    }
    if (!is_kept && changes->list.count > first) {
        changes->list.items[changes->list.count - 1].kind = PH_OP_CHANGE_MOVE;
    }
    return result;
}

static int filter_message(struct applying *applying, const struct stored *stored)
{
    struct ph_op_changes *changes = &applying->changes;
    struct ph_operation *op = applying->op;
    struct ph_error err = {0};
    const size_t index = changes->message_count++;
    changes->ids[index] = stored->id;
    const int result = read_message(applying, &stored->id, &err);
    if (result == PH_ENOTFOUND) {
        return PH_OK; /* expunged since the listing */
    }
    if (result != PH_OK) {
        return result == PH_ECORRUPT ? ph_op_changes_note(changes, index, "error", err.text)
                                     : ph_fail(op->err, result, "%s", err.text);
    }
    struct ph_filter_message message;
    struct ph_filter_result outcome = {0};
    ph_arena_reset(&applying->arena);
    PH_TRY(ph_op_message_describe(&applying->file, &applying->arena, &message, op->err));
    message.is_stored = true;
    message.is_dry_run = changes->is_dry_run;
    PH_TRY(
        ph_op_run_script(op, changes->source.user, applying->filter, &applying->script, &message, &outcome));
    return outcome.error != NULL ? ph_op_changes_note(changes, index, "error", outcome.error)
                                 : plan_actions(applying, stored, index, &outcome);
}

/* ---- The operation ---- */

static json_t *totals_of(const struct applying *applying)
{
    const uint64_t *totals = applying->changes.totals;
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I}", "messages", (json_int_t)applying->done, "moved",
                     (json_int_t)totals[PH_OP_CHANGE_MOVE], "copied", (json_int_t)totals[PH_OP_CHANGE_COPY],
                     "flagged", (json_int_t)totals[PH_OP_CHANGE_FLAG], "discarded",
                     (json_int_t)totals[PH_OP_CHANGE_DISCARD], "failed",
                     (json_int_t)applying->changes.failed);
}

static struct ph_op_progress progress_of(const struct applying *applying)
{
    return (struct ph_op_progress){
        .done = applying->done, .of = applying->messages.count, .figures = totals_of(applying)};
}

static int filter_all(struct applying *applying)
{
    struct ph_operation *op = applying->op;
    struct ph_op_changes *changes = &applying->changes;
    PH_TRY(ph_store_message_view(op->admin->db, &changes->source.id, 0, add_stored, applying, op->err));
    while (applying->done < applying->messages.count) {
        PH_TRY(filter_message(applying, &applying->messages.items[applying->done++]));
        if (changes->message_count == PH_OP_CHANGES_BATCH) {
            PH_TRY(ph_op_changes_flush(changes));
        }
        if (ph_op_is_time_to_tell(op)) {
            const struct ph_op_progress progress = progress_of(applying);
            PH_TRY(ph_op_went_on(op, &progress));
        }
    }
    PH_TRY(ph_op_changes_flush(changes));
    const struct ph_op_progress progress = progress_of(applying);
    ph_op_arrived(op, &progress);
    return PH_OK;
}

static int run(struct applying *applying)
{
    struct ph_operation *op = applying->op;
    applying->discards = json_is_true(json_object_get(op->request->arguments, "discard"));
    applying->changes.is_dry_run = json_is_true(json_object_get(op->request->arguments, "dry-run"));
    applying->filter = ph_filter_new(op->admin->deliveries, applying->changes.source.user);
    applying->piece = PH_BUF((size_t)4 * PIECE_BYTES);
    ph_op_message_init(op, &applying->file);
    ph_arena_init(&applying->arena, 0);
    ph_arena_init(&applying->changes.arena, 0);
    const int result = filter_all(applying);
    json_object_update_new(op->result, totals_of(applying));
    json_object_set_new(op->result, "dry_run", json_boolean(applying->changes.is_dry_run));
    ph_arena_fini(&applying->changes.arena);
    ph_arena_fini(&applying->arena);
    ph_spool_fini(&applying->file.spool);
    ph_buf_fini(&applying->piece);
    ph_array_fini(&applying->changes.list);
    ph_array_fini(&applying->messages);
    ph_filter_free(&applying->filter);
    return result;
}

int ph_op_sieve_apply(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct applying applying = {.op = op, .changes.op = op};
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    int result = ph_op_user(op, &user);
    result = result == PH_OK ? ph_op_mailbox_name(op, "mailbox", "INBOX", &name) : result;
    if (result == PH_OK) {
        result = ph_mailbox_open(op->admin->mailboxes, &access, user, name, &op->arena,
                                 &applying.changes.source, op->err);
    }
    result = result == PH_OK ? ph_op_script_load(op, user, &applying.script) : result;
    if (result == PH_OK && !op->is_rehearsal) {
        result = run(&applying);
    }
    ph_sieve_script_unref(&applying.script.compiled);
    return result;
}
