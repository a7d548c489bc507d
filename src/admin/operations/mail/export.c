/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's side of `posthouse export`, which is a loop of these two; no commands of their own.
 *
 *     export mailboxes {user} -> an item for each: {name, uid_validity, uid_next, messages, subscribed, has_uids}. Without those
 *         a message's uid is a number that no client was told
 *         with {settings} each item also has {uses}, and the result has {subscriptions}, an object with the names as keys
 *     export messages {user, mailbox, after} -> messages by UID, from the one behind AFTER: an item
 *         {uid, id, octets, flags, keywords, uidl, date, saved}, then the octets. An item {is_taken_back} says that what came
 *         since the last was not all of it; an item {uid, error} is of a message that cannot be read. The result says {more}: there are more behind the last.
 *     export messages {user, mailbox, after, heads} -> the same without octets, and with message_id, as its field has it
 *     export messages {user, mailbox, after, only: [uid]} -> of these alone, which ascend and are behind AFTER
 *
 * With {salvage}, both return what a damaged database still has, and the result says {damage}: what could not be read.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "admin/account/salvage.h"
#include "admin/operations/functions.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"
#include "mailbox/view/view.h"
#include "mime/header.h"
#include "store/mailbox/counter.h"
#include "store/message/id.h"
#include "store/message/imap_uid.h"
#include "store/message/pop3_metadata.h"

enum { READ_BYTES = 65536, ANSWER_BYTES = 4 << 20, HEADER_BYTES_MAX = 1 << 20 };

static const struct ph_access administrator = {.is_administrator = true};

struct listing {
    struct ph_operation *op;
    json_t *subscribed; /* names, as keys */
    struct ph_uses uses;
};

/* Returns RESULT, unless it is damage that the caller wants to skip. LOST says what is missing then. */
static int skip_damage(struct ph_operation *op, int result, const char *lost)
{
    if (result != PH_ECORRUPT || !ph_op_flag(op, "salvage") || !ph_db_traits(op->admin->db)->is_local) {
        return result;
    }
    const char *earlier = json_string_value(json_object_get(op->result, "damage"));
    if (earlier == NULL || strstr(earlier, lost) == NULL) {
        const char *text = ph_arena_printf(&op->arena, "%s%s%s (%s)", earlier == NULL ? "" : earlier,
                                           earlier == NULL ? "" : "; ", lost, op->err->text);
        json_object_set_new(op->result, "damage", ph_op_string(ph_bytes_str(text)));
    }
    *op->err = (struct ph_error){0};
    return PH_OK;
}

static int note_subscription(struct ph_bytes name, void *ctx)
{
    const struct listing *listing = ctx;
    char *text = ph_bytes_dup(name);
    json_object_set_new(listing->subscribed, text, json_true());
    free(text);
    return 0;
}

/* A look gives UIDs to what has none yet, in profile deferred and behind a change of profile. */
static int find_uid_next(struct ph_operation *op, const struct ph_mailbox *mailbox, uint64_t *out_next)
{
    const struct ph_db_traits *traits = ph_db_traits(op->admin->db);
    struct ph_view_status status = {.uid_next = 0};
    uint64_t uid = 0;
    uint64_t modseq;
    int result = ph_store_counters_get(op->admin->db, &mailbox->id, &uid, &modseq, op->err);
    if (result == PH_OK && (traits->is_deferred || traits->has_old_keys)) {
        result = ph_mailbox_status(op->admin->mailboxes, &administrator, mailbox, false, &status, op->err);
    }
    *out_next = status.uid_next > uid ? status.uid_next : uid + 1;
    return result;
}

