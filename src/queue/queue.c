/* SPDX-License-Identifier: Apache-2.0 */
/* Opening and closing the queue, and the ways in which a message enters or leaves this server's memory. */
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "queue/queue-private.h"

void ph_queue_log_error(const struct ph_queue *queue, const char *event, const struct ph_uuid *id,
                        const struct ph_error *err)
{
    char text[PH_UUID_TEXT_LEN + 1];
    struct ph_log_line line;
    ph_uuid_format(id, text);
    ph_log_begin(&line, queue->options.log, PH_LOG_ERROR, event);
    ph_log_str(&line, "queue_id", text);
    ph_log_error(&line, err);
    ph_log_end(&line);
}

int ph_queue_fail_not_found(const struct ph_uuid *id, struct ph_error *err)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    return ph_fail(err, PH_ENOTFOUND, "message %s is not in the queue", text);
}

/* ---- Opening and closing ---- */

static int open_journal(struct ph_queue *queue, struct ph_error *err)
{
    if (queue->options.open_journal != NULL) {
        return queue->options.open_journal(queue, &queue->options, &queue->journal, err);
    }
    if (ph_db_traits(queue->options.db)->is_local) {
        return ph_sqlite_journal_open(queue, &queue->options, &queue->journal, err);
    }
    queue->journal = ph_cassandra_journal_new(queue, &queue->options);
    return PH_OK;
}

int ph_queue_open(const struct ph_queue_options *options, struct ph_queue **out_queue, struct ph_error *err)
{
    struct ph_queue *queue = ph_zalloc(sizeof *queue);
    queue->options = *options;
    queue->promised_us = UINT64_MAX;
    queue->is_loaded = !options->is_brief;
    pthread_mutex_init(&queue->lock, NULL);
    pthread_mutex_init(&queue->wake_lock, NULL);
    ph_cond_init(&queue->writer_wakes);
    int result = open_journal(queue, err);
    if (result == PH_OK) {
        result = ph_queue_writer_start(queue, err);
    }
    if (result == PH_OK && !options->is_brief) {
        result = queue->journal->ops->start(queue->journal, err);
    }
    if (result != PH_OK) {
        ph_queue_close(&queue);
    }
    *out_queue = queue;
    return result;
}

void ph_queue_close(struct ph_queue **queue)
{
    struct ph_queue *closed = *queue;
    if (closed == NULL) {
        return;
    }
    struct ph_journal *journal = closed->journal;
    if (journal != NULL && journal->ops->stop != NULL) {
        journal->ops->stop(journal);
    }
    ph_queue_writer_stop(closed);
    if (journal != NULL) {
        journal->ops->close(journal, !closed->has_lost_writes);
    }
    ph_map_fini(&closed->items, ph_queue_item_free);
    ph_map_fini(&closed->detached, ph_queue_item_free);
    ph_map_fini(&closed->shares, free);
    ph_array_fini(&closed->fresh.nodes);
    ph_array_fini(&closed->retries.nodes);
    ph_array_fini(&closed->ages.nodes);
    ph_array_fini(&closed->writes.nodes);
    ph_cond_fini(&closed->writer_wakes);
    pthread_mutex_destroy(&closed->wake_lock);
    pthread_mutex_destroy(&closed->lock);
    free(closed);
    *queue = NULL;
}

/* ---- Adding ---- */

int ph_queue_adopt(struct ph_queue *queue, const struct ph_journal_entry *entry, struct ph_error *err)
{
    struct ph_queue_item *item = NULL;
    struct ph_error reason = {0};
    int result = ph_queue_item_new(entry->record, &item, &reason);
    if (result != PH_OK) {
        ph_queue_log_error(queue, "queue-record-damaged", &entry->id, &reason);
        return ph_fail(err, result, "%s", reason.text);
    }
    pthread_mutex_lock(&queue->lock);
    if (ph_queue_find(queue, &item->message.id) != NULL) {
        ph_queue_item_free(item);
    } else {
        ph_queue_attach(queue, item);
    }
    ph_queue_unlock(queue);
    return PH_OK;
}

