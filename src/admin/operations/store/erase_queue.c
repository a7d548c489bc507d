/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the mail from and for removed users that is still in the outbound queue or the quarantine. An erasure deletes none of it:
 * only the removal of a domain with its users does. */
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "admin/operations/queue/queue-private.h"
#include "admin/operations/run.h"
#include "admin/operations/store/erase.h"
#include "base/local.h"
#include "delivery/expand/holders.h"
#include "delivery/expand/queued_names.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

struct tally {
    const struct ph_admin *admin;
    struct ph_arena arena;
    json_t *users;      /* the senders by account id, because the address may have a new holder */
    json_t *recipients; /* by address */
};

static void count(json_t *all, const char *key, struct ph_bytes name, const struct ph_queue_message *message)
{
    const json_t *user = json_object_get(all, key);
    const json_int_t messages = json_integer_value(json_object_get(user, "messages")) + 1;
    const json_int_t held = json_integer_value(json_object_get(user, "held")) + (message->is_held ? 1 : 0);
    json_object_set_new_nocheck(
        all, key,
        json_pack("{s:o, s:I, s:I}", "name", ph_op_string(name), "messages", messages, "held", held));
}

/* Only an account outlasts a domain that was removed or has changed hands. ADDRESS is the present form of QUEUED. */
static bool has_ended_with_domain(struct tally *tally, struct ph_bytes queued, struct ph_bytes address,
                                  uint64_t queued_us)
{
    struct ph_accounts *accounts = tally->admin->accounts;
    struct ph_arena *arena = &tally->arena;
    const struct ph_bytes base = ph_policy_base_address(address, tally->admin->subaddress_separator, arena);
    struct ph_id user;
    return ph_domain_follow(ph_accounts_states(accounts), ph_domain_of(queued), queued_us, arena).len == 0 &&
           ph_user_find(accounts, address, arena, &user, NULL) == PH_ENOTFOUND &&
           ph_user_find(accounts, base, arena, &user, NULL) == PH_ENOTFOUND;
}

static bool was_removed(struct tally *tally, const struct ph_queue_recipient *recipient, uint64_t queued_us)
{
    struct ph_accounts *accounts = tally->admin->accounts;
    struct ph_bytes address = ph_bytes_str(recipient->address);
    const struct ph_holder_path path =
        ph_holder_path(accounts, tally->admin->subaddress_separator, address, &tally->arena);
    const struct ph_id holder =
        ph_id_is_set(recipient->holder) ? recipient->holder : ph_holder_first(accounts, &path);
    return path.count > 0 &&
           (!ph_holder_follow(accounts, &path, holder, queued_us, &address) ||
            (ph_address_canonical(address, &tally->arena, &address, NULL) == PH_OK &&
             (ph_recipient_is_missing(accounts, tally->admin->subaddress_separator, address) ||
              has_ended_with_domain(tally, path.list[0], address, queued_us))));
}

/* Quarantined and scheduled mail has its local recipients as they were named. An alias ends with its user. */
static void count_recipients(struct tally *tally, const struct ph_queue_message *message)
{
    for (unsigned i = 0; (message->marks & PH_QUEUE_UNEXPANDED) != 0 && i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        if (recipient->result.state == PH_QUEUE_PENDING &&
            was_removed(tally, recipient, message->queued_us)) {
            count(tally->recipients, recipient->address, ph_bytes_str(recipient->address), message);
        }
    }
}

static int count_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    struct tally *tally = ctx;
    struct ph_accounts *accounts = tally->admin->accounts;
    struct ph_id user;
    (void)owner;
    (void)err;
    ph_arena_reset(&tally->arena);
    count_recipients(tally, message);
    if (ph_queued_user(accounts, message, &user)) {
        return PH_OK;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    const struct ph_uuid account = ph_id_uuid(user);
    ph_uuid_format(&account, id);
    count(tally->users, id, ph_bytes_str(message->user), message);
    return PH_OK;
}

