/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queues of mailboxes that need a pass, and the thread that runs the passes within its share of one CPU.
 *
 * The owner of a local store knows every indexed mailbox and every change. It checks all of them after a start, and repeats a
 * pass that failed. A server of a shared store does not know which mailboxes others have indexed. After an expunge it has to read
 * the list of blocks, which is empty for most mailboxes. Those reads wait in the slow queue, so that one covers many expunges.
 * Work that such a server drops is requested again by the next search.
 */
#include <pthread.h>
#include <stdatomic.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/problems.h"
#include "db/encryption.h"
#include "mailbox/fts/block_pass.h"
#include "mailbox/fts/text_index-private.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/news.h"
#include "mailbox/view/views.h"

enum {
    ARRIVALS_PER_PASS =
        16, /* a pass rewrites the newest blocks; a search reads fewer messages in a few milliseconds */
    SHARED_MAX = 1 << 17,   /* mailboxes of a shared store in a queue, or remembered as searched */
    EXPUNGED_MAX = 1 << 20, /* ids in both queues */
    SLICE_US = 5000,        /* of CPU time between pauses */
    PAUSE_POLL_MS = 50,     /* for the flags that end a pause */
    DELAY_MS = 1000,        /* changes come together */
    START_DELAY_MS = 3000,  /* a command has ended by then, and a server has more to do */
    RETRY_MS = 60 * 1000,
    SLOW_DELAY_MS = 300 * 1000,
    SETTLE_MS = 100, /* between attempts to empty the WAL */
};
enum speed { FAST, SLOW, QUEUES };

/* The start of an item of a map by mailbox. */
struct keyed {
    struct ph_map_node node;
    struct ph_uuid mailbox;
};

struct indexed {
    struct keyed key;
    unsigned kinds;
    unsigned arrivals; /* since the last pass */
};

struct job {
    struct keyed key;
    struct job *next;
    uint64_t due_us;
    unsigned kinds;
    bool is_update; /* otherwise only EXPUNGED are removed */
    bool verifies;
    PH_ARRAY(struct ph_uuid) expunged;
};

/* First in, first out, with one job per mailbox. */
struct queue {
    struct ph_map jobs;
    struct job *first;
    struct job *last;
};

struct ph_text_index {
    struct ph_block_store store;
    unsigned percent;
    struct ph_periodic *thread;
    uint64_t slice_us; /* the thread's CPU time at the end of its last pause */
    atomic_uint_fast64_t made;
    atomic_uint_fast64_t cpu_us;
    atomic_bool has_indexed; /* spares deliveries the lock until the first search */
    atomic_bool has_warned;
    atomic_bool is_hurried; /* no pauses or delays */
    atomic_bool is_suspended;

    pthread_mutex_t lock; /* for all below */
    struct ph_cond is_idle;
    struct ph_map indexed;
    struct queue queues[QUEUES];
    size_t expunged_count;
    bool is_working;
    bool is_renewing;
    bool is_unsettled; /* removed blocks are still in the WAL */
};

struct ph_block_store *ph_text_index_store(struct ph_text_index *index)
{
    return &index->store;
}

static bool is_local(const struct ph_text_index *index)
{
    return index->store.file != NULL;
}

static void warn(struct ph_text_index *index, const struct ph_error *err)
{
    if (!atomic_exchange(&index->has_warned, true)) {
        struct ph_log_line line;
        ph_log_begin(&line, index->store.mailboxes->log, PH_LOG_WARNING, "text-index-trouble");
        ph_log_error(&line, err);
        ph_log_str(&line, "meanwhile", "searches scan the messages instead");
        ph_log_end(&line);
    }
}

void ph_text_index_note_error(struct ph_text_index *index, const struct ph_error *err)
{
    if (is_local(index) && ph_text_file_is_damaged(index->store.file)) {
        ph_periodic_wake(index->thread);
    } else {
        warn(index, err);
    }
}

/* ---- Mailboxes and queues, under the lock ---- */

static bool has_mailbox(const void *item, const void *key)
{
    return ph_uuid_eq(&((const struct keyed *)item)->mailbox, key);
}

static void *find(const struct ph_map *map, const struct ph_uuid *mailbox)
{
    return ph_map_find(map, ph_hash_uuid(mailbox), has_mailbox, mailbox);
}

