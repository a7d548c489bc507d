/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A snapshot that was made from another snapshot keeps the time of the last full read, and is rejected once that is too old.
 * A row that was changed without a MODSEQ is therefore seen within PH_SNAPSHOT_DAYS.
 */
#include "mailbox/cluster/snapshot.h"

#include <stdlib.h>

#include "mailbox/background.h"
#include "mailbox/view/views-private.h"

static bool is_expired(const struct ph_mailboxes *mailboxes, const struct ph_snapshot *snapshot)
{
    return snapshot->scanned_ms + PH_SNAPSHOT_DAYS * UINT64_C(86400000) < ph_real_us(mailboxes->clock) / 1000;
}

struct loading {
    struct ph_view *view;
    struct ph_view_list *list;
};

static void put_message(const struct ph_message_viewed *stored, uint32_t uid, void *ctx)
{
    struct loading *loading = ctx;
    struct ph_view_message message = {
        .id = stored->message_id,
        .key = stored->uid,
        .modseq = stored->modseq & PH_VIEW_MODSEQ_MAX,
        .size = ph_view_size(stored->size),
        .internal_date_ms = stored->internal_date_ms,
        .uid = uid,
        .flags = stored->flags & PH_VIEW_FLAGS,
    };
    if (stored->keywords.len > 0) {
        pthread_mutex_lock(&loading->view->lock);
        message.keywords = ph_view_put_keywords(loading->view, stored->keywords);
        pthread_mutex_unlock(&loading->view->lock);
    }
    ph_view_list_put(&loading->list, &message);
}

struct ph_view_list *ph_snapshot_load(struct ph_mailboxes *mailboxes, struct ph_view *view,
                                      uint64_t first_modseq, uint64_t last_modseq,
                                      struct ph_snapshot *out_snapshot)
{
    struct ph_error ignored = {0};
    if (ph_store_snapshot_get(mailboxes->db, &view->mailbox, out_snapshot, &ignored) != PH_OK ||
        out_snapshot->modseq < first_modseq || out_snapshot->modseq > last_modseq ||
        out_snapshot->is_deferred != mailboxes->caps.assigns_uids_on_read ||
        is_expired(mailboxes, out_snapshot)) {
        return NULL;
    }
    struct loading loading = {view, ph_view_list_new()};
    int result =
        ph_store_snapshot_each(mailboxes->db, &view->mailbox, out_snapshot, put_message, &loading, &ignored);
    if (result != PH_OK || ph_view_list_count(loading.list) != out_snapshot->messages) {
        ph_view_list_unref(&loading.list);
    }
    return loading.list;
}

struct storing {
    struct ph_view *view;
    struct ph_view_cursor cursor;
    bool lacks_keywords;
};

static void next_message(struct ph_message_viewed *out_message, uint32_t *out_uid, void *ctx)
{
    struct storing *storing = ctx;
    const struct ph_view_message *message = ph_view_cursor_get(&storing->cursor);
    *out_uid = message->uid;
    *out_message = (struct ph_message_viewed){
        .message_id = message->id,
        .uid = message->key,
        .modseq = message->modseq,
        .size = message->size,
        .internal_date_ms = message->internal_date_ms,
        .flags = message->flags,
    };
    if (message->keywords != 0) {
        storing->lacks_keywords |= message->keywords == PH_KEYWORDS_UNKNOWN;
        pthread_mutex_lock(&storing->view->lock);
        out_message->keywords = ph_keywords_get(&storing->view->keywords, (uint16_t)message->keywords);
        pthread_mutex_unlock(&storing->view->lock);
    }
    ph_view_cursor_next(&storing->cursor);
}

void ph_snapshot_store(struct ph_mailboxes *mailboxes, struct ph_view *view, const struct ph_view_list *list,
                       struct ph_snapshot snapshot)
{
    if (is_expired(mailboxes, &snapshot)) {
        return;
    }
    struct storing storing = {view, ph_view_list_first(list), false};
    struct ph_background *write = ph_background_new(mailboxes->log, PH_LOG_DEBUG, "mailbox-snapshot-stored");
    snapshot.id = ph_uuid_gen_next(mailboxes->ids);
    snapshot.messages = ph_view_list_count(list);
    snapshot.is_deferred = mailboxes->caps.assigns_uids_on_read;
    if (ph_store_snapshot_put(&write->plan, &view->mailbox, &snapshot, next_message, &storing) &&
        !storing.lacks_keywords) {
        ph_background_submit(write, mailboxes->db);
    } else {
        ph_arena_fini(&write->arena);
        free(write);
    }
}
