/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queued messages that pass through the pipeline again, with their origin and their verdict: a delayed message that is due, a
 * quarantined one that is released, and mail for a local address whose route has been removed.
 *
 * Threads: any that may block.
 */
#ifndef PH_DELIVERY_RESUME_H
#define PH_DELIVERY_RESUME_H

#include "delivery/delivery.h"
#include "queue/queue.h"

struct ph_resumption {
    struct ph_arena *arena;            /* set by the caller; it holds the rest */
    struct ph_queue_outcome *outcomes; /* the other pending recipients are still to be sent to */
    unsigned count;
};

/* Adds COPY, which repeats a queued message for its failed recipients, to PLAN as PH_HOLD_UNDELIVERABLE. It has passed the pipeline
 * with its origin already, and only an administrator can release it. */
int ph_enqueue_undeliverable(struct ph_deliveries *deliveries, struct ph_plan *plan,
                             struct ph_queue_message *copy, const struct ph_blob_content *content,
                             struct ph_error *err) PH_MUST_USE;
/* Checks that the user who submitted MESSAGE may still send as its addresses. PH_EDENIED has the reason; any other error is temporary. */
int ph_delivery_check_queued_sender(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                                    struct ph_error *err) PH_MUST_USE;

/* Reports whether the runner must call ph_delivery_resume before it sends MESSAGE. */
bool ph_delivery_needs_resuming(const struct ph_queue_message *message);
/* Delivers the taken ITEM to its local recipients, in one delivery. A sending limit may put it on hold. Returns false, and does
 * nothing, if it is held or deleted. */
bool ph_delivery_resume(struct ph_deliveries *deliveries, struct ph_queue_item *item,
                        struct ph_resumption *resumption);
/* With sending off: delivers the quarantined MESSAGE to all its recipients. The caller then deletes it. It fails if no recipient
 * accepts it, or if one may do so later. */
int ph_delivery_release(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                        struct ph_resumption *resumption, struct ph_error *err) PH_MUST_USE;
/* Delivers MESSAGE, which its owner was passing on, to that user unless they have it already, and then deletes it from the queue.
 * PH_ECONFLICT: the user does not accept it. After any failure it is still queued. */
int ph_delivery_return(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                       struct ph_error *err) PH_MUST_USE;

#endif
