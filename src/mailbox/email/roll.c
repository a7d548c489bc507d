/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/roll.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/email/roll-private.h"
#include "mailbox/view/views.h"
#include "mime/summary.h"
#include "store/message/listing.h"
#include "store/message/view.h"

static void add(struct ph_roll_reading *reading, const struct ph_roll_message *message)
{
    if (reading->count == reading->room) {
        reading->room = reading->room == 0 ? 64 : reading->room * 2;
        reading->list = ph_realloc(reading->list, reading->room * sizeof *reading->list);
    }
    struct ph_roll_message *added = &reading->list[reading->count++];
    *added = *message;
    if (message->keywords.len > 0) {
        added->keywords = ph_arena_bytes(reading->arena, message->keywords);
    }
}

int ph_roll_add_row(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)err;
    add(ctx, &(struct ph_roll_message){.id = message->message_id,
                                       .uid = message->uid,
                                       .modseq = message->modseq,
                                       .size = ph_view_size(message->size),
                                       .internal_date_ms = message->internal_date_ms,
                                       .flags = message->flags,
                                       .keywords = message->keywords});
    return PH_OK;
}

static void add_viewed(struct ph_view *view, struct ph_roll_reading *reading)
{
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *list = ph_view_list_ref(view->list);
    reading->mark = (struct ph_roll_mark){true, view->uid_next, view->highest_modseq};
    reading->may_lack_newest = view->is_doubtful;
    pthread_mutex_unlock(&view->lock);
    struct ph_view_cursor at = ph_view_list_first(list);
    for (const struct ph_view_message *message; (message = ph_view_cursor_get(&at)) != NULL;
         ph_view_cursor_next(&at)) {
        struct ph_bytes keywords = {NULL, 0};
        if (message->keywords != 0) {
            pthread_mutex_lock(&view->lock);
            keywords = ph_keywords_get(&view->keywords, message->keywords);
            pthread_mutex_unlock(&view->lock);
        }
        add(reading, &(struct ph_roll_message){.id = message->id,
                                               .uid = message->uid,
                                               .modseq = message->modseq,
                                               .size = message->size,
                                               .internal_date_ms = message->internal_date_ms,
                                               .flags = message->flags,
                                               .keywords = keywords});
    }
    ph_view_list_unref(&list);
}

/* What messages there are, and with which flags. */
uint64_t ph_roll_hash(const struct ph_roll_reading *reading)
{
    uint64_t value = reading->count;
    for (size_t i = 0; i < reading->count; i++) {
        const struct ph_roll_message *message = &reading->list[i];
        value = (value ^ XXH3_64bits(&message->id, sizeof message->id)) * UINT64_C(0x9E3779B97F4A7C15);
        value = (value ^ message->flags ^ XXH3_64bits(message->keywords.ptr, message->keywords.len)) *
                UINT64_C(0x9E3779B97F4A7C15);
    }
    return value >> 1; /* where a MODSEQ fits this does */
}

/* Rows of old versions, or of James, may not say how large a message is, or when it came. */
static void complete(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     struct ph_roll_message *message)
{
    struct ph_message_row row;
    struct ph_error ignored = {0};
    if ((message->size == PH_VIEW_UNKNOWN || message->internal_date_ms == PH_VIEW_NO_DATE) &&
        ph_message_row_get(mailboxes, mailbox, &message->id, &row, &ignored) == PH_OK) {
        message->size = row.full_content_octets;
        message->internal_date_ms = row.internal_date_ms;
    }
}

static int check_rights(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_mailbox *list, size_t count, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = ph_rights_check(mailboxes, access, &list[i], PH_RIGHT_READ, err);
    }
    return result;
}

/* Calls USE with the view of each. */
static int look_at_views(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                         void (*use)(struct ph_view *view, void *ctx, size_t index), void *ctx,
                         struct ph_error *err)
{
    struct ph_view **views = ph_zalloc((count + 1) * sizeof *views);
    const struct ph_uuid **ids = ph_alloc((count + 1) * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = &list[i].id;
    }
    int result = ph_views_get_each(mailboxes, ids, count, views, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        use(views[i], ctx, i);
        ph_views_release(mailboxes->views, views[i]);
    }
    free(ids);
    free(views);
    return result;
}