static void *add(struct ph_map *map, const struct ph_uuid *mailbox, size_t size)
{
    struct keyed *item = ph_zalloc(size);
    item->mailbox = *mailbox;
    ph_map_add(map, &item->node, ph_hash_uuid(mailbox));
    return item;
}

static void add_indexed(struct ph_text_index *index, const struct ph_uuid *mailbox, unsigned kinds)
{
    if (!is_local(index) && index->indexed.count >= SHARED_MAX) {
        ph_map_fini(&index->indexed, free);
        index->indexed = (struct ph_map){0};
    }
    struct indexed *one = find(&index->indexed, mailbox);
    one = one != NULL ? one : add(&index->indexed, mailbox, sizeof *one);
    one->kinds |= kinds & PH_KINDS_ALL;
    atomic_store(&index->has_indexed, true);
}

static void job_free(void *item)
{
    struct job *job = item;
    ph_array_fini(&job->expunged);
    free(job);
}

/* Returns the job for MAILBOX, or NULL if the queue is full. */
static struct job *enqueue(struct ph_text_index *index, enum speed speed, const struct ph_uuid *mailbox,
                           unsigned delay_ms)
{
    struct queue *queue = &index->queues[speed];
    struct job *job = find(&queue->jobs, mailbox);
    if (job != NULL || (!is_local(index) && queue->jobs.count >= SHARED_MAX)) {
        return job;
    }
    job = add(&queue->jobs, mailbox, sizeof *job);
    job->due_us = ph_after_ms(delay_ms);
    if (queue->first == NULL) {
        queue->first = job;
        ph_periodic_wake_at(index->thread, index->is_hurried ? 0 : job->due_us);
    } else {
        queue->last->next = job;
    }
    queue->last = job;
    return job;
}

static struct job *enqueue_update(struct ph_text_index *index, enum speed speed,
                                  const struct ph_uuid *mailbox, unsigned delay_ms)
{
    struct job *job = enqueue(index, speed, mailbox, delay_ms);
    if (job != NULL) {
        job->is_update = true;
    }
    return job;
}

/* Returns the queue whose first job is due first, or NULL if both are empty. */
static struct queue *next_queue(struct ph_text_index *index)
{
    struct queue *fast = &index->queues[FAST];
    struct queue *slow = &index->queues[SLOW];
    if (slow->first == NULL) {
        return fast->first == NULL ? NULL : fast;
    }
    return fast->first != NULL && fast->first->due_us <= slow->first->due_us ? fast : slow;
}

static void note_expunged(struct ph_text_index *index, const struct ph_uuid *mailbox, enum speed speed,
                          const struct ph_view_event *event)
{
    struct job *job = enqueue(index, speed, mailbox, speed == FAST ? DELAY_MS : SLOW_DELAY_MS);
    if (job != NULL && (event->count == 0 || index->expunged_count + event->count > EXPUNGED_MAX)) {
        job->is_update |= speed == FAST;
        return;
    }
    for (size_t i = 0; job != NULL && i < event->count; i++) {
        ph_array_push(&job->expunged, event->items[i].id);
        index->expunged_count++;
    }
}

/* ---- Requests ---- */

void ph_text_index_note(struct ph_text_index *index, const struct ph_uuid *mailbox,
                        const struct ph_view_event *event)
{
    if (index == NULL || event->kind == PH_VIEW_FLAGGED || event->kind == PH_VIEW_RIGHTS ||
        (is_local(index) ? !atomic_load_explicit(&index->has_indexed, memory_order_relaxed)
                         : event->kind != PH_VIEW_EXPUNGED || event->count == 0)) {
        return;
    }
    pthread_mutex_lock(&index->lock);
    struct indexed *one = find(&index->indexed, mailbox);
    if (event->kind == PH_VIEW_EXPUNGED && (one != NULL || !is_local(index))) {
        note_expunged(index, mailbox, one != NULL ? FAST : SLOW, event);
    } else if (one != NULL && (event->kind != PH_VIEW_ADDED || ++one->arrivals >= ARRIVALS_PER_PASS)) {
        (void)enqueue_update(index, FAST, mailbox, DELAY_MS);
    }
    pthread_mutex_unlock(&index->lock);
}

