/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the runner sees: which message is due, and the outcomes of an attempt. First attempts have a heap of their own, so
 * deferred mail does not delay them.
 */
#include "base/future.h"
#include "base/problems.h"
#include "queue/queue-private.h"
#include "queue/retry_limit.h"
#include "queue/retry_matching.h"

enum { OWNERSHIP_POLL_US = 1000000 };

static uint64_t first_key(const struct ph_heap *heap)
{
    const struct ph_heap_node *first = ph_heap_first(heap);
    return first == NULL ? UINT64_MAX : first->key;
}

static uint64_t next_due_us(const struct ph_queue *queue)
{
    uint64_t fresh = first_key(&queue->fresh);
    uint64_t retry = first_key(&queue->retries);
    return fresh < retry ? fresh : retry;
}

static bool is_postponed_by_clock(const struct ph_queue *queue, const struct ph_queue_item *item)
{
    const bool is_delayed_send = item->message.attempts == 0 && item->not_before_us != 0;
    return queue->retry_max_us > 0 && !is_delayed_send &&
           ph_is_future((int64_t)(item->next_attempt_us / 1000),
                        ph_real_ms(queue->options.clock) + (int64_t)(queue->retry_max_us / 1000));
}

void ph_queue_reschedule(struct ph_queue *queue, struct ph_queue_item *item)
{
    const struct ph_queue_message *message = &item->message;
    ph_heap_remove(&queue->fresh, &item->due);
    ph_heap_remove(&queue->retries, &item->due);
    ph_heap_remove(&queue->ages, &item->age);
    if (item->is_held || item->is_removed || item->is_detached) {
        return;
    }
    ph_heap_add(&queue->ages, &item->age,
                item->not_before_us > message->queued_us ? item->not_before_us : message->queued_us);
    if (!item->is_taken) {
        if (is_postponed_by_clock(queue, item)) {
            item->next_attempt_us = ph_real_us(queue->options.clock);
        }
        /* A sequence number keeps the order of arrival, and is due even if the clock is set back. */
        bool is_immediate = item->next_attempt_us == message->queued_us && message->attempts == 0;
        ph_heap_add(message->attempts == 0 ? &queue->fresh : &queue->retries, &item->due,
                    is_immediate || item->next_attempt_us == 0 ? ++queue->sequence : item->next_attempt_us);
    }
}

void ph_queue_remove(struct ph_queue *queue, struct ph_queue_item *item)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&item->message.id, id);
    ph_problem_clear(queue->options.log, PH_PROBLEM_QUEUE_UNREADABLE, id);
    item->is_removed = true;
    item->next_write_us = item->write_failures > 0 ? item->next_write_us : 0; /* a removal is small */
    ph_queue_reschedule(queue, item);
    ph_queue_changed(queue, item, true);
}

void ph_queue_unlock(struct ph_queue *queue)
{
    uint64_t next_us = next_due_us(queue);
    bool wakes = next_us < queue->promised_us;
    if (wakes) {
        queue->promised_us = next_us;
    }
    ph_queue_start_writes(queue);
    pthread_mutex_unlock(&queue->lock);
    if (wakes) {
        pthread_mutex_lock(&queue->wake_lock);
        if (queue->wake != NULL) {
            queue->wake(queue->wake_ctx);
        }
        pthread_mutex_unlock(&queue->wake_lock);
    }
}

void ph_queue_set_wake(struct ph_queue *queue, void (*wake)(void *ctx), void *ctx)
{
    pthread_mutex_lock(&queue->wake_lock);
    queue->wake = wake;
    queue->wake_ctx = ctx;
    pthread_mutex_unlock(&queue->wake_lock);
}

static void reschedule_postponed(struct ph_queue *queue)
{
    for (struct ph_queue_item *item = ph_map_first(&queue->items); item != NULL;
         item = ph_map_next(&queue->items, &item->node)) {
        if (is_postponed_by_clock(queue, item)) {
            ph_queue_reschedule(queue, item);
        }
    }
}

void ph_queue_limit_retries(struct ph_queue *queue, uint64_t interval_us)
{
    pthread_mutex_lock(&queue->lock);
    queue->retry_max_us = interval_us;
    reschedule_postponed(queue);
    ph_queue_unlock(queue);
}

void ph_queue_retry_matching(struct ph_queue *queue,
                             bool (*matches)(const struct ph_queue_recipient *recipient, void *ctx),
                             void *ctx)
{
    const uint64_t now_us = ph_real_us(queue->options.clock);
    pthread_mutex_lock(&queue->lock);
    for (struct ph_queue_item *item = ph_map_first(&queue->items); item != NULL;
         item = ph_map_next(&queue->items, &item->node)) {
        const bool was_tried = !item->is_held && (item->is_taken || item->message.attempts > 0);
        for (unsigned i = 0; was_tried && i < item->message.recipient_count; i++) {
            const struct ph_queue_recipient *recipient = &item->message.recipients[i];
            if (recipient->result.state == PH_QUEUE_PENDING && matches(recipient, ctx)) {
                item->is_due_again = item->is_taken;
                item->next_attempt_us = now_us;
                ph_queue_reschedule(queue, item);
                break;
            }
        }
    }
    ph_queue_unlock(queue);
}

static void take_item(struct ph_queue *queue, struct ph_heap *heap, struct ph_queue_item *item)
{
    ph_heap_remove(heap, &item->due);
    item->is_taken = true;
    item->message.is_held = false;
    item->message.hold = PH_HOLD_NONE;
    item->message.marks = item->marks;
    item->message.origin.epoch = item->epoch;
    item->message.not_before_us = item->not_before_us;
    item->message.next_attempt_us = item->next_attempt_us;
    queue->taken++;
}

