/* SPDX-License-Identifier: Apache-2.0 */
/* Retries a part of this server's deferred mail, when the reason for its deferral has ended. Threads: any. Nothing blocks. */
#ifndef PH_QUEUE_RETRY_MATCHING_H
#define PH_QUEUE_RETRY_MATCHING_H

#include "queue/queue.h"

/* Makes each deferred message due that has a pending recipient which MATCHES. One that is being tried is due when its attempt ends.
 * The new time is not stored. MATCHES runs under the queue's lock. */
void ph_queue_retry_matching(struct ph_queue *queue,
                             bool (*matches)(const struct ph_queue_recipient *recipient, void *ctx),
                             void *ctx);

#endif