static void want(struct ph_text_index *index, const struct ph_uuid *mailbox, unsigned kinds, bool verifies)
{
    pthread_mutex_lock(&index->lock);
    add_indexed(index, mailbox, kinds);
    struct job *job = enqueue_update(index, FAST, mailbox, is_local(index) ? 0 : DELAY_MS);
    if (job != NULL) {
        job->kinds |= kinds;
        job->verifies |= verifies;
    }
    pthread_mutex_unlock(&index->lock);
}

void ph_text_index_want(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, unsigned kinds)
{
    if (mailboxes->texts != NULL) {
        want(mailboxes->texts, mailbox, kinds, false);
    }
}

void ph_text_index_note_damaged(struct ph_text_index *index, const struct ph_uuid *mailbox)
{
    want(index, mailbox, 0, true);
}

void ph_text_index_note_searched(struct ph_text_index *index, const struct ph_uuid *mailbox)
{
    if (!is_local(index)) {
        pthread_mutex_lock(&index->lock);
        add_indexed(index, mailbox, 0);
        pthread_mutex_unlock(&index->lock);
    }
}

bool ph_text_index_may_have(struct ph_text_index *index, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&index->lock);
    const bool may_have = !is_local(index) || find(&index->indexed, mailbox) != NULL;
    pthread_mutex_unlock(&index->lock);
    return may_have;
}

void ph_text_index_count(struct ph_text_index *index, struct ph_text_index_stats *out_stats)
{
    pthread_mutex_lock(&index->lock);
    *out_stats = (struct ph_text_index_stats){
        .is_on = true,
        .mailboxes = is_local(index) ? index->indexed.count : 0,
        .waiting = index->queues[FAST].jobs.count + (is_local(index) ? index->queues[SLOW].jobs.count : 0) +
                   (index->is_working || index->is_renewing || index->is_unsettled ? 1U : 0U),
        .made = index->made,
        .cpu_us = index->cpu_us,
    };
    pthread_mutex_unlock(&index->lock);
}

static void set_flag(struct ph_text_index *index, atomic_bool *flag, bool value)
{
    atomic_store(flag, value);
    ph_periodic_wake(index->thread);
}

void ph_text_index_renew(struct ph_text_index *index)
{
    pthread_mutex_lock(&index->lock);
    index->is_renewing = true;
    ph_periodic_wake(index->thread);
    pthread_mutex_unlock(&index->lock);
}

void ph_text_index_suspend(struct ph_text_index *index)
{
    pthread_mutex_lock(&index->lock);
    set_flag(index, &index->is_suspended, true);
    while (index->is_working) {
        ph_cond_wait(&index->is_idle, &index->lock);
    }
    pthread_mutex_unlock(&index->lock);
}

void ph_text_index_resume(struct ph_text_index *index)
{
    set_flag(index, &index->is_suspended, false);
}

void ph_text_index_settle(struct ph_mailboxes *mailboxes)
{
    struct ph_text_index *index = mailboxes->texts;
    if (index == NULL) {
        return;
    }
    pthread_mutex_lock(&index->lock);
    for (const struct indexed *one = ph_map_first(&index->indexed); one != NULL;
         one = ph_map_next(&index->indexed, &one->key.node)) {
        if (one->arrivals > 0) {
            (void)enqueue_update(index, FAST, &one->key.mailbox, 0);
        }
    }
    set_flag(index, &index->is_hurried, true);
    while (next_queue(index) != NULL || index->is_working || index->is_renewing || index->is_unsettled) {
        ph_cond_wait(&index->is_idle, &index->lock);
    }
    index->is_hurried = false;
    pthread_mutex_unlock(&index->lock);
}

/* ---- The thread ---- */

/* Counts the work done, and pauses long enough to stay within the share of CPU time. */
static bool report(void *ctx, unsigned made)
{
    struct ph_text_index *index = ctx;
    const uint64_t cpu_us = ph_thread_cpu_us();
    const uint64_t spent_us = cpu_us - index->slice_us;
    index->made += made;
    index->cpu_us = cpu_us;
    if (spent_us >= SLICE_US) {
        const uint64_t until_us = ph_now_us() + (spent_us * (100 - index->percent) / index->percent);
        for (bool continues = true;
             continues && !index->is_hurried && !index->is_suspended && ph_now_us() < until_us;) {
            const uint64_t poll_us = ph_after_ms(PAUSE_POLL_MS);
            continues = ph_periodic_pause(index->thread, poll_us < until_us ? poll_us : until_us);
        }
        index->slice_us = cpu_us;
    }
    return !ph_periodic_is_stopping(index->thread) && !index->is_suspended;
}

