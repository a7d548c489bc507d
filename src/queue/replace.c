/* SPDX-License-Identifier: Apache-2.0 */
#include "queue/replace.h"

#include <stdlib.h>

#include "base/local.h"
#include "queue/queue-private.h"

static int take_stored(const struct ph_journal_entry *entry, const char *owner, void *ctx,
                       struct ph_error *err)
{
    (void)owner;
    struct ph_queue_snapshot *next = ctx;
    struct ph_queue_snapshot stored;
    const int result = ph_queue_record_decode(entry->record, &stored, err);
    next->version = stored.version + 1;
    next->content = stored.content;
    free(stored.message.recipients);
    return result;
}

/* Replaces the item in memory, if there is one. */
static int reload(struct ph_queue *queue, const struct ph_journal_entry *entry, struct ph_error *err)
{
    pthread_mutex_lock(&queue->lock);
    struct ph_queue_item *item = ph_queue_find(queue, &entry->id);
    const bool is_loaded = item != NULL;
    if (is_loaded) {
        ph_queue_detach(queue, item);
        ph_queue_release(queue, item);
    }
    pthread_mutex_unlock(&queue->lock);
    return is_loaded ? ph_queue_adopt(queue, entry, err) : PH_OK;
}

int ph_queue_replace(struct ph_queue *queue, const struct ph_queue_message *message, struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(queue->options.clock);
    struct ph_queue_snapshot next = {.message = *message};
    next.message.next_attempt_us = message->not_before_us > now_us ? message->not_before_us : now_us;
    PH_TRY(ph_queue_get_entry(queue, &message->id, take_stored, &next, err));
    PH_LOCAL_BUF(record, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_queue_record_encode(&next, &record);
    struct ph_journal_entry entry = {message->id, next.version, next.content, ph_buf_view(&record)};
    PH_TRY(queue->journal->ops->update(queue->journal, &plan, &entry, err));
    PH_TRY(ph_db_apply(queue->options.db, &plan, err));
    return reload(queue, &entry, err);
}