/* Mail that is not on hold leaves the queue without an administrator. A message may have other recipients, so it needs a review. */
static int report_all(struct ph_erasure *erasure, json_t *all, bool are_senders)
{
    for (void *at = json_object_iter(all); at != NULL; at = json_object_iter_next(all, at)) {
        const json_t *user = json_object_iter_value(at);
        const long long messages = json_integer_value(json_object_get(user, "messages"));
        const long long held = json_integer_value(json_object_get(user, "held"));
        PH_TRY(ph_erasure_report(
            erasure, held > 0 ? PH_ERASE_LEFT : PH_ERASE_KEPT,
            "%lld message%s %s %.140s, %lld on hold: %s %.140s`", messages, messages == 1 ? "" : "s",
            are_senders ? "of the removed user" : "for the removed recipient",
            json_string_value(json_object_get(user, "name")), held,
            are_senders ? "remove with `posthouse queue delete --user"
                        : "delete or release what is in `posthouse queue list --recipient",
            json_object_iter_key(at)));
    }
    return PH_OK;
}

int ph_erasure_report_queue(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    if (op->admin->queue == NULL || ph_erasure_is_of_copy(erasure)) {
        return PH_OK;
    }
    struct tally tally = {.admin = op->admin, .users = json_object(), .recipients = json_object()};
    const struct ph_op_queue_filter all = {0};
    struct ph_op_queue_cursor cursor = {0};
    int result = PH_OK;
    ph_arena_init(&tally.arena, 0);
    erasure->place = "queue";
    while (result == PH_OK && !cursor.is_at_end) {
        result = ph_op_queue_next_page(op, &all, &cursor, count_message, &tally);
        result = result == PH_OK ? erasure->pace.worked(erasure->pace.ctx, 0, op->err) : result;
    }
    result = result == PH_OK ? report_all(erasure, tally.users, true) : result;
    result = result == PH_OK ? report_all(erasure, tally.recipients, false) : result;
    json_decref(tally.users);
    json_decref(tally.recipients);
    ph_arena_fini(&tally.arena);
    return result;
}

/* ---- The quarantine of a domain that is being removed ---- */

struct deletion {
    struct tally tally;
    struct ph_bytes domain;
    json_t *requests; /* the arguments of `queue delete` */
};

static int choose_recipients(const struct ph_queue_message *message, const char *owner, void *ctx,
                             struct ph_error *err)
{
    struct deletion *deletion = ctx;
    struct ph_arena *arena = &deletion->tally.arena;
    char id[PH_UUID_TEXT_LEN + 1];
    (void)owner;
    (void)err;
    ph_uuid_format(&message->id, id);
    ph_arena_reset(arena);
    for (unsigned i = 0; i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        struct ph_bytes address = ph_bytes_str(recipient->address);
        if (recipient->result.state == PH_QUEUE_PENDING &&
            ph_address_canonical(address, arena, &address, NULL) == PH_OK &&
            ph_bytes_eq(ph_domain_of(address), deletion->domain) &&
            was_removed(&deletion->tally, recipient, message->queued_us)) {
            json_array_append_new(deletion->requests,
                                  json_pack("{s:[s], s:o}", "id", id, "recipient",
                                            ph_op_string(ph_bytes_str(recipient->address))));
        }
    }
    return PH_OK;
}

int ph_op_queue_delete_quarantined(struct ph_operation *op, struct ph_bytes domain, uint64_t *out_count)
{
    json_auto_t *requests = json_array();
    struct deletion deletion = {{.admin = op->admin}, domain, requests};
    const struct ph_op_queue_filter filter = {.state = PH_BYTES("quarantined")};
    struct ph_op_queue_cursor cursor = {.is_at_end = op->admin->queue == NULL};
    int result = PH_OK;
    ph_arena_init(&deletion.tally.arena, 0);
    while (result == PH_OK && !cursor.is_at_end) {
        result = ph_op_queue_next_page(op, &filter, &cursor, choose_recipients, &deletion);
    }
    ph_arena_fini(&deletion.tally.arena);
    for (size_t i = 0; result == PH_OK && i < json_array_size(requests); i++) {
        json_auto_t *answer = NULL;
        struct ph_admin_request request = *op->request;
        request.operation = "queue delete";
        request.arguments = json_array_get(requests, i);
        result = ph_admin_run(op->admin, &request, op->sink, &answer, op->err);
        *out_count += result == PH_OK ? 1 : 0;
        result = result == PH_ENOTFOUND ? PH_OK : result;
    }
    return result;
}
