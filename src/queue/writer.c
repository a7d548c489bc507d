/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes changes of state to the journal, one plan for each message.
 *
 * A message has one write in flight; changes made in the meantime go into the next snapshot together. The thread that makes a
 * change submits it, so on SQLite it shares the next sync. The number of writes in flight is limited, so that deferring a large
 * backlog does not delay new mail in the store's own queue. A snapshot of thousands of recipients delays the next one in
 * proportion to its size, which bounds the bytes per second that one message can cause.
 *
 * The writer thread only starts writes that had to wait for a time: those, and retries.
 */
#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "queue/queue-private.h"

enum {
    IN_FLIGHT_MAX = 256,
    UNPACED_BYTES_MAX = 32 * 1024,
    PACED_BYTES_PER_US = 2,
    FIRST_RETRY_US = 250000,
    RETRY_DOUBLINGS_MAX = 6,
    COMPLAINT_INTERVAL_US = 10000000,
};

struct write {
    struct ph_queue *queue;
    struct ph_queue_item *item;
    struct ph_journal_entry entry;
    bool is_removal;
    struct ph_buf record;
    struct ph_arena arena;
    struct ph_plan plan;
};

/* Timeouts of the thread use the system's clock, whichever clock the schedule uses. */
static uint64_t now_us(void)
{
    return ph_mono_us(&ph_clock_system);
}

/* ---- Waiters ---- */

bool ph_queue_await(struct ph_queue_item *item, bool ends_at_failure, void (*done)(void *ctx, int result),
                    void *ctx)
{
    if (item->is_detached || item->durable_version == item->version) {
        return false;
    }
    struct ph_queue_waiter *waiter = ph_alloc(sizeof *waiter);
    *waiter = (struct ph_queue_waiter){item->waiters, item->version, ends_at_failure, PH_OK, done, ctx};
    item->waiters = waiter;
    return true;
}

void ph_queue_end_waiters(struct ph_queue_item *item, uint64_t version, int result, bool is_final,
                          struct ph_queue_waiter **ended)
{
    struct ph_queue_waiter **link = &item->waiters;
    while (*link != NULL) {
        struct ph_queue_waiter *waiter = *link;
        if (result == PH_OK ? waiter->version <= version : is_final || waiter->ends_at_failure) {
            *link = waiter->next;
            waiter->result = result;
            waiter->next = *ended;
            *ended = waiter;
        } else {
            link = &waiter->next;
        }
    }
}

void ph_queue_call_waiters(struct ph_queue_waiter *ended)
{
    while (ended != NULL) {
        struct ph_queue_waiter *next = ended->next;
        ended->done(ended->ctx, ended->result);
        free(ended);
        ended = next;
    }
}

/* ---- Writes ---- */

static void enqueue(struct ph_queue *queue, struct ph_queue_item *item, bool is_urgent)
{
    const uint64_t now = now_us();
    const uint64_t turn_us = is_urgent ? 0 : now;
    ph_heap_remove(&queue->writes, &item->write);
    ph_heap_add(&queue->writes, &item->write, item->next_write_us > now ? item->next_write_us : turn_us);
    if (item->next_write_us > now) {
        ph_cond_signal(&queue->writer_wakes);
    }
}

void ph_queue_changed(struct ph_queue *queue, struct ph_queue_item *item, bool is_urgent)
{
    item->version++;
    if (!item->is_writing && (is_urgent || item->write.place == 0)) {
        enqueue(queue, item, is_urgent);
    }
}

static void note_success(const struct write *write)
{
    struct ph_queue *queue = write->queue;
    struct ph_queue_item *item = write->item;
    const size_t len = write->record.len;
    item->durable_version = write->entry.version;
    item->write_failures = 0;
    item->next_write_us = len > UNPACED_BYTES_MAX ? now_us() + (len / PACED_BYTES_PER_US) : 0;
    if (write->is_removal) {
        ph_queue_detach(queue, item);
    } else if (item->durable_version < item->version) {
        enqueue(queue, item, item->waiters != NULL);
    }
}

/* Returns whether the failure should be logged. */
static bool note_failure(struct ph_queue *queue, struct ph_queue_item *item)
{
    const uint64_t now = now_us();
    if (queue->is_closing) {
        queue->has_lost_writes = true;
    } else {
        item->next_write_us = now + ((uint64_t)FIRST_RETRY_US << item->write_failures);
        item->write_failures += item->write_failures < RETRY_DOUBLINGS_MAX;
        enqueue(queue, item, false);
    }
    if (now < queue->next_complaint_us) {
        return false;
    }
    queue->next_complaint_us = now + COMPLAINT_INTERVAL_US;
    return true;
}

