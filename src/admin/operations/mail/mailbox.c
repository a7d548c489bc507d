/* SPDX-License-Identifier: Apache-2.0 */
/* Mailboxes and the messages in them. */
#include "admin/operations/functions.h"
#include "admin/operations/mail/search_match.h"
#include "base/local.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/view/view.h"

enum { READ_BYTES = 65536, IDS_MAX = 4096 };

static const struct ph_access administrator = {.is_administrator = true};

/* ---- Names ---- */

int ph_op_mailbox_name(struct ph_operation *op, const char *key, const char *fallback,
                       struct ph_bytes *out_name)
{
    struct ph_bytes shown = {0};
    int result = fallback == NULL ? ph_op_text(op, key, &shown)
                                  : ph_op_text_or(op, key, ph_bytes_str(fallback), &shown);
    *out_name = ph_mailbox_name_stored(shown, ph_mailboxes_separator(op->admin->mailboxes), &op->arena);
    return result;
}

json_t *ph_op_mailbox_string(const struct ph_operation *op, struct ph_bytes name)
{
    struct ph_buf shown = PH_BUF(SIZE_MAX);
    ph_mailbox_name_format(name, ph_mailboxes_separator(op->admin->mailboxes), &shown);
    json_t *value = ph_op_string(ph_buf_view(&shown));
    ph_buf_fini(&shown);
    return value;
}

/* ---- Mailboxes ---- */

struct counts {
    uint64_t messages;
    uint64_t octets;
};

static int count_message(const struct ph_message *message, void *ctx)
{
    struct counts *counts = ctx;
    counts->messages++;
    counts->octets += message->size;
    return 0;
}

static int each_name(const struct ph_mailbox *mailbox, void *ctx)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, id);
    return ph_op_item(ctx,
                      json_pack("{s:o, s:s}", "name", ph_op_mailbox_string(ctx, mailbox->name), "id", id));
}

static int each_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct ph_operation *op = ctx;
    struct counts counts = {0};
    int result =
        ph_message_list(op->admin->mailboxes, &administrator, mailbox, count_message, &counts, op->err);
    if (result != PH_OK) {
        return result;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, id);
    return ph_op_item(op, json_pack("{s:o, s:I, s:I, s:s}", "name", ph_op_mailbox_string(op, mailbox->name),
                                    "messages", (json_int_t)counts.messages, "bytes",
                                    (json_int_t)counts.octets, "id", id));
}

int ph_op_mailbox_list(struct ph_operation *op)
{
    struct ph_id user;
    int result = ph_op_user(op, &user);
    bool has_counts = !json_is_true(json_object_get(op->request->arguments, "names"));
    return result == PH_OK ? ph_mailbox_list(op->admin->mailboxes, &administrator, user,
                                             has_counts ? each_mailbox : each_name, op, op->err)
                           : result;
}

int ph_op_mailbox_create(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_bytes name;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_mailbox_name(op, "name", NULL, &name);
    }
    PH_TRY(result);
    PH_TRY(ph_mailbox_create(op->admin->mailboxes, &administrator, user, name, op->err));
    return ph_subscription_grant(op->admin->mailboxes, &administrator,
                                 &(struct ph_mailbox){.user = user, .name = name}, false, op->err);
}

int ph_op_mailbox_delete(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_id user;
    struct ph_bytes name;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_mailbox_name(op, "name", NULL, &name);
    }
    return result == PH_OK ? ph_mailbox_delete(op->admin->mailboxes, &access, user, name, op->err) : result;
}

/* ---- Messages ---- */

static int open_mailbox(struct ph_operation *op, struct ph_mailbox *out_mailbox)
{
    struct ph_id user;
    struct ph_bytes name = {0};
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_mailbox_name(op, "mailbox", "INBOX", &name);
    }
    if (result == PH_OK) {
        result = ph_mailbox_open(op->admin->mailboxes, &administrator, user, name, &op->arena, out_mailbox,
                                 op->err);
    }
    return result;
}

/* Where IMAP is not possible, nobody keeps what has been read: unseen is null then. */
int ph_op_mailbox_status(struct ph_operation *op)
{
    struct ph_mailbox mailbox;
    struct ph_view_status status = {0};
    struct counts counts = {0};
    int result = open_mailbox(op, &mailbox);
    bool has_view = ph_view_check_store(op->admin->mailboxes, NULL) == PH_OK;
    if (result == PH_OK && has_view) {
        result = ph_mailbox_status(op->admin->mailboxes, &administrator, &mailbox, true, &status, op->err);
        counts = (struct counts){status.messages, status.size};
    } else if (result == PH_OK) {
        result =
            ph_message_list(op->admin->mailboxes, &administrator, &mailbox, count_message, &counts, op->err);
    }
    json_object_update_new(op->result, json_pack("{s:I, s:I, s:o}", "messages", (json_int_t)counts.messages,
                                                 "bytes", (json_int_t)counts.octets, "unseen",
                                                 has_view ? json_integer(status.unseen) : json_null()));
    return result;
}

