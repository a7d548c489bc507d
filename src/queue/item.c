/* SPDX-License-Identifier: Apache-2.0 */
/* A queued message in memory: one allocation for the item and its record, and one for its recipients. */
#include "base/mem.h"
#include "queue/queue-private.h"

int ph_queue_item_new(struct ph_bytes record, struct ph_queue_item **out_item, struct ph_error *err)
{
    struct ph_queue_snapshot snapshot;
    char text[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_queue_item *item = ph_zalloc(sizeof *item + record.len);
    if (record.len > 0) {
        memcpy(item->record, record.ptr, record.len);
    }
    int result = ph_queue_record_decode(ph_bytes_of(item->record, record.len), &snapshot, err);
    if (result != PH_OK) {
        free(item);
        return result;
    }
    item->message = snapshot.message;
    item->is_held = snapshot.message.is_held;
    item->hold = snapshot.message.hold;
    item->marks = snapshot.message.marks;
    item->epoch = snapshot.message.origin.epoch;
    item->not_before_us = snapshot.message.not_before_us;
    item->next_attempt_us = snapshot.message.next_attempt_us;
    item->version = snapshot.version;
    item->durable_version = snapshot.version;
    if (snapshot.content.has_uuid || snapshot.content.text_len > 0) {
        item->content = ph_bytes_dup(ph_blob_id_format(&snapshot.content, text));
    }
    for (unsigned i = 0; i < item->message.recipient_count; i++) {
        item->pending += item->message.recipients[i].result.state == PH_QUEUE_PENDING;
    }
    *out_item = item;
    return PH_OK;
}

void ph_queue_item_free(void *item)
{
    struct ph_queue_item *freed = item;
    for (unsigned i = 0; freed->result_texts != NULL && i < freed->message.recipient_count; i++) {
        free(freed->result_texts[i]);
    }
    free((void *)freed->result_texts);
    free(freed->content);
    free(freed->message.recipients);
    free(freed);
}

static bool has_id(const void *item, const void *id)
{
    return ph_uuid_eq(&((const struct ph_queue_item *)item)->message.id, id);
}

struct ph_queue_item *ph_queue_find(const struct ph_queue *queue, const struct ph_uuid *id)
{
    return ph_map_find(&queue->items, ph_hash_uuid(id), has_id, id);
}

static uint64_t undeliverable_bytes(const struct ph_queue_item *item)
{
    if (item->hold != PH_HOLD_UNDELIVERABLE) {
        return 0;
    }
    return item->message.size > PH_QUEUE_HELD_BYTES_MIN ? item->message.size : PH_QUEUE_HELD_BYTES_MIN;
}

void ph_queue_set_hold(struct ph_queue *queue, struct ph_queue_item *item, bool is_held, enum ph_hold hold)
{
    queue->held = queue->held - item->is_held + is_held;
    queue->undeliverable_bytes -= undeliverable_bytes(item);
    item->is_held = is_held;
    item->hold = hold;
    queue->undeliverable_bytes += undeliverable_bytes(item);
}

void ph_queue_attach(struct ph_queue *queue, struct ph_queue_item *item)
{
    ph_map_add(&queue->items, &item->node, ph_hash_uuid(&item->message.id));
    queue->bytes += item->message.size;
    ph_queue_share_add(queue, &item->message);
    queue->held += item->is_held;
    queue->undeliverable_bytes += undeliverable_bytes(item);
    if (item->pending == 0) {
        ph_queue_remove(queue, item); /* the last owner stopped between the last outcome and the removal */
    }
    ph_queue_reschedule(queue, item);
}

void ph_queue_detach(struct ph_queue *queue, struct ph_queue_item *item)
{
    ph_map_remove(&queue->items, &item->node);
    ph_map_add(&queue->detached, &item->node, ph_hash_uuid(&item->message.id));
    queue->bytes -= item->message.size;
    ph_queue_share_remove(queue, &item->message);
    queue->held -= item->is_held;
    queue->undeliverable_bytes -= undeliverable_bytes(item);
    queue->taken -= item->is_taken;
    item->is_detached = true;
    if (!item->is_removed) {
        ph_heap_remove(&queue->writes, &item->write);
    }
    ph_queue_reschedule(queue, item);
}

void ph_queue_release(struct ph_queue *queue, struct ph_queue_item *item)
{
    if (item->is_detached && !item->is_taken && !item->is_writing && item->write.place == 0) {
        assert(item->waiters == NULL);
        ph_map_remove(&queue->detached, &item->node);
        ph_queue_item_free(item);
    }
}

void ph_queue_item_set_result(struct ph_queue_item *item, const struct ph_queue_outcome *outcome)
{
    assert(outcome->recipient < item->message.recipient_count);
    struct ph_queue_result *stored = &item->message.recipients[outcome->recipient].result;
    if (stored->state != PH_QUEUE_PENDING || ph_queue_is_same_result(stored, &outcome->result)) {
        return; /* a final result never changes, and a repeated one needs no second copy */
    }
    struct ph_bytes host = ph_bytes_first(ph_bytes_str(outcome->result.remote_host), PH_QUEUE_REPLY_MAX - 1);
    struct ph_bytes reply = ph_bytes_first(ph_bytes_str(outcome->result.reply), PH_QUEUE_REPLY_MAX - 1);
    char *texts = ph_zalloc(host.len + reply.len + 2);
    if (host.len > 0) {
        memcpy(texts, host.ptr, host.len);
    }
    if (reply.len > 0) {
        memcpy(texts + host.len + 1, reply.ptr, reply.len);
    }
    if (item->result_texts == NULL) {
        item->result_texts = (char **)ph_zalloc(item->message.recipient_count * sizeof(char *));
    }
    free(item->result_texts[outcome->recipient]);
    item->result_texts[outcome->recipient] = texts;
    *stored = outcome->result;
    stored->status[PH_QUEUE_STATUS_MAX - 1] = '\0';
    stored->remote_host = texts;
    stored->reply = texts + host.len + 1;
    item->pending -= stored->state != PH_QUEUE_PENDING;
}

struct ph_blob_id ph_queue_item_content(const struct ph_queue_item *item)
{
    struct ph_blob_id content = {0};
    int result = item->content == NULL ? PH_OK : ph_blob_id_parse(ph_bytes_str(item->content), &content);
    assert(result == PH_OK);
    (void)result;
    return content;
}

struct ph_queue_message ph_queue_item_state(const struct ph_queue_item *item)
{
    struct ph_queue_message message = item->message;
    message.is_held = item->is_held;
    message.hold = item->hold;
    message.marks = item->marks;
    message.origin.epoch = item->epoch;
    message.not_before_us = item->not_before_us;
    message.next_attempt_us = item->next_attempt_us;
    return message;
}

struct ph_journal_entry ph_queue_item_entry(const struct ph_queue_item *item, struct ph_buf *record)
{
    struct ph_journal_entry entry = {
        .id = item->message.id, .version = item->version, .content = ph_queue_item_content(item)};
    if (!item->is_removed) {
        const struct ph_queue_snapshot snapshot = {ph_queue_item_state(item), entry.version, entry.content};
        ph_queue_record_encode(&snapshot, record);
        entry.record = ph_buf_view(record);
    }
    return entry;
}
