/* SPDX-License-Identifier: Apache-2.0 */
/* `queue list` and `queue show`. A page is collected before it is written, so a slow reader does not hold up the queue. */
#include <limits.h>

#include "account/domain_settings.h"
#include "admin/core/queue_rights.h"
#include "admin/operations/permission.h"
#include "admin/operations/queue/queue-private.h"
#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "mime/header.h"

enum { HEADER_BYTES_MAX = 64 * 1024 };

static json_t *text_of(const char *text)
{
    return ph_op_string(ph_bytes_str(text));
}

static json_t *date_or_null(uint64_t unix_us)
{
    return unix_us == 0 ? json_null() : ph_op_date((int64_t)(unix_us / 1000));
}

static json_t *recipient_item(const struct ph_queue_recipient *recipient)
{
    static const char *const states[] = {[PH_QUEUE_PENDING] = "pending",
                                         [PH_QUEUE_SENT] = "sent",
                                         [PH_QUEUE_FAILED] = "failed",
                                         [PH_QUEUE_CANCELED] = "canceled"};
    const struct ph_queue_result *result = &recipient->result;
    return json_pack("{s:o, s:s, s:o, s:o, s:o, s:b}", "address", text_of(recipient->address), "state",
                     states[result->state], "status", text_of(result->status), "remote_host",
                     text_of(result->remote_host), "reply", text_of(result->reply), "is_remote_reply",
                     (int)result->is_remote_reply);
}

/* Adds "hold", a word for programs, and "hold_reason". */
static void describe_hold(struct ph_accounts *accounts, const struct ph_queue_message *message, json_t *item,
                          struct ph_arena *arena)
{
    static const char *const holds[][2] = {
        [PH_HOLD_NONE] = {"administrator", "held by an administrator"},
        [PH_HOLD_LIMIT] = {"limit", "a sending limit was reached"},
        [PH_HOLD_QUARANTINE] = {"quarantine", "quarantined"},
        [PH_HOLD_JOURNAL] = {"journal", "the journal copy cannot be delivered"},
        [PH_HOLD_ACCOUNT] = {"account", "the user was suspended or removed earlier"},
        [PH_HOLD_UNDELIVERABLE] = {"undeliverable",
                                   "delivery has failed, and the sender has not got a bounce"},
        [PH_HOLD_RECOVERY] = {"recovery", "held by a promotion or restore: it may have been sent already"},
    };
    const char *hold = holds[message->hold][0];
    const char *reason = holds[message->hold][1];
    struct ph_id user;
    const bool exists = ph_queued_owner(accounts, message, &user);
    const bool has_text = message->hold != PH_HOLD_NONE && message->hold != PH_HOLD_ACCOUNT &&
                          message->hold != PH_HOLD_RECOVERY;
    if (!has_text && (!exists || ph_user_is_blocked(accounts, user))) {
        hold = "account";
        reason = exists ? "the user is suspended" : "the user was removed";
    } else if (!has_text && ph_queued_missed_epoch(accounts, message) != 0) {
        hold = "account";
        reason = "the user was locked down after it was queued";
    } else if (message->hold == PH_HOLD_ACCOUNT && ph_queue_owner(message)[0] == '@' &&
               message->origin.hold_text != NULL) {
        reason = message->origin.hold_text;
    } else if (message->hold == PH_HOLD_ACCOUNT && message->not_before_us != 0) {
        reason = exists
                     ? "the user was suspended earlier, or may no longer send as the address of the message"
                     : reason;
    } else if (has_text && message->origin.hold_text != NULL) {
        reason = ph_arena_printf(arena, "%s: %s", reason, message->origin.hold_text);
    }
    json_object_set_new(item, "hold", json_string(hold));
    json_object_set_new(item, "hold_reason", text_of(reason));
}

static json_t *message_item(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message,
                            const char *owner)
{
    struct ph_accounts *accounts = filter->accounts;
    const uint64_t now_us = filter->now_us;
    PH_LOCAL_ARENA(arena);
    struct ph_id user;
    const bool exists = ph_queued_user(accounts, message, &user);
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&message->id, id);
    json_t *recipients = json_array();
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (ph_op_queue_shows_recipient(filter->grant, filter->accounts, message, i)) {
            json_array_append_new(recipients, recipient_item(&message->recipients[i]));
        }
    }
    uint64_t next_us =
        message->next_attempt_us > message->not_before_us ? message->next_attempt_us : message->not_before_us;
    json_t *item = json_pack("{s:s, s:s, s:I, s:o, s:o, s:I, s:o, s:o, s:o, s:o}", "id", id, "state",
                             ph_op_queue_state(message, now_us), "size", (json_int_t)message->size, "queued",
                             date_or_null(message->queued_us), "next_attempt",
                             date_or_null(message->is_held ? 0 : next_us), "attempts",
                             (json_int_t)message->attempts, "sender", text_of(message->sender), "user",
                             exists ? ph_op_string(ph_user_name(accounts, user)) : text_of(message->user),
                             "server", text_of(owner), "recipients", recipients);
    if (!exists) {
        json_object_set_new(item, "user_removed", json_true());
    }
    const bool has_owner = ph_queued_owner(accounts, message, &user) && ph_id_is_set(user);
    json_object_set_new(item, "owner",
                        has_owner ? ph_op_string(ph_user_name(accounts, user))
                                  : text_of(ph_queue_owner(message)));
    if (message->is_held) {
        describe_hold(accounts, message, item, &arena);
    }
    if (message->origin.entry != PH_ENTRY_UNKNOWN) {
        json_object_set_new(item, "origin", json_string(ph_entry_info(message->origin.entry)->name));
        json_object_set_new(item, "trace", text_of(message->origin.trace));
    }
    return item;
}