static json_t *item_of(const struct ph_message *message)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&message->id, id);
    return json_pack("{s:s, s:I, s:o}", "id", id, "bytes", (json_int_t)message->size, "date",
                     ph_op_date(message->internal_date_ms));
}

static int each_message(const struct ph_message *message, void *ctx)
{
    return ph_op_item(ctx, item_of(message));
}

/* Listed messages that wait for their sender and subject. */
struct page {
    struct ph_operation *op;
    struct ph_search_place place;
    struct ph_mail_scan *scan;
    json_t *items;
    struct ph_uuid ids[PH_MAIL_SCAN_PAGE];
};

/* A message whose header cannot be read is listed with "error". */
static int put_page(struct page *page)
{
    static const struct ph_search_criteria any = {.range.until_us = UINT64_MAX};
    static const char *const keys[] = {"from", "subject", "error"};
    const size_t count = json_array_size(page->items);
    int result = count == 0 ? PH_OK
                            : ph_mail_scan_load_ids(page->scan, &page->place.mailbox.id, page->ids, count,
                                                    page->op->err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        json_t *item = json_array_get(page->items, i);
        json_t *found = ph_search_evaluate(page->op, &any, &page->place, page->scan, i, &page->ids[i]);
        for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
            json_object_set(item, keys[k], json_object_get(found, keys[k]));
        }
        json_decref(found);
        result = ph_op_item(page->op, json_incref(item));
    }
    json_array_clear(page->items);
    return result;
}

static int add_to_page(const struct ph_message *message, void *ctx)
{
    struct page *page = ctx;
    page->ids[json_array_size(page->items)] = message->id;
    json_array_append_new(page->items, item_of(message));
    return json_array_size(page->items) == PH_MAIL_SCAN_PAGE ? put_page(page) : PH_OK;
}

static int list_with_headers(struct ph_operation *op, const struct ph_mailbox *mailbox)
{
    struct page page = {.op = op,
                        .place = {mailbox->user, *mailbox, false},
                        .scan = ph_mail_scan_new(op->admin->mailboxes, PH_MAIL_SCAN_FIELDS),
                        .items = json_array()};
    int result = ph_message_list(op->admin->mailboxes, &administrator, mailbox, add_to_page, &page, op->err);
    result = result == PH_OK ? put_page(&page) : result;
    json_decref(page.items);
    ph_mail_scan_free(&page.scan);
    return result;
}

int ph_op_message_list(struct ph_operation *op)
{
    struct ph_mailbox mailbox;
    const int result = open_mailbox(op, &mailbox);
    if (result != PH_OK) {
        return result;
    }
    return ph_op_flag(op, "long")
               ? list_with_headers(op, &mailbox)
               : ph_message_list(op->admin->mailboxes, &administrator, &mailbox, each_message, op, op->err);
}

int ph_op_message_show(struct ph_operation *op)
{
    struct ph_mailbox mailbox;
    struct ph_uuid id;
    struct ph_message_reader reader;
    int result = open_mailbox(op, &mailbox);
    if (result == PH_OK) {
        result = ph_op_id(op, json_object_get(op->request->arguments, "id"), &id);
    }
    if (result == PH_OK) {
        result = ph_message_open(op->admin->mailboxes, &administrator, &mailbox, &id, &reader, op->err);
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_buf piece = PH_BUF((size_t)4 * READ_BYTES);
    do {
        ph_buf_clear(&piece);
        result = ph_message_read(op->admin->mailboxes, &reader, READ_BYTES, &piece, op->err);
        if (result == PH_OK && piece.len > 0) {
            result = op->sink->octets(op->sink->ctx, ph_buf_view(&piece), op->err);
        }
    } while (result == PH_OK && piece.len > 0);
    ph_buf_fini(&piece);
    ph_message_close(&reader);
    return result;
}

int ph_op_message_delete(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_mailbox mailbox;
    int result = open_mailbox(op, &mailbox);
    if (result != PH_OK) {
        return result;
    }
    struct ph_uuid *ids;
    size_t count;
    result = ph_op_ids(op, "id", IDS_MAX, &ids, &count);
    if (result != PH_OK) {
        return result;
    }
    struct ph_plan plan;
    size_t found = 0;
    ph_plan_init(&plan, &op->arena);
    result = ph_message_expunge(op->admin->mailboxes, &access, &mailbox, ids, count, &plan, &found, op->err);
    if (result == PH_OK) {
        result = ph_db_apply(op->admin->db, &plan, op->err);
    }
    if (result == PH_OK && found < count) {
        result = ph_fail(op->err, PH_ENOTFOUND, "%zu of %zu messages were not found", count - found, count);
    }
    json_object_set_new(op->result, "deleted", json_integer((json_int_t)found));
    return result;
}