static int each_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_operation *op = listing->op;
    uint64_t uid_next;
    struct ph_pop3_entry *entries = NULL;
    size_t count = 0;
    int result = skip_damage(op, find_uid_next(op, mailbox, &uid_next), "the next UID is unknown");
    if (result == PH_OK) {
        result = ph_listing_read(op->admin->mailboxes, &mailbox->id, SIZE_MAX, &entries, &count, NULL, NULL,
                                 op->err);
    }
    free(entries);
    result = skip_damage(op, result, "the number of messages is unknown");
    if (result != PH_OK) {
        return result;
    }
    char *name = ph_bytes_dup(mailbox->name);
    bool is_subscribed = json_object_get(listing->subscribed, name) != NULL;
    free(name);
    bool has_uids = ph_view_check_store(op->admin->mailboxes, NULL) == PH_OK;
    json_t *item = json_pack("{s:o, s:o, s:I, s:I, s:I, s:b, s:b}", "name", ph_op_string(mailbox->name),
                             "shown", ph_op_mailbox_string(op, mailbox->name), "uid_validity",
                             (json_int_t)mailbox->uid_validity, "uid_next", (json_int_t)uid_next, "messages",
                             (json_int_t)count, "subscribed", is_subscribed, "has_uids", has_uids);
    if (ph_op_flag(op, "settings")) {
        json_object_set_new(item, "uses", json_integer(ph_uses_of(&listing->uses, &mailbox->id)));
    }
    return ph_op_item(op, item);
}

static int see_uses(const struct ph_mailbox *mailbox, void *ctx)
{
    ph_uses_see(ctx, mailbox);
    return PH_OK;
}

int ph_op_export_mailboxes(struct ph_operation *op)
{
    struct ph_id user;
    struct listing listing = {.op = op, .subscribed = json_object()};
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_subscription_list(op->admin->mailboxes, &administrator, user, note_subscription, &listing,
                                      op->err);
        result = skip_damage(op, result, "subscriptions are missing");
    }
    if (result == PH_OK && ph_op_flag(op, "settings")) {
        const struct ph_access owner = {.is_administrator = true, .user = user};
        json_object_set(op->result, "subscriptions", listing.subscribed);
        result = ph_uses_read(op->admin->mailboxes, &owner, &listing.uses, op->err);
        result = result == PH_OK
                     ? ph_mailbox_list(op->admin->mailboxes, &owner, user, see_uses, &listing.uses, op->err)
                     : result;
    }
    if (result == PH_OK) {
        result = ph_mailbox_list(op->admin->mailboxes, &administrator, user, each_mailbox, &listing, op->err);
        result = skip_damage(op, result, "mailboxes are missing");
    }
    json_decref(listing.subscribed);
    return result;
}

/* The value of the Message-ID field; empty: there is none. */
static int find_message_id(struct ph_operation *op, struct ph_message_reader *reader, struct ph_buf *out,
                           struct ph_error *err)
{
    struct ph_buf header = PH_BUF(HEADER_BYTES_MAX + 4 * READ_BYTES);
    struct ph_header_end end = {0};
    int result = PH_OK;
    size_t before = 0;
    do {
        before = header.len;
        result = ph_message_read(op->admin->mailboxes, reader, READ_BYTES, &header, err);
        ph_header_end_feed(&end, ph_bytes_from(ph_buf_view(&header), before));
    } while (result == PH_OK && header.len > before && !end.is_found && header.len < HEADER_BYTES_MAX);
    struct ph_bytes rest = ph_bytes_first(ph_buf_view(&header), (size_t)end.offset);
    struct ph_header_field field;
    while (result == PH_OK && out->len == 0 && ph_header_next(&rest, &field)) {
        if (ph_header_is(&field, PH_BYTES("Message-ID"))) {
            ph_buf_bytes(out, field.value);
        }
    }
    ph_buf_fini(&header);
    return result;
}

