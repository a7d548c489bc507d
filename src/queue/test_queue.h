/* SPDX-License-Identifier: Apache-2.0 */
/* For tests: a queue on a store of its own, with a clock that the test moves. The functions end the test if they fail. */
#ifndef PH_QUEUE_TEST_QUEUE_H
#define PH_QUEUE_TEST_QUEUE_H

#include "mailbox/test_mail.h"
#include "queue/journal.h"

struct ph_test_queue {
    struct ph_test_mail mail;
    struct ph_clock_manual time;
    struct ph_clock clock;
    struct ph_queue_options options; /* for the next opening */
    struct ph_queue *queue;
};

/* Does not open the queue yet. */
void ph_test_queue_init(struct ph_test_queue *test, const struct ph_test_engine *engine);
void ph_test_queue_fini(struct ph_test_queue *test);
/* Opens the queue, or closes and opens it, and waits until it has MESSAGES messages and owns them. */
void ph_test_queue_open(struct ph_test_queue *test, uint64_t messages);

/* A message to r0@example.net, r1@example.net and so on, in the arena of the test. */
struct ph_queue_message ph_test_queue_message(struct ph_test_queue *test, unsigned recipients);
void ph_test_queue_add(struct ph_test_queue *test, const struct ph_queue_message *message,
                       const char *content);
/* Records one outcome and waits until it is durable. */
void ph_test_queue_record(struct ph_test_queue *test, struct ph_queue_item *item, unsigned recipient,
                          enum ph_queue_state state);
struct ph_queue_stats ph_test_queue_stats(struct ph_test_queue *test);
/* Waits until the queue has so many messages. */
void ph_test_queue_wait(struct ph_test_queue *test, uint64_t messages);

#endif