struct ph_queue_item *ph_queue_take(struct ph_queue *queue, uint64_t *out_next_us)
{
    const bool is_owner = queue->journal->ops->is_owner(queue->journal);
    const uint64_t now_us = ph_real_us(queue->options.clock);
    struct ph_queue_item *item = NULL;
    pthread_mutex_lock(&queue->lock);
    if (ph_is_future((int64_t)(queue->asked_us / 1000), (int64_t)(now_us / 1000))) {
        reschedule_postponed(queue);
    }
    queue->asked_us = now_us;
    struct ph_heap *heap = first_key(&queue->fresh) <= now_us ? &queue->fresh : &queue->retries;
    if (is_owner && first_key(heap) <= now_us) {
        item = PH_QUEUE_ITEM_OF(ph_heap_first(heap), due);
        take_item(queue, heap, item);
    }
    uint64_t next_us = is_owner ? next_due_us(queue) : now_us + OWNERSHIP_POLL_US;
    queue->promised_us = next_us;
    pthread_mutex_unlock(&queue->lock);
    *out_next_us = next_us == UINT64_MAX ? 0 : next_us;
    return item;
}

const struct ph_queue_message *ph_queue_item_message(const struct ph_queue_item *item)
{
    return &item->message;
}

bool ph_queue_item_is_forced(const struct ph_queue_item *item)
{
    return item->is_forced;
}

static bool is_sendable(const struct ph_queue_item *item)
{
    return !item->is_held && !item->is_deleted && (!item->is_detached || item->pending == 0);
}

bool ph_queue_begin_commit(struct ph_queue *queue, struct ph_queue_item *item)
{
    const bool is_owner = queue->journal->ops->is_owner(queue->journal);
    pthread_mutex_lock(&queue->lock);
    const bool may_send = is_owner && is_sendable(item);
    item->commits += may_send;
    pthread_mutex_unlock(&queue->lock);
    return may_send;
}

bool ph_queue_may_send(struct ph_queue *queue, const struct ph_queue_item *item)
{
    const bool is_owner = queue->journal->ops->is_owner(queue->journal);
    pthread_mutex_lock(&queue->lock);
    const bool may_send = is_owner && is_sendable(item);
    pthread_mutex_unlock(&queue->lock);
    return may_send;
}

void ph_queue_update(struct ph_queue *queue, struct ph_queue_item *item, unsigned marks, enum ph_hold hold)
{
    pthread_mutex_lock(&queue->lock);
    item->marks |= marks;
    if (hold != PH_HOLD_NONE && !item->is_removed && !item->is_detached) {
        ph_queue_set_hold(queue, item, true, hold);
        ph_queue_reschedule(queue, item);
        ph_queue_changed(queue, item, true);
    }
    ph_queue_unlock(queue);
}

/* Reports whether a DSN may still need the content of a message that has no pending recipients. */
static bool may_need_report(const struct ph_queue_message *message)
{
    for (unsigned i = 0; i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        if (recipient->result.state != PH_QUEUE_SENT || (recipient->notify & PH_NOTIFY_SUCCESS) != 0) {
            return true;
        }
    }
    return false;
}

void ph_queue_record(struct ph_queue *queue, struct ph_queue_item *item,
                     const struct ph_queue_outcome *outcomes, unsigned count,
                     void (*done)(void *ctx, int result), void *ctx)
{
    bool has_sent = false;
    pthread_mutex_lock(&queue->lock);
    for (unsigned i = 0; i < count; i++) {
        ph_queue_item_set_result(item, &outcomes[i]);
        has_sent = has_sent || outcomes[i].result.state == PH_QUEUE_SENT;
    }
    /* Any other outcome may belong to a transaction that never reached its final dot. */
    item->commits -= has_sent && item->commits > 0;
    item->has_outcomes = item->has_outcomes || count > 0;
    if (!item->is_removed && item->pending == 0 && !may_need_report(&item->message)) {
        ph_queue_remove(queue, item); /* usually the only write after the message was added */
    } else if (count > 0 && !item->is_removed && !item->is_detached) {
        ph_queue_changed(queue, item, has_sent);
    }
    const int result = item->is_detached && !item->is_removed ? PH_EUNAVAILABLE : PH_OK;
    const bool calls_now = done != NULL && !ph_queue_await(item, false, done, ctx);
    ph_queue_unlock(queue);
    if (calls_now) {
        done(ctx, result);
    }
}

void ph_queue_finish(struct ph_queue *queue, struct ph_queue_item *item, uint64_t next_attempt_us,
                     bool has_delay_warning)
{
    pthread_mutex_lock(&queue->lock);
    assert(item->is_taken);
    queue->taken -= !item->is_detached;
    item->is_taken = false;
    if (!item->is_removed && item->pending == 0) {
        ph_queue_remove(queue, item);
    } else if (!item->is_removed && !item->is_detached) {
        item->message.attempts += item->has_outcomes;
        item->message.has_delay_warning = item->message.has_delay_warning || has_delay_warning;
        if (!item->is_due_again) {
            item->next_attempt_us = next_attempt_us;
        }
        item->is_forced = item->is_due_again;
        ph_queue_changed(queue, item, false);
        ph_queue_reschedule(queue, item);
    }
    item->commits = 0;
    item->has_outcomes = false;
    item->is_due_again = false;
    ph_queue_release(queue, item);
    ph_queue_unlock(queue);
}