/* Stored in the plan's arena, so that a plan that is never submitted leaves nothing to free. */
struct addition {
    struct ph_plan_hook hook;
    struct ph_queue *queue;
    struct ph_journal_entry entry;
};

static void schedule_addition(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct addition *addition = (const struct addition *)hook;
    if (result == PH_OK) {
        (void)!ph_queue_adopt(addition->queue, &addition->entry, NULL);
    }
}

/* Encodes the first snapshot into the arena of PLAN. */
static int encode_first(const struct ph_queue_snapshot *snapshot, struct ph_plan *plan,
                        struct ph_journal_entry *out_entry, struct ph_error *err)
{
    PH_LOCAL_BUF(record, PH_QUEUE_ENVELOPE_BYTES_MAX);
    ph_queue_record_encode(snapshot, &record);
    if (record.has_overflowed) {
        return ph_fail(err, PH_ELIMIT, "the envelope is larger than %d bytes", PH_QUEUE_ENVELOPE_BYTES_MAX);
    } else {
        *out_entry = (struct ph_journal_entry){.id = snapshot->message.id,
                                               .version = snapshot->version,
                                               .content = snapshot->content,
                                               .record = ph_arena_bytes(plan->arena, ph_buf_view(&record))};
    }
    return PH_OK;
}

int ph_queue_add(struct ph_queue *queue, struct ph_plan *plan, const struct ph_queue_message *message,
                 const struct ph_blob_content *content, struct ph_error *err)
{
    if (message->recipient_count == 0 || message->recipient_count > PH_QUEUE_RECIPIENTS_MAX) {
        return ph_fail(err, PH_ELIMIT, "a queued message needs 1 to %d recipients, not %u",
                       PH_QUEUE_RECIPIENTS_MAX, message->recipient_count);
    }
    struct ph_queue_snapshot snapshot = {.message = *message, .version = 1};
    const uint64_t now_us = ph_real_us(queue->options.clock);
    snapshot.message.size = content->prefix.len + content->length;
    snapshot.message.queued_us = message->queued_us != 0 ? message->queued_us : now_us;
    snapshot.message.next_attempt_us = message->not_before_us > now_us ? message->not_before_us : now_us;
    struct addition *addition = ph_arena_zalloc(plan->arena, sizeof *addition);
    addition->queue = queue;
    struct ph_journal *journal = queue->journal;
    PH_TRY(journal->ops->put_content != NULL
               ? journal->ops->put_content(journal, plan, &message->id, content, err)
               : ph_blob_put(queue->options.blobs, plan, PH_BLOB_BODY, content, 1, &snapshot.content, err));
    PH_TRY(encode_first(&snapshot, plan, &addition->entry, err));
    if (!queue->options.is_brief || ph_db_traits(queue->options.db)->is_local) {
        ph_plan_hook_add(plan, &addition->hook);
    }
    const int result = journal->ops->add(journal, plan, &addition->entry, err);
    addition->hook.done = result == PH_OK ? schedule_addition : NULL;
    return result;
}

int ph_queue_confirm(struct ph_queue *queue, struct ph_error *err)
{
    return queue->journal->ops->is_owner(queue->journal)
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "another server may have taken over this server's queue");
}

/* ---- For the journal ---- */

struct ph_journal *ph_queue_journal(struct ph_queue *queue)
{
    return queue->journal;
}

void ph_queue_drop_all(struct ph_queue *queue)
{
    struct ph_queue_waiter *ended = NULL;
    pthread_mutex_lock(&queue->lock);
    struct ph_queue_item *item = ph_map_first(&queue->items);
    while (item != NULL) {
        struct ph_queue_item *next = ph_map_next(&queue->items, &item->node);
        ph_queue_end_waiters(item, 0, PH_EUNAVAILABLE, true, &ended);
        ph_queue_detach(queue, item);
        ph_queue_release(queue, item);
        item = next;
    }
    pthread_mutex_unlock(&queue->lock);
    ph_queue_call_waiters(ended);
}
