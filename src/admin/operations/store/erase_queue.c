/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the mail that removed users still have in the outbound queue. An erasure deletes none of it. */
#include "account/identity.h"
#include "admin/operations/queue/queue-private.h"
#include "admin/operations/store/erase.h"
#include "delivery/expand/queued_names.h"

struct tally {
    struct ph_accounts *accounts;
    struct ph_arena arena;
    json_t *users; /* by account id, because the address may have a new holder */
};

static int count_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    struct tally *tally = ctx;
    struct ph_bytes name;
    (void)owner;
    (void)err;
    ph_arena_reset(&tally->arena);
    if (ph_queued_user(tally->accounts, message, &tally->arena, &name)) {
        return PH_OK;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    const struct ph_uuid account = ph_identity_id(
        ph_identity_at(ph_accounts_states(tally->accounts), name, message->queued_us, &tally->arena).key);
    ph_uuid_format(&account, id);
    const json_t *user = json_object_get(tally->users, id);
    const json_int_t messages = json_integer_value(json_object_get(user, "messages")) + 1;
    const json_int_t held = json_integer_value(json_object_get(user, "held")) + (message->is_held ? 1 : 0);
    json_object_set_new(
        tally->users, id,
        json_pack("{s:o, s:I, s:I}", "name", ph_op_string(name), "messages", messages, "held", held));
    return PH_OK;
}

/* Mail that is not on hold leaves the queue without an administrator. */
static int report_user(struct ph_erasure *erasure, const char *id, const json_t *user)
{
    const long long messages = json_integer_value(json_object_get(user, "messages"));
    const long long held = json_integer_value(json_object_get(user, "held"));
    return ph_erasure_report(
        erasure, held > 0 ? PH_ERASE_LEFT : PH_ERASE_KEPT,
        "%lld message%s of the removed user %.200s, %lld on hold: remove with `posthouse queue delete --user %s`",
        messages, messages == 1 ? "" : "s", json_string_value(json_object_get(user, "name")), held, id);
}

int ph_erasure_report_queue(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    if (op->admin->queue == NULL || ph_erasure_is_of_copy(erasure)) {
        return PH_OK;
    }
    struct tally tally = {.accounts = op->admin->accounts, .users = json_object()};
    const struct ph_op_queue_filter all = {0};
    struct ph_op_queue_cursor cursor = {0};
    int result = PH_OK;
    ph_arena_init(&tally.arena, 0);
    erasure->place = "queue";
    while (result == PH_OK && !cursor.is_at_end) {
        result = ph_op_queue_next_page(op, &all, &cursor, count_message, &tally);
        result = result == PH_OK ? erasure->pace.worked(erasure->pace.ctx, 0, op->err) : result;
    }
    for (void *at = json_object_iter(tally.users); result == PH_OK && at != NULL;
         at = json_object_iter_next(tally.users, at)) {
        result = report_user(erasure, json_object_iter_key(at), json_object_iter_value(at));
    }
    json_decref(tally.users);
    ph_arena_fini(&tally.arena);
    return result;
}