static void complete(struct ph_plan *plan, int result, void *ctx)
{
    struct write *write = ctx;
    struct ph_queue *queue = write->queue;
    struct ph_queue_item *item = write->item;
    struct ph_queue_waiter *ended = NULL;
    bool complains = false;
    pthread_mutex_lock(&queue->lock);
    queue->writes_in_flight--;
    queue->completions++;
    item->is_writing = false;
    ph_queue_end_waiters(item, write->entry.version, result, queue->is_closing, &ended);
    if (!item->is_detached && result == PH_OK) {
        note_success(write);
    } else if (!item->is_detached) {
        complains = note_failure(queue, item);
    } else if (item->is_removed && !write->is_removal) {
        enqueue(queue, item, true);
    }
    ph_queue_release(queue, item);
    /* A failure may be reported inside ph_db_submit, so starting the next write here could recurse without a bound. */
    if (result == PH_OK) {
        ph_queue_start_writes(queue);
    }
    pthread_mutex_unlock(&queue->lock);

    if (complains) {
        ph_queue_log_error(queue, "queue-write-failed", &write->entry.id, &plan->error);
    } else if (result == PH_OK) {
        ph_problem_clear(queue->options.log, PH_PROBLEM_QUEUE_WRITES, NULL);
    }
    ph_buf_fini(&write->record);
    ph_arena_fini(&write->arena);
    free(write);
    ph_queue_call_waiters(ended);

    pthread_mutex_lock(&queue->lock);
    queue->completions--;
    if (result != PH_OK || queue->is_closing) {
        ph_cond_signal(&queue->writer_wakes);
    }
    pthread_mutex_unlock(&queue->lock);
}

static void submit(struct write *write)
{
    struct ph_journal *journal = write->queue->journal;
    struct ph_plan *plan = &write->plan;
    ph_arena_init(&write->arena, 1024);
    ph_plan_init(plan, &write->arena);
    int result = write->is_removal ? journal->ops->remove(journal, plan, &write->entry, &plan->error)
                                   : journal->ops->update(journal, plan, &write->entry, &plan->error);
    if (result == PH_OK) {
        ph_db_submit(write->queue->options.db, plan, complete, write);
    } else {
        complete(plan, result, write);
    }
}

void ph_queue_start_writes(struct ph_queue *queue)
{
    while (queue->writes_in_flight < IN_FLIGHT_MAX) {
        struct ph_heap_node *first = ph_heap_first(&queue->writes);
        if (first == NULL) {
            return;
        }
        if (!queue->is_closing && first->key > now_us()) {
            ph_cond_signal(&queue->writer_wakes); /* it may be waiting without a timeout */
            return;
        }
        struct ph_queue_item *item = PH_QUEUE_ITEM_OF(first, write);
        ph_heap_remove(&queue->writes, first);
        struct write *write = ph_alloc(sizeof *write);
        *write = (struct write){
            .queue = queue, .item = item, .is_removal = item->is_removed, .record = PH_BUF(SIZE_MAX)};
        write->entry = ph_queue_item_entry(item, &write->record);
        item->is_writing = true;
        queue->writes_in_flight++;
        pthread_mutex_unlock(&queue->lock);
        submit(write);
        pthread_mutex_lock(&queue->lock);
    }
}

/* ---- The thread ---- */

static void wait_for_turn(struct ph_queue *queue)
{
    const struct ph_heap_node *first = ph_heap_first(&queue->writes);
    const bool may_write = first != NULL && queue->writes_in_flight < IN_FLIGHT_MAX;
    (void)ph_cond_wait_until(&queue->writer_wakes, &queue->lock, may_write ? first->key : PH_NEVER);
}

static void run(void *arg)
{
    struct ph_queue *queue = arg;
    pthread_mutex_lock(&queue->lock);
    for (;;) {
        ph_queue_start_writes(queue);
        if (queue->is_closing && queue->writes_in_flight == 0 && queue->completions == 0) {
            break;
        }
        wait_for_turn(queue);
    }
    pthread_mutex_unlock(&queue->lock);
}

int ph_queue_writer_start(struct ph_queue *queue, struct ph_error *err)
{
    return ph_thread_start(&queue->writer, "queue-writer", run, queue, err);
}

void ph_queue_writer_stop(struct ph_queue *queue)
{
    if (!queue->writer.is_started) {
        return;
    }
    pthread_mutex_lock(&queue->lock);
    queue->is_closing = true;
    ph_cond_signal(&queue->writer_wakes);
    pthread_mutex_unlock(&queue->lock);
    ph_thread_join(&queue->writer);
}