static int run_pass(struct ph_text_index *index, struct job *job, struct ph_block_pass *pass,
                    struct ph_error *err)
{
    struct ph_text_file *file = index->store.file;
    if (!job->is_update) {
        return ph_block_pass_remove(pass, job->expunged.items, job->expunged.count, err);
    }
    /* Recorded first, so that a restart continues the work. */
    int result = file != NULL && pass->kinds != 0
                     ? ph_text_file_put_mailbox(file, &pass->mailbox, pass->kinds, err)
                     : PH_OK;
    result = result == PH_OK ? ph_block_pass_update(pass, err) : result;
    return result == PH_OK && file != NULL && pass->is_empty
               ? ph_text_file_put_mailbox(file, &pass->mailbox, 0, err)
               : result;
}

/* Runs the first job of QUEUE. Releases the lock while it works. */
static int run_job(struct ph_text_index *index, struct queue *queue, struct ph_error *err)
{
    struct job *job = queue->first;
    struct ph_block_pass pass = {.store = &index->store,
                                 .mailbox = job->key.mailbox,
                                 .report = report,
                                 .ctx = index,
                                 .kinds = job->kinds,
                                 .verifies = job->verifies};
    struct indexed *one = is_local(index) ? find(&index->indexed, &pass.mailbox) : NULL;
    if (one != NULL && job->is_update) {
        pass.kinds |= one->kinds;
        one->arrivals = 0;
    }
    queue->first = job->next;
    ph_map_remove(&queue->jobs, &job->key.node);
    index->expunged_count -= job->expunged.count;
    pthread_mutex_unlock(&index->lock);
    const int result = run_pass(index, job, &pass, err);
    job_free(job);
    if (result == PH_OK) {
        index->has_warned = false;
    } else if (result != PH_EBUSY) {
        ph_text_index_note_error(index, err);
    }
    pthread_mutex_lock(&index->lock);
    index->is_unsettled |= is_local(index) && pass.has_removed;
    if (one != NULL && result != PH_OK && !index->is_hurried) {
        const bool is_prompt = result == PH_EBUSY || result == PH_ECORRUPT;
        (void)enqueue_update(index, is_prompt ? FAST : SLOW, &pass.mailbox, is_prompt ? DELAY_MS : RETRY_MS);
    } else if (one != NULL && pass.is_empty && find(&index->queues[FAST].jobs, &pass.mailbox) == NULL) {
        ph_map_remove(&index->indexed, &one->key.node);
        free(one);
    }
    return result == PH_EBUSY ? PH_PERIODIC_IDLE : result;
}

/* Replaces the file, and queues all its mailboxes. Releases the lock while it works. */
static int renew(struct ph_text_index *index, struct ph_error *err)
{
    const bool is_damaged = ph_text_file_is_damaged(index->store.file);
    PH_ARRAY(struct indexed) all = {0};
    for (const struct indexed *one = ph_map_first(&index->indexed); one != NULL;
         one = ph_map_next(&index->indexed, &one->key.node)) {
        ph_array_push(&all, *one);
        (void)enqueue_update(index, FAST, &one->key.mailbox, 0);
    }
    index->is_renewing = false;
    pthread_mutex_unlock(&index->lock);
    int result = ph_text_file_renew(index->store.file, err);
    for (size_t i = 0; result == PH_OK && i < all.count; i++) {
        result =
            ph_text_file_put_mailbox(index->store.file, &all.items[i].key.mailbox, all.items[i].kinds, err);
    }
    ph_array_fini(&all);
    if (result == PH_OK) {
        ph_log_event(
            index->store.mailboxes->log, is_damaged ? PH_LOG_WARNING : PH_LOG_INFO, "text-index-anew", "%s",
            is_damaged ? "the full-text index was damaged; searches scan the messages until it is rebuilt"
                       : "rebuilding the full-text index on request");
    } else {
        warn(index, err);
    }
    pthread_mutex_lock(&index->lock);
    return result;
}

