/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/roll.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/email/roll-private.h"
#include "mailbox/view/views.h"
#include "mime/summary.h"
#include "store/message/listing.h"
#include "store/message/view.h"

static bool is_incomplete(const struct ph_roll_message *message)
{
    return message->size == PH_VIEW_UNKNOWN || message->internal_date_ms == PH_VIEW_NO_DATE;
}

static void add(struct ph_roll_reading *reading, const struct ph_roll_message *message)
{
    if (reading->count >= reading->room) {
        const struct ph_roll_message *of_view = reading->room == 0 ? reading->list : NULL;
        reading->room = reading->count < 32 ? 64 : reading->count * 2;
        reading->list =
            ph_realloc(of_view == NULL ? reading->list : NULL, reading->room * sizeof *reading->list);
        if (of_view != NULL) {
            memcpy(reading->list, of_view, reading->count * sizeof *reading->list);
        }
    }
    struct ph_roll_message *added = &reading->list[reading->count++];
    *added = *message;
    if (message->keywords.len > 0) {
        added->keywords = ph_arena_bytes(reading->arena, message->keywords);
    }
    reading->has_incomplete |= is_incomplete(added);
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

static struct ph_roll_message without_keywords(const struct ph_view_message *message)
{
    return (struct ph_roll_message){.id = message->id,
                                    .uid = message->uid,
                                    .modseq = message->modseq,
                                    .size = message->size,
                                    .internal_date_ms = message->internal_date_ms,
                                    .flags = message->flags};
}

/* Returns the keywords of SET. COPIES has those that are in ARENA already. */
static struct ph_bytes copy_keywords(struct ph_view *view, uint16_t set, struct ph_bytes *copies,
                                     struct ph_arena *arena)
{
    if (copies[set].ptr == NULL) {
        pthread_mutex_lock(&view->lock);
        const struct ph_bytes words = ph_keywords_get(&view->keywords, set);
        pthread_mutex_unlock(&view->lock);
        copies[set] = ph_arena_bytes(arena, words);
    }
    return copies[set];
}

/* Fills READING, which is empty. */
static void add_viewed(struct ph_view *view, struct ph_roll_reading *reading)
{
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *list = ph_view_list_ref(view->list);
    const unsigned sets = view->keywords.set_count;
    reading->mark = (struct ph_roll_mark){true, view->uid_next, view->highest_modseq};
    reading->may_lack_newest = view->is_doubtful;
    pthread_mutex_unlock(&view->lock);
    PH_LOCAL_HEAP struct ph_bytes *copies = ph_zalloc((sets + 1) * sizeof *copies);
    const size_t count = ph_view_list_count(list);
    reading->list = count == 0 ? NULL : ph_arena_alloc(reading->arena, count * sizeof *reading->list);
    for (struct ph_view_cursor at = ph_view_list_first(list); reading->count < count;
         ph_view_cursor_next(&at)) {
        const struct ph_view_message *message = ph_view_cursor_get(&at);
        struct ph_roll_message *added = &reading->list[reading->count++];
        *added = without_keywords(message);
        if (message->keywords != 0 && message->keywords <= sets) {
            added->keywords = copy_keywords(view, message->keywords, copies, reading->arena);
        }
        reading->has_incomplete |= is_incomplete(added);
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

/* Rows that are not denormalized may not say how large a message is, or when it came. */
static void complete(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     struct ph_roll_message *message)
{
    struct ph_message_row row;
    struct ph_error ignored = {0};
    if (is_incomplete(message) &&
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
        for (size_t at = 0; result == PH_OK && reading->has_incomplete && at < reading->count; at++) {
            complete(mailboxes, &list[i].id, &reading->list[at]);
        }
        if (result == PH_OK && reading->count > 0) {
            out_rolls[i].list = reading->room == 0 ? reading->list
                                                   : ph_arena_copy(arena, reading->list,
                                                                   reading->count * sizeof reading->list[0]);
            out_rolls[i].count = reading->count;
        }
        out_rolls[i].mark = reading->mark;
        if (reading->room > 0) {
            free(reading->list);
        }
    }
    free(readings);
    return result;
}

/* ---- Searching rolls without copying them ---- */

static void hold_view(struct ph_view *view, void *ctx, size_t index)
{
    pthread_mutex_lock(&view->lock);
    ((struct ph_roll *)ctx)[index] = (struct ph_roll){.count = ph_view_list_count(view->list),
                                                      .mark = {true, view->uid_next, view->highest_modseq},
                                                      .held = ph_view_list_ref(view->list)};
    pthread_mutex_unlock(&view->lock);
}

int ph_rolls_hold(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                  const struct ph_mailbox *list, size_t count, struct ph_roll *out_rolls,
                  struct ph_error *err)
{
    PH_TRY(check_rights(mailboxes, access, list, count, err));
    return look_at_views(mailboxes, list, count, hold_view, out_rolls, err);
}

void ph_rolls_release(struct ph_roll *rolls, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ph_view_list_unref(&rolls[i].held);
    }
}

struct search {
    ph_roll_each *each;
    void *ctx;
};

static void report_held(const struct ph_view_message *message, void *ctx)
{
    const struct search *search = ctx;
    const struct ph_roll_message found = without_keywords(message);
    search->each(&found, search->ctx);
}

void ph_roll_each_from(const struct ph_roll *roll, uint64_t modseq, uint32_t uid, ph_roll_each *each,
                       void *ctx)
{
    if (roll->held != NULL) {
        (void)ph_view_list_each_from(roll->held, modseq, uid, report_held, &(struct search){each, ctx});
        return;
    }
    for (size_t i = 0; i < roll->count; i++) {
        if (roll->list[i].modseq >= modseq || roll->list[i].uid >= uid) {
            each(&roll->list[i], ctx);
        }
    }
}

void ph_roll_each_of(const struct ph_roll *roll, const struct ph_uuid *ids, size_t count, ph_roll_each *each,
                     void *ctx)
{
    if (roll->held != NULL) {
        (void)ph_view_list_each_of(roll->held, ids, count, report_held, &(struct search){each, ctx});
        return;
    }
    for (size_t i = 0; i < roll->count; i++) {
        if (bsearch(&roll->list[i].id, ids, count, sizeof *ids, ph_compare_ids) != NULL) {
            each(&roll->list[i], ctx);
        }
    }
}

/* ---- Other reads ---- */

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