static int send_content(struct ph_operation *op, const struct ph_mailbox *mailbox,
                        const struct ph_message_listed *message, uint64_t *out_sent, struct ph_error *err)
{
    bool is_head = json_is_true(json_object_get(op->request->arguments, "heads"));
    struct ph_message_reader reader;
    int result =
        ph_message_open(op->admin->mailboxes, &administrator, mailbox, &message->message_id, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&message->message_id, id);
    struct ph_bytes uidl =
        message->kept.uidl.len > 0 ? message->kept.uidl : ph_bytes_of(id, PH_UUID_TEXT_LEN);
    if (ph_mailboxes_caps(op->admin->mailboxes)->lists_by_uid) {
        uidl = ph_bytes_str(ph_arena_printf(&op->arena, "%" PRIu64, message->uid));
    }
    struct ph_buf message_id = PH_BUF(HEADER_BYTES_MAX);
    if (is_head) {
        result = find_message_id(op, &reader, &message_id, err);
    }
    if (result != PH_OK) {
        ph_buf_fini(&message_id);
        ph_message_close(&reader);
        return result;
    }
    json_t *item =
        json_pack("{s:I, s:s, s:I, s:I, s:o, s:o, s:I, s:I}", "uid", (json_int_t)message->uid, "id", id,
                  "bytes", (json_int_t)reader.size, "flags", (json_int_t)message->kept.flags, "keywords",
                  ph_op_string(message->kept.keywords), "uidl", ph_op_string(uidl), "date",
                  (json_int_t)message->internal_date_ms, "saved", (json_int_t)message->save_date_ms);
    if (is_head) {
        json_object_set_new(item, "message_id", ph_op_string(ph_buf_view(&message_id)));
    }
    ph_buf_fini(&message_id);
    result = ph_op_item(op, item);
    struct ph_buf piece = PH_BUF((size_t)4 * READ_BYTES);
    bool has_more = !is_head;
    while (result == PH_OK && has_more) {
        ph_buf_clear(&piece);
        result = ph_message_read(op->admin->mailboxes, &reader, READ_BYTES, &piece, err);
        if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
            int told = ph_op_item(op, json_pack("{s:b}", "is_taken_back", true));
            result = told != PH_OK ? told : result;
        }
        has_more = piece.len > 0;
        if (result == PH_OK && has_more) {
            result = op->sink->octets(op->sink->ctx, ph_buf_view(&piece), err);
            *out_sent += piece.len;
        }
    }
    ph_buf_fini(&piece);
    ph_message_close(&reader);
    return result;
}

static int send_message(struct ph_operation *op, const struct ph_mailbox *mailbox,
                        const struct ph_message_listed *message, uint64_t *out_sent)
{
    struct ph_error err = {0};
    int result = send_content(op, mailbox, message, out_sent, &err);
    if (result == PH_ENOTFOUND) {
        return PH_OK; /* deleted since the listing */
    }
    if (result == PH_ECORRUPT) {
        return ph_op_item(op, json_pack("{s:I, s:o}", "uid", (json_int_t)message->uid, "error",
                                        ph_op_string(ph_bytes_str(err.text))));
    }
    if (err.code != PH_OK) {
        *op->err = err;
    }
    return result;
}

/* ---- A page of a store that is deferred: its rows lie by other keys than UIDs ---- */

static int fill_page(struct ph_operation *op, struct ph_view_session *view, uint64_t after,
                     struct ph_message_page *page)
{
    const struct ph_uid_range behind = {(uint32_t)after + 1, UINT32_MAX};
    struct ph_view_rows *rows = NULL;
    struct ph_view_row row;
    int result = after < UINT32_MAX
                     ? ph_view_rows_begin(view, &behind, 1, PH_VIEW_WANT_PLACES, &rows, op->err)
                     : PH_OK;
    page->count = 0;
    while (rows != NULL && page->count < PH_MESSAGE_PAGE_ROWS &&
           (result = ph_view_rows_next(rows, &row, op->err)) == 1) {
        const struct ph_view_message *message = ph_view_at(view, row.number);
        page->list[page->count++] = (struct ph_message_listed){
            .uid = message->uid,
            .message_id = message->id,
            .kept = {.flags = message->flags,
                     .keywords = ph_arena_bytes(&op->arena, ph_view_keywords(view, message))},
            .internal_date_ms = row.message.internal_date_ms,
            .save_date_ms = row.has_save_date ? row.save_date_ms : 0,
        };
    }
    ph_view_rows_end(&rows);
    return result < 0 ? result
                      : ph_store_message_id_uidls(op->admin->db, &ph_view_mailbox(view)->id, &op->arena, page,
                                                  op->err);
}

static int compare_ids(const void *a, const void *b)
{
    return ph_uuid_compare(a, b);
}

static int refuse_message(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                          struct ph_error *err)
{
    (void)id;
    (void)ctx;
    return row == NULL
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE,
                         "some messages have no UID yet, and UIDs cannot be assigned while a datacenter is "
                         "unreachable");
}

