/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queue's state in memory. One lock protects all of it, and is never held during a call to the journal or to a callback.
 */
#ifndef PH_QUEUE_QUEUE_PRIVATE_H
#define PH_QUEUE_QUEUE_PRIVATE_H

#include <pthread.h>
#include <stddef.h>

#include "base/map.h"
#include "base/thread.h"
#include "queue/heap.h"
#include "queue/journal.h"
#include "queue/record.h"

/* A caller that waits until a version of a message is durable. */
struct ph_queue_waiter {
    struct ph_queue_waiter *next;
    uint64_t version;
    bool ends_at_failure; /* else it also waits for the retries */
    int result;
    void (*done)(void *ctx, int result);
    void *ctx;
};

struct ph_queue_item {
    struct ph_map_node node;
    /* The runner reads this without the lock. So the next five fields are the current ones, and are copied into it when
     * the message is taken. */
    struct ph_queue_message message;
    bool is_held;
    enum ph_hold hold;
    unsigned marks;
    uint64_t epoch;
    uint64_t not_before_us;
    uint64_t next_attempt_us;

    struct ph_heap_node due;   /* in fresh or retries, unless held, taken or removed */
    struct ph_heap_node age;   /* in ages, unless held or removed */
    struct ph_heap_node write; /* in writes, while a change waits for its turn */
    struct ph_queue_waiter *waiters;
    char *content;       /* the blob id; NULL for none */
    char **result_texts; /* by recipient: the host and reply that replaced those in the record; may be NULL */
    uint64_t version;
    uint64_t durable_version;
    uint64_t next_write_us; /* monotonic */
    unsigned pending;       /* recipients */
    unsigned commits;       /* transactions that may be past their final dot */
    unsigned write_failures;
    _Atomic bool is_forced;
    bool is_taken;
    bool has_outcomes; /* in this attempt */
    bool is_due_again; /* retried or released while taken */
    bool is_removed;   /* the next write is the removal */
    bool is_deleted;   /* removed on request, not because it is complete */
    bool is_detached;  /* the removal is durable, or another server owns the message */
    bool is_writing;
    uint8_t record[]; /* as it was added or adopted; the texts of the envelope point into it */
};

#define PH_QUEUE_ITEM_OF(heap_node, member) \
    ((struct ph_queue_item *)(void *)((char *)(heap_node)-offsetof(struct ph_queue_item, member)))

struct ph_queue {
    struct ph_queue_options options;
    struct ph_journal *journal;

    pthread_mutex_t lock;
    struct ph_map items;
    struct ph_map detached; /* still used by the runner or by a write */
    struct ph_heap fresh;   /* first attempts, by due time */
    struct ph_heap retries;
    struct ph_heap ages;
    uint64_t sequence;     /* keys of messages that are due immediately */
    uint64_t promised_us;  /* when the runner will ask again */
    uint64_t asked_us;     /* when it asked last */
    uint64_t retry_max_us; /* retry_limit.h; 0: no limit */
    uint64_t taken;
    uint64_t held;
    uint64_t bytes;
    uint64_t undeliverable_bytes;
    struct ph_map shares; /* the bytes of each owner (share.c) */
    bool is_loaded;

    struct ph_heap writes; /* by the monotonic time from which they may start */
    unsigned writes_in_flight;
    unsigned completions;       /* that are running */
    uint64_t next_complaint_us; /* monotonic */
    struct ph_cond writer_wakes;
    struct ph_thread writer;
    bool is_closing;
    bool has_lost_writes;

    pthread_mutex_t wake_lock;
    void (*wake)(void *ctx);
    void *wake_ctx;
};

/* ---- item.c; all but the first three need the lock ---- */

int ph_queue_item_new(struct ph_bytes record, struct ph_queue_item **out_item,
                      struct ph_error *err) PH_MUST_USE;
void ph_queue_item_free(void *item);
struct ph_blob_id ph_queue_item_content(const struct ph_queue_item *item);
struct ph_queue_item *ph_queue_find(const struct ph_queue *queue, const struct ph_uuid *id);
void ph_queue_attach(struct ph_queue *queue, struct ph_queue_item *item);
void ph_queue_detach(struct ph_queue *queue, struct ph_queue_item *item);
/* Changes the hold of an attached item, and the queue's counts with it. */
void ph_queue_set_hold(struct ph_queue *queue, struct ph_queue_item *item, bool is_held, enum ph_hold hold);
/* Frees a detached item that nothing uses any more. */
void ph_queue_release(struct ph_queue *queue, struct ph_queue_item *item);
void ph_queue_item_set_result(struct ph_queue_item *item, const struct ph_queue_outcome *outcome);
/* Returns the message with its current hold and times. */
struct ph_queue_message ph_queue_item_state(const struct ph_queue_item *item);
/* Describes the current state. The record is encoded into RECORD, unless the message is removed. */
struct ph_journal_entry ph_queue_item_entry(const struct ph_queue_item *item, struct ph_buf *record);

/* ---- share.c; these need the lock ---- */

void ph_queue_share_add(struct ph_queue *queue, const struct ph_queue_message *message);
void ph_queue_share_remove(struct ph_queue *queue, const struct ph_queue_message *message);

/* ---- schedule.c ---- */

/* Puts ITEM into the heaps that its state calls for. Needs the lock. */
void ph_queue_reschedule(struct ph_queue *queue, struct ph_queue_item *item);
/* Unschedules ITEM and requests its removal from the journal. Needs the lock. */
void ph_queue_remove(struct ph_queue *queue, struct ph_queue_item *item);
/* Releases the lock, and starts writes and wakes the runner as needed. */
void ph_queue_unlock(struct ph_queue *queue);

/* ---- writer.c ---- */

int ph_queue_writer_start(struct ph_queue *queue, struct ph_error *err) PH_MUST_USE;
/* Tries each outstanding write once more, and waits for it. */
void ph_queue_writer_stop(struct ph_queue *queue);
/* Notes a change to be written. Urgent writes start first. Needs the lock. */
void ph_queue_changed(struct ph_queue *queue, struct ph_queue_item *item, bool is_urgent);
/* Calls DONE when the current version is durable. Returns false, and never calls it, if it is already. Needs the lock. */
bool ph_queue_await(struct ph_queue_item *item, bool ends_at_failure, void (*done)(void *ctx, int result),
                    void *ctx);
/* Moves to *ENDED the waiters that a write of VERSION with RESULT ends. IS_FINAL: no retry follows. Needs the lock. */
void ph_queue_end_waiters(struct ph_queue_item *item, uint64_t version, int result, bool is_final,
                          struct ph_queue_waiter **ended);
/* Calls and frees them, without the lock. */
void ph_queue_call_waiters(struct ph_queue_waiter *ended);
/* Starts the writes whose turn has come. Needs the lock, and releases it in between. */
void ph_queue_start_writes(struct ph_queue *queue);

/* ---- list.c ---- */

/* Calls EACH with the state in memory, or else with the stored one. */
int ph_queue_get_entry(struct ph_queue *queue, const struct ph_uuid *id, ph_journal_each *each, void *ctx,
                       struct ph_error *err) PH_MUST_USE;
/* Loads the messages in a brief process on an embedded store; otherwise does nothing. */
void ph_queue_load_on_demand(struct ph_queue *queue);

/* ---- queue.c ---- */

int ph_queue_fail_not_found(const struct ph_uuid *id, struct ph_error *err);
void ph_queue_log_error(const struct ph_queue *queue, const char *event, const struct ph_uuid *id,
                        const struct ph_error *err);

#endif
