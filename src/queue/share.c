/* SPDX-License-Identifier: Apache-2.0 */
/* How much of the queue each owner has. The site's own mail is not counted. */
#include "base/mem.h"
#include "queue/queue-private.h"

enum { MESSAGE_BYTES_MIN = 4096 }; /* so that a limit also bounds the memory of many small messages */

struct share {
    struct ph_map_node node;
    uint64_t bytes;
    /* The part that was queued before SINCE_US, when the domain or the address had another holder. */
    uint64_t earlier_bytes;
    uint64_t since_us;
    uint64_t reserved_bytes; /* for messages that are being stored */
    char owner[];
};

static bool has_owner(const void *item, const void *owner)
{
    return ph_bytes_eq(ph_bytes_str(((const struct share *)item)->owner),
                       ((const struct ph_id *)owner)->text);
}

static struct share *find(const struct ph_queue *queue, struct ph_id owner)
{
    return ph_map_find(&queue->shares, ph_hash_bytes(owner.text), has_owner, &owner);
}

static uint64_t weight_of(const struct ph_queue_message *message)
{
    return message->size > MESSAGE_BYTES_MIN ? message->size : MESSAGE_BYTES_MIN;
}

static struct share *find_or_add(struct ph_queue *queue, struct ph_id owner)
{
    struct share *share = find(queue, owner);
    if (share == NULL) {
        share = ph_zalloc(sizeof *share + owner.text.len + 1);
        memcpy(share->owner, owner.text.ptr, owner.text.len);
        ph_map_add(&queue->shares, &share->node, ph_hash_bytes(owner.text));
    }
    return share;
}

static void free_if_unused(struct ph_queue *queue, struct share *share)
{
    if (share->bytes + share->reserved_bytes == 0) {
        ph_map_remove(&queue->shares, &share->node);
        free(share);
    }
}

void ph_queue_share_add(struct ph_queue *queue, const struct ph_queue_message *message)
{
    const struct ph_id owner = ph_queue_owner_id(message);
    if (!ph_id_is_set(owner)) {
        return;
    }
    struct share *share = find_or_add(queue, owner);
    share->bytes += weight_of(message);
    share->earlier_bytes += message->queued_us < share->since_us ? weight_of(message) : 0;
}

void ph_queue_share_remove(struct ph_queue *queue, const struct ph_queue_message *message)
{
    struct share *share = find(queue, ph_queue_owner_id(message));
    if (share == NULL) {
        return;
    }
    share->bytes -= weight_of(message);
    share->earlier_bytes -= message->queued_us < share->since_us ? weight_of(message) : 0;
    free_if_unused(queue, share);
}

static void split(const struct ph_queue *queue, struct share *share, uint64_t since_us)
{
    share->since_us = since_us;
    share->earlier_bytes = 0;
    for (const struct ph_queue_item *item = ph_map_first(&queue->items); item != NULL;
         item = ph_map_next(&queue->items, &item->node)) {
        if (item->message.queued_us < since_us &&
            ph_bytes_eq(ph_queue_owner_id(&item->message).text, ph_bytes_str(share->owner))) {
            share->earlier_bytes += weight_of(&item->message);
        }
    }
}

uint64_t ph_queue_owner_bytes(struct ph_queue *queue, struct ph_id owner, uint64_t since_us)
{
    pthread_mutex_lock(&queue->lock);
    struct share *share = find(queue, owner);
    if (share != NULL && share->since_us != since_us) {
        split(queue, share, since_us);
    }
    const uint64_t bytes = share == NULL ? 0 : share->bytes - share->earlier_bytes;
    pthread_mutex_unlock(&queue->lock);
    return bytes;
}

bool ph_queue_reserve(struct ph_queue *queue, struct ph_id owner, uint64_t bytes, uint64_t max_bytes)
{
    pthread_mutex_lock(&queue->lock);
    struct share *share = find_or_add(queue, owner);
    const bool has_room = share->bytes - share->earlier_bytes + share->reserved_bytes < max_bytes;
    share->reserved_bytes += has_room ? weight_of(&(struct ph_queue_message){.size = bytes}) : 0;
    pthread_mutex_unlock(&queue->lock);
    return has_room;
}

void ph_queue_unreserve(struct ph_queue *queue, struct ph_id owner, uint64_t bytes)
{
    pthread_mutex_lock(&queue->lock);
    struct share *share = find(queue, owner);
    share->reserved_bytes -= weight_of(&(struct ph_queue_message){.size = bytes});
    free_if_unused(queue, share);
    pthread_mutex_unlock(&queue->lock);
}