/* ---- queue list ---- */

struct listing {
    const struct ph_op_queue_filter *filter;
    json_t *page; /* NULL: only count */
    uint64_t limit;
    uint64_t messages;
    uint64_t bytes;
};

static int collect(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    struct listing *listing = ctx;
    (void)err;
    if (listing->messages < listing->limit) {
        listing->messages++;
        listing->bytes += message->size;
        if (listing->page != NULL) {
            json_array_append_new(listing->page, message_item(listing->filter, message, owner));
        }
    }
    return PH_OK;
}

static int write_page(struct ph_operation *op, json_t *page)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(page); i++) {
        result = ph_op_item(op, json_incref(json_array_get(page, i)));
    }
    json_array_clear(page);
    return result;
}

int ph_op_queue_list(struct ph_operation *op)
{
    const json_t *after = json_object_get(op->request->arguments, "after");
    struct ph_op_queue_filter filter = {0};
    struct ph_op_queue_cursor cursor = {.has_after = after != NULL};
    unsigned limit = 0;
    int result = ph_op_queue_check(op);
    result = result == PH_OK ? ph_op_queue_filter(op, &filter) : result;
    result = result == PH_OK ? ph_op_number_or(op, "limit", UINT_MAX, UINT_MAX, &limit) : result;
    if (result == PH_OK && after != NULL) {
        result = ph_op_id(op, after, &cursor.after);
    }
    bool only_counts = json_is_true(json_object_get(op->request->arguments, "count"));
    struct listing listing = {.filter = &filter, .page = only_counts ? NULL : json_array(), .limit = limit};
    while (result == PH_OK && !cursor.is_at_end && listing.messages < listing.limit) {
        result = ph_op_queue_next_page(op, &filter, &cursor, collect, &listing);
        result = result == PH_OK ? write_page(op, listing.page) : result;
    }
    json_decref(listing.page);
    json_object_set_new(op->result, "messages", json_integer((json_int_t)listing.messages));
    json_object_set_new(op->result, "bytes", json_integer((json_int_t)listing.bytes));
    return result;
}

/* ---- queue show ---- */

static int describe(const struct ph_queue_message *message, const char *owner, void *ctx,
                    struct ph_error *err)
{
    struct ph_operation *op = ctx;
    const struct ph_op_queue_filter filter = {
        .now_us = ph_real_us(op->admin->clock), .grant = op->request->grant, .accounts = op->admin->accounts};
    if (!ph_op_queue_is_visible(filter.grant, filter.accounts, message)) {
        return PH_ENOTFOUND;
    }
    const char *refusal = ph_op_queue_closure(op, message);
    if (refusal != NULL) {
        return ph_fail(err, PH_EDENIED, "queue show: %s", refusal);
    }
    json_object_update_new(op->result, message_item(&filter, message, owner));
    return PH_OK;
}

static int add_header(struct ph_operation *op, const struct ph_uuid *id)
{
    PH_LOCAL_BUF(content, HEADER_BYTES_MAX);
    const int result = ph_queue_get_content(op->admin->queue, id, HEADER_BYTES_MAX, &content, op->err);
    if (result == PH_OK) {
        struct ph_header_end end = {0};
        ph_header_end_feed(&end, ph_buf_view(&content));
        size_t len = end.is_found ? (size_t)end.offset - 2 : content.len;
        json_object_set_new(op->result, "header", ph_op_string(ph_bytes_first(ph_buf_view(&content), len)));
    }
    return result == PH_ECORRUPT ? PH_OK : result; /* the envelope of a damaged message is still shown */
}

int ph_op_queue_show(struct ph_operation *op)
{
    const json_t *given = json_object_get(op->request->arguments, "id");
    struct ph_uuid id;
    int result = ph_op_queue_check(op);
    result = result == PH_OK ? ph_op_id(op, given, &id) : result;
    result = result == PH_OK ? ph_queue_get(op->admin->queue, &id, describe, op, op->err) : result;
    result = result == PH_OK ? add_header(op, &id) : result;
    if (result == PH_ENOTFOUND) {
        return ph_fail(op->err, result, "%s: no such message in the queue", json_string_value(given));
    }
    return result;
}