/* An export is not to end as if it were whole where the mailbox has more than a look shows. */
static int check_all_shown(struct ph_operation *op, const struct ph_mailbox *mailbox,
                           struct ph_view_session *view)
{
    struct ph_pop3_entry *entries = NULL;
    size_t count = 0;
    struct ph_view_changes changes;
    int result =
        ph_listing_read(op->admin->mailboxes, &mailbox->id, SIZE_MAX, &entries, &count, NULL, NULL, op->err);
    result =
        result == PH_OK ? ph_view_sync(view, PH_VIEW_NEWS_NOW, true, &op->arena, &changes, op->err) : result;
    const uint32_t shown_count = ph_view_count(view);
    struct ph_uuid *shown = ph_arena_alloc(&op->arena, (shown_count + (size_t)1) * sizeof *shown);
    struct ph_uuid *others = ph_arena_alloc(&op->arena, (count + 1) * sizeof *others);
    size_t other_count = 0;
    for (uint32_t i = 0; i < shown_count; i++) {
        shown[i] = ph_view_at(view, i + 1)->id;
    }
    qsort(shown, shown_count, sizeof *shown, compare_ids);
    for (size_t i = 0; i < count; i++) {
        others[other_count] = entries[i].message_id;
        other_count +=
            bsearch(&entries[i].message_id, shown, shown_count, sizeof *shown, compare_ids) == NULL ? 1 : 0;
    }
    free(entries);
    return result != PH_OK || other_count == 0
               ? result
               : ph_store_imap_uid_get_each(op->admin->db, &mailbox->id, others, other_count, refuse_message,
                                            NULL, op->err);
}

static int read_page(struct ph_operation *op, const struct ph_mailbox *mailbox, uint64_t after,
                     struct ph_message_page *page)
{
    if (!ph_db_traits(op->admin->db)->is_deferred) {
        return ph_store_message_id_page(op->admin->db, &mailbox->id, after, &op->arena, page, op->err);
    }
    struct ph_view_session *view = NULL;
    int result = ph_view_open(op->admin->mailboxes, &administrator, mailbox, true, &view, op->err);
    if (result == PH_OK && after == 0) {
        result = check_all_shown(op, mailbox, view);
    }
    result = result == PH_OK ? fill_page(op, view, after, page) : result;
    ph_view_close(&view);
    return result;
}

/* ---- The messages ---- */

/* Whether UID is among those that are asked for; all are, where none is named. *AT goes along the list. */
static bool is_wanted(const json_t *only, uint64_t uid, size_t *at)
{
    while (*at < json_array_size(only) && (uint64_t)json_integer_value(json_array_get(only, *at)) < uid) {
        (*at)++;
    }
    return only == NULL || (uint64_t)json_integer_value(json_array_get(only, *at)) == uid;
}

int ph_op_export_messages(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_bytes name = {0};
    struct ph_mailbox mailbox;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_text(op, "mailbox", &name);
    }
    if (result == PH_OK) {
        result =
            ph_mailbox_open(op->admin->mailboxes, &administrator, user, name, &op->arena, &mailbox, op->err);
    }
    if (result != PH_OK) {
        return result;
    }
    uint64_t after = (uint64_t)json_integer_value(json_object_get(op->request->arguments, "after"));
    struct ph_message_page *page = ph_arena_alloc(&op->arena, sizeof *page);
    page->count = 0;
    result = read_page(op, &mailbox, after, page);
    const bool is_damaged = result == PH_ECORRUPT;
    result = skip_damage(op, result, "some messages lack their flags, or are missing");
    if (is_damaged && result == PH_OK && page->count == 0) {
        result = ph_salvage_page(op->admin, &mailbox, after, &op->arena, page, op->err);
        result = skip_damage(op, result, "the remaining messages are missing");
    }
    const json_t *only = json_object_get(op->request->arguments, "only");
    uint64_t sent = 0;
    size_t at = 0;
    size_t i = 0;
    for (; result == PH_OK && i < page->count && sent < ANSWER_BYTES; i++) {
        if (is_wanted(only, page->list[i].uid, &at)) {
            result = send_message(op, &mailbox, &page->list[i], &sent);
        }
    }
    bool has_more = i < page->count || page->count == PH_MESSAGE_PAGE_ROWS || (is_damaged && i > 0);
    json_object_set_new(op->result, "more", json_boolean(has_more));
    json_object_set_new(op->result, "last", json_integer(i == 0 ? 0 : (json_int_t)page->list[i - 1].uid));
    return result;
}