static void read_view(struct ph_view *view, void *ctx, size_t index)
{
    add_viewed(view, (struct ph_roll_reading *)ctx + index);
}

int ph_rolls_read_views(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                        struct ph_roll_reading *readings, struct ph_error *err)
{
    return look_at_views(mailboxes, list, count, read_view, readings, err);
}

int ph_rolls_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                  const struct ph_mailbox *list, size_t count, struct ph_arena *arena,
                  struct ph_roll *out_rolls, struct ph_error *err)
{
    struct ph_roll_reading *readings = ph_zalloc((count + 1) * sizeof *readings);
    for (size_t i = 0; i < count; i++) {
        readings[i].arena = arena;
        out_rolls[i] = (struct ph_roll){0};
    }
    int result = check_rights(mailboxes, access, list, count, err);
    if (result == PH_OK) {
        result = mailboxes->backend->read_rolls(mailboxes, list, count, readings, err);
    }
    for (size_t i = 0; i < count; i++) {
        struct ph_roll_reading *reading = &readings[i];
        for (size_t at = 0; result == PH_OK && at < reading->count; at++) {
            complete(mailboxes, &list[i].id, &reading->list[at]);
        }
        if (result == PH_OK && reading->count > 0) {
            out_rolls[i].list = ph_arena_copy(arena, reading->list, reading->count * sizeof reading->list[0]);
            out_rolls[i].count = reading->count;
        }
        out_rolls[i].mark = reading->mark;
        free(reading->list);
    }
    free(readings);
    return result;
}

struct fields_reading {
    const struct ph_roll *roll;
    size_t at;
    ph_roll_fields_each *each;
    void *ctx;
};

static int take_fields(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    struct fields_reading *reading = ctx;
    const struct ph_roll_message *list = reading->roll->list;
    struct ph_bytes fields;
    (void)err;
    while (list[reading->at].uid < row->uid) { /* the read ends at the roll's last UID */
        reading->at++;
    }
    return ph_uuid_eq(&list[reading->at].id, &row->message_id) && ph_summary_fields(row->envelope, &fields)
               ? reading->each(reading->at, fields, reading->ctx)
               : PH_OK;
}

int ph_roll_read_fields(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                        const struct ph_roll *roll, ph_roll_fields_each *each, void *ctx,
                        struct ph_error *err)
{
    if (roll->count == 0) {
        return PH_OK;
    }
    const struct ph_listing_run all = {roll->list[0].uid, roll->list[roll->count - 1].uid};
    struct fields_reading reading = {roll, 0, each, ctx};
    return ph_store_message_listing(mailboxes->db, &mailbox->id, &all, 1, PH_LISTING_ENVELOPE, take_fields,
                                    &reading, err);
}

static void add_count(struct ph_view *view, void *ctx, size_t index)
{
    (void)index;
    pthread_mutex_lock(&view->lock);
    *(size_t *)ctx += ph_view_list_count(view->list);
    pthread_mutex_unlock(&view->lock);
}

int ph_rolls_count(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                   size_t *out_messages, struct ph_error *err)
{
    *out_messages = 0;
    return look_at_views(mailboxes, list, count, add_count, out_messages, err);
}

static void read_mark(struct ph_view *view, void *ctx, size_t index)
{
    pthread_mutex_lock(&view->lock);
    ((struct ph_roll_mark *)ctx)[index] = (struct ph_roll_mark){true, view->uid_next, view->highest_modseq};
    pthread_mutex_unlock(&view->lock);
}

int ph_rolls_look(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                  const struct ph_mailbox *list, size_t count, struct ph_roll_mark *out_marks,
                  struct ph_error *err)
{
    if (mailboxes->caps.assigns_uids_on_write) {
        int result = check_rights(mailboxes, access, list, count, err);
        return result == PH_OK ? look_at_views(mailboxes, list, count, read_mark, out_marks, err) : result;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_roll *rolls = ph_arena_alloc(&arena, (count + 1) * sizeof *rolls);
    int result = ph_rolls_read(mailboxes, access, list, count, &arena, rolls, err);
    for (size_t i = 0; i < count; i++) {
        out_marks[i] = rolls[i].mark;
    }
    ph_arena_fini(&arena);
    return result;
}
