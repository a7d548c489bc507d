/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/roll.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/deferred/list_floor.h"
#include "mailbox/view/views.h"
#include "store/message/view.h"

struct reading {
    struct ph_arena *arena;
    struct ph_roll_message *list; /* the heap's, until it is whole */
    size_t count;
    size_t room;
    struct ph_roll_mark mark;
};

static void add(struct reading *reading, const struct ph_roll_message *message)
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

static int add_read(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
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

static void add_viewed(struct ph_view *view, struct reading *reading)
{
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *list = ph_view_list_ref(view->list);
    reading->mark = (struct ph_roll_mark){true, view->uid_next, view->highest_modseq};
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
static uint64_t hash(const struct reading *reading)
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
    add_viewed(view, (struct reading *)ctx + index);
}

static int take_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct reading *reading = (struct reading *)ctx + index;
    int result = ph_store_message_view_take(rows, add_read, reading, err);
    reading->mark.modseq = result == PH_OK ? hash(reading) : 0;
    return result;
}

static int read_rows(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                     struct reading *readings, struct ph_error *err)
{
    struct ph_value(*params)[3] = ph_alloc((count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_message_view_read(&list[i].id, params[i]);
    }
    int result = ph_db_query_each(mailboxes->db, reads, count, NULL, take_rows, readings, err);
    free(reads);
    free(params);
    return result;
}

/* ---- Where UIDs are given later: what came and what has one, together ---- */

static int add_listed(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    return row->is_mark ? PH_OK : add_read(&row->message, ctx, err);
}

static int compare_uids(const void *a, const void *b)
{
    uint64_t left = ((const struct ph_roll_message *)a)->uid;
    uint64_t right = ((const struct ph_roll_message *)b)->uid;
    return left < right ? -1 : left > right;
}

/* What came below a floor is read last. */
static void sort(struct reading *reading)
{
    for (size_t i = 1; i < reading->count; i++) {
        if (reading->list[i - 1].uid > reading->list[i].uid) {
            qsort(reading->list, reading->count, sizeof *reading->list, compare_uids);
            return;
        }
    }
}

static int read_listed(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                       struct reading *readings, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_list_reading *lists = ph_arena_zalloc(&arena, (count + 1) * sizeof *lists);
    for (size_t i = 0; i < count; i++) {
        lists[i] = (struct ph_list_reading){
            .mailbox = &list[i].id, .last = INT64_MAX, .each = add_listed, .ctx = &readings[i]};
    }
    int result = ph_list_floors_recall(mailboxes, lists, count, &arena, err);
    result = result == PH_OK ? ph_lists_read(mailboxes, lists, count, &arena, err) : result;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        sort(&readings[i]);
        readings[i].mark.modseq = hash(&readings[i]);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_rolls_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                  const struct ph_mailbox *list, size_t count, struct ph_arena *arena,
                  struct ph_roll *out_rolls, struct ph_error *err)
{
    struct reading *readings = ph_zalloc((count + 1) * sizeof *readings);
    for (size_t i = 0; i < count; i++) {
        readings[i].arena = arena;
        out_rolls[i] = (struct ph_roll){0};
    }
    int result = check_rights(mailboxes, access, list, count, err);
    if (result == PH_OK) {
        result = mailboxes->caps.assigns_uids_on_write
                     ? look_at_views(mailboxes, list, count, read_view, readings, err)
                 : mailboxes->is_deferred ? read_listed(mailboxes, list, count, readings, err)
                                          : read_rows(mailboxes, list, count, readings, err);
    }
    for (size_t i = 0; i < count; i++) {
        struct reading *reading = &readings[i];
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