/* Does one piece of work, and sets *OUT_NEXT_US for the next. Called with the lock. */
static int step(struct ph_text_index *index, uint64_t *out_next_us, struct ph_error *err)
{
    int result = PH_PERIODIC_IDLE;
    struct queue *queue = next_queue(index);
    if (is_local(index) && (index->is_renewing || ph_text_file_is_damaged(index->store.file))) {
        result = renew(index, err);
        *out_next_us = ph_after_ms(result == PH_OK ? 0 : RETRY_MS);
        return result;
    }
    if (queue != NULL && (queue->first->due_us <= ph_now_us() || index->is_hurried)) {
        result = run_job(index, queue, err);
    }
    if (index->is_unsettled) {
        pthread_mutex_unlock(&index->lock);
        const bool is_settled = ph_text_file_settle(index->store.file);
        pthread_mutex_lock(&index->lock);
        index->is_unsettled = !is_settled;
    }
    queue = next_queue(index);
    *out_next_us = queue == NULL ? PH_NEVER : index->is_hurried ? 0 : queue->first->due_us;
    if (index->is_unsettled && *out_next_us > ph_after_ms(SETTLE_MS)) {
        *out_next_us = ph_after_ms(SETTLE_MS);
    }
    return result;
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_text_index *index = ctx;
    uint64_t next_us = PH_NEVER;
    (void)ph_db_set_bulk(true);
    pthread_mutex_lock(&index->lock);
    index->is_working = true;
    const int result = index->is_suspended ? PH_PERIODIC_IDLE : step(index, &next_us, err);
    index->is_working = false;
    ph_periodic_set_next(index->thread, next_us);
    ph_cond_broadcast(&index->is_idle);
    pthread_mutex_unlock(&index->lock);
    return result;
}

/* ---- Life ---- */

static void add_at_start(const struct ph_uuid *mailbox, unsigned kinds, void *ctx)
{
    add_indexed(ctx, mailbox, kinds);
    (void)enqueue_update(ctx, SLOW, mailbox, START_DELAY_MS);
}

static int open_file(struct ph_text_index *index, const char *path, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = index->store.mailboxes;
    bool was_damaged = false;
    int result = ph_text_file_open(path, ph_db_cipher(mailboxes->db), &index->store.file, &was_damaged, err);
    if (result != PH_OK) {
        return result;
    }
    if (was_damaged) {
        ph_log_event(mailboxes->log, PH_LOG_WARNING, "text-index-anew",
                     "%s was damaged or had a different format version and is being rebuilt: searches "
                     "scan the messages until then",
                     path);
    }
    result = ph_text_file_mailboxes(index->store.file, add_at_start, index, err);
    return result == PH_ECORRUPT ? PH_OK : result;
}

struct ph_text_index *ph_text_index_new(struct ph_mailboxes *mailboxes, const char *path, unsigned percent)
{
    struct ph_text_index *index = ph_zalloc(sizeof *index);
    struct ph_error err = {0};
    const bool has_file = mailboxes->caps.sees_all_changes;
    ph_block_store_init(&index->store, mailboxes);
    index->percent = percent == 0 || percent > 100 ? 100 : percent;
    pthread_mutex_init(&index->lock, NULL);
    ph_cond_init(&index->is_idle);
    index->thread = ph_periodic_new(&(struct ph_periodic_options){
        .name = "text-index", .runs_at_start = has_file, .run = run, .ctx = index, .log = mailboxes->log});
    if ((has_file && open_file(index, path, &err) != PH_OK) ||
        ph_periodic_start(index->thread, &err) != PH_OK) {
        char text[sizeof err.text + 64];
        (void)snprintf(text, sizeof text, "the full-text index did not start: %s", err.text);
        ph_problem_raise(mailboxes->log, &(struct ph_problem){PH_PROBLEM_TEXT_INDEX, text});
        warn(index, &err);
        ph_text_index_free(&index);
    }
    return index;
}

void ph_text_index_free(struct ph_text_index **index)
{
    struct ph_text_index *one = *index;
    if (one == NULL) {
        return;
    }
    ph_periodic_free(&one->thread);
    *index = NULL;
    for (unsigned i = 0; i < QUEUES; i++) {
        ph_map_fini(&one->queues[i].jobs, job_free);
    }
    ph_map_fini(&one->indexed, free);
    ph_block_store_fini(&one->store);
    ph_cond_fini(&one->is_idle);
    pthread_mutex_destroy(&one->lock);
    free(one);
}
