/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailboxes that the index has, those of them that wait, and the thread that looks at one after the other.
 *
 * A mailbox to which mail came is looked at behind its last UID; one from which mail went, from its beginning, and then not again before
 * RESTS times as long as that took, but for entries that are made once. Everything is looked at once after the start: nobody knows what a crash, or a command without a
 * server, has left.
 */
#include "mailbox/fts/text_index.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/problems.h"
#include "db/encryption.h"
#include "mailbox/fts/block_index.h"
#include "mailbox/fts/kept_texts.h"
#include "mailbox/fts/text_index-private.h"

enum {
    BUCKETS = 4096,
    DELAY_MS = 1000,       /* deliveries come together */
    START_DELAY_MS = 3000, /* a command is gone by then, and a server has more to do */
    RETRY_MS = 60 * 1000,
    PAUSE_POLL_MS = 50, /* for the flags that end a pause */
    SETTLE_MS = 100,    /* between tries, while somebody reads */
    RESTS = 50,
    KEPT_BYTES = 32 << 20,
    SLICE_US = 5000, /* of CPU, before a pause */
};

struct indexed {
    struct ph_map_node node;
    struct indexed *next_due; /* in the list of those that wait */
    struct ph_uuid mailbox;
    bool is_waiting;
    bool is_whole;     /* from the beginning */
    uint64_t due_us;   /* while it waits */
    uint64_t rests_us; /* until then not from the beginning again */
    uint32_t last;     /* behind it, entries are missing */
};

struct ph_text_index {
    struct ph_mailboxes *mailboxes;
    struct ph_text_entries *entries;
    struct ph_run_cache *kept;
    unsigned percent;
    struct ph_periodic *job;
    struct ph_text_walk walk;
    atomic_uint known; /* mailboxes; 0: nothing is noted */
    atomic_uint_fast64_t made;
    atomic_uint_fast64_t cpu_us;
    uint64_t slice_us; /* the thread's: of its CPU time when the last pause ended */

    pthread_mutex_t lock; /* for all below; held for moments */
    struct ph_cond is_idle;
    atomic_bool is_hurried; /* no pauses, no delays */
    bool is_renewed;        /* to be made anew */
    bool is_working;
    atomic_bool is_suspended;
    bool is_unsettled; /* what was removed is still in the log of the file */
    bool has_complained;
    unsigned waiting;
    struct indexed *due;
    struct ph_map indexed;
};

/* ---- The mailboxes, under the lock ---- */

static bool has_mailbox(const void *item, const void *key)
{
    const struct indexed *one = item;
    return ph_uuid_eq(&one->mailbox, key);
}

static struct indexed *find(const struct ph_text_index *index, const struct ph_uuid *mailbox)
{
    return ph_map_find(&index->indexed, ph_hash_uuid(mailbox), has_mailbox, mailbox);
}

static void put_due(struct ph_text_index *index, struct indexed *one, bool is_whole, unsigned delay_ms)
{
    uint64_t due_us = ph_now_us() + (uint64_t)delay_ms * 1000;
    one->is_whole |= is_whole;
    if (one->is_whole && due_us < one->rests_us) {
        due_us = one->rests_us;
    }
    if (one->is_waiting) {
        one->due_us = one->is_whole && one->due_us < one->rests_us ? one->rests_us : one->due_us;
        return;
    }
    one->is_waiting = true;
    one->due_us = due_us;
    one->next_due = index->due;
    index->due = one;
    index->waiting++;
    ph_periodic_wake(index->job);
}

static struct indexed *add(struct ph_text_index *index, const struct ph_uuid *mailbox)
{
    struct indexed *one = find(index, mailbox);
    if (one == NULL) {
        one = ph_zalloc(sizeof *one);
        one->mailbox = *mailbox;
        ph_map_add(&index->indexed, &one->node, ph_hash_uuid(mailbox));
        atomic_fetch_add(&index->known, 1);
    }
    return one;
}

/* One whose time has come, off the list; NULL: the next is due at *OUT_NEXT_US. */
static struct indexed *take_due(struct ph_text_index *index, uint64_t *out_next_us)
{
    uint64_t now_us = ph_now_us();
    *out_next_us = PH_NEVER;
    for (struct indexed **place = &index->due; *place != NULL; place = &(*place)->next_due) {
        struct indexed *one = *place;
        if (one->due_us <= now_us || index->is_hurried) {
            *place = one->next_due;
            one->is_waiting = false;
            index->waiting--;
            return one;
        }
        *out_next_us = one->due_us < *out_next_us ? one->due_us : *out_next_us;
    }
    return NULL;
}

void ph_text_index_note(struct ph_text_index *index, const struct ph_uuid *mailbox, bool is_less)
{
    if (index == NULL || atomic_load_explicit(&index->known, memory_order_relaxed) == 0) {
        return;
    }
    pthread_mutex_lock(&index->lock);
    struct indexed *one = find(index, mailbox);
    if (one != NULL) {
        put_due(index, one, is_less, DELAY_MS);
    }
    pthread_mutex_unlock(&index->lock);
}

void ph_text_index_want(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox)
{
    struct ph_text_index *index = mailboxes->texts;
    if (index != NULL) {
        pthread_mutex_lock(&index->lock);
        put_due(index, add(index, mailbox), true, 0);
        pthread_mutex_unlock(&index->lock);
    } else if (mailboxes->text_blocks != NULL) {
        ph_block_index_want(mailboxes->text_blocks, mailbox);
    }
}

/* ---- The job ---- */

/* Rests as long as the work done since the last rest asks, so that PERCENT of one processor is not passed. */
static bool went_on(void *ctx, unsigned made)
{
    struct ph_text_index *index = ctx;
    uint64_t now_us = ph_thread_cpu_us();
    uint64_t spent_us = now_us - index->slice_us;
    atomic_fetch_add(&index->made, made);
    if (spent_us >= SLICE_US) {
        atomic_store(&index->cpu_us, now_us);
        const uint64_t until_us = ph_now_us() + spent_us * (100 - index->percent) / index->percent;
        for (bool continues = true;
             continues && !index->is_hurried && !index->is_suspended && ph_now_us() < until_us;) {
            const uint64_t poll_us = ph_after_ms(PAUSE_POLL_MS);
            continues = ph_periodic_pause(index->job, poll_us < until_us ? poll_us : until_us);
        }
        index->slice_us = now_us;
    }
    return !ph_periodic_is_stopping(index->job) && !index->is_suspended;
}

/* Once until all is well again: what hinders one mailbox mostly hinders all. */
static void complain(struct ph_text_index *index, const struct ph_error *err)
{
    pthread_mutex_lock(&index->lock);
    bool is_first = !index->has_complained;
    index->has_complained = true;
    pthread_mutex_unlock(&index->lock);
    if (is_first) {
        struct ph_log_line line;
        ph_log_begin(&line, index->mailboxes->log, PH_LOG_WARNING, "text-index-trouble");
        ph_log_error(&line, err);
        ph_log_str(&line, "meanwhile", "searches scan the messages instead");
        ph_log_end(&line);
    }
}

/* So that a server that is stopped before it has come to them goes on with them. */
static void write_mailboxes(struct ph_text_index *index)
{
    struct ph_error ignored = {0};
    size_t count = 0;
    pthread_mutex_lock(&index->lock);
    struct ph_uuid *mailboxes = ph_alloc((atomic_load(&index->known) + (size_t)1) * sizeof *mailboxes);
    for (const struct indexed *one = ph_map_first(&index->indexed); one != NULL;
         one = ph_map_next(&index->indexed, &one->node)) {
        mailboxes[count++] = one->mailbox;
    }
    pthread_mutex_unlock(&index->lock);
    for (size_t i = 0; i < count; i++) {
        int result = ph_text_entries_begin(index->entries, &mailboxes[i], &ignored);
        if (ph_text_entries_commit(index->entries, result, &ignored) != PH_OK) {
            break; /* whoever searches them brings them back */
        }
    }
    free(mailboxes);
}

static int renew(struct ph_text_index *index, bool is_damaged, struct ph_error *err)
{
    int result = ph_text_entries_renew(index->entries, err);
    if (result != PH_OK) {
        complain(index, err);
        return result;
    }
    ph_log_event(index->mailboxes->log, is_damaged ? PH_LOG_WARNING : PH_LOG_INFO, "text-index-anew", "%s",
                 is_damaged
                     ? "the full-text index was damaged; searches scan the messages until it is rebuilt"
                     : "rebuilding the full-text index on request");
    write_mailboxes(index);
    pthread_mutex_lock(&index->lock);
    for (struct indexed *one = ph_map_first(&index->indexed); one != NULL;
         one = ph_map_next(&index->indexed, &one->node)) {
        one->rests_us = 0;
        put_due(index, one, true, 0);
    }
    pthread_mutex_unlock(&index->lock);
    return PH_OK;
}

/* With the lock; ONE may be gone afterwards. */
static void take_result(struct ph_text_index *index, struct indexed *one, int result, bool was_whole,
                        bool is_empty, uint64_t spent_us)
{
    if (result == PH_OK && is_empty && !one->is_waiting) {
        ph_map_remove(&index->indexed, &one->node);
        free(one);
        atomic_fetch_sub(&index->known, 1);
        return;
    }
    if (result == PH_OK) {
        index->has_complained = false;
    }
    if (was_whole) {
        one->rests_us = ph_now_us() + spent_us * RESTS;
    }
    if (result != PH_OK && !ph_periodic_is_stopping(index->job) && !index->is_hurried) {
        put_due(index, one, true, index->is_suspended ? 0 : RETRY_MS);
    }
}

static int look_at(struct ph_text_index *index, struct indexed *one, struct ph_error *err)
{
    struct ph_text_walk *walk = &index->walk;
    struct ph_uuid mailbox = one->mailbox;
    bool is_whole = one->is_whole;
    bool is_empty = false;
    uint32_t last = is_whole ? 0 : one->last;
    one->is_whole = false;
    pthread_mutex_unlock(&index->lock);
    uint64_t before_us = ph_thread_cpu_us();
    int result = ph_text_walk(walk, &mailbox, last, &last, &is_empty, err);
    if (result != PH_OK && result != PH_EBUSY && result != PH_ECORRUPT) {
        complain(index, err);
    }
    if (is_whole) {
        ph_run_cache_forget(index->kept, &mailbox); /* entries went, or came between others */
    }
    bool is_unsettled = is_whole && !ph_text_entries_settle(index->entries);
    uint64_t now_us = ph_thread_cpu_us();
    atomic_store(&index->cpu_us, now_us);
    pthread_mutex_lock(&index->lock);
    one->last = last;
    index->is_unsettled |= is_unsettled;
    take_result(index, one, result, is_whole, is_empty, now_us - before_us - walk->making_us);
    return result == PH_EBUSY ? PH_PERIODIC_IDLE : result;
}

/* Tries again what look_at could not do. */
static void settle(struct ph_text_index *index)
{
    pthread_mutex_unlock(&index->lock);
    bool is_settled = ph_text_entries_settle(index->entries);
    pthread_mutex_lock(&index->lock);
    index->is_unsettled = !is_settled;
    ph_periodic_set_next(index->job, ph_after_ms(is_settled ? 0 : SETTLE_MS));
}

/* Does one piece of work, and schedules the next. Called with the lock, which is released in the meantime. */
static int step(struct ph_text_index *index, struct ph_error *err)
{
    const bool is_damaged = ph_text_entries_is_damaged(index->entries);
    if (index->is_renewed || is_damaged) {
        index->is_renewed = false;
        index->is_working = true;
        pthread_mutex_unlock(&index->lock);
        const int result = renew(index, is_damaged, err);
        pthread_mutex_lock(&index->lock);
        ph_periodic_set_next(index->job,
                             ph_after_ms(ph_text_entries_is_damaged(index->entries) ? RETRY_MS : 0));
        return result;
    }
    uint64_t next_us;
    struct indexed *one = take_due(index, &next_us);
    index->is_working = one != NULL || index->is_unsettled;
    ph_periodic_set_next(index->job, one != NULL ? 0 : next_us);
    if (one != NULL) {
        return look_at(index, one, err);
    }
    if (index->is_unsettled) {
        settle(index);
    }
    return PH_PERIODIC_IDLE;
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_text_index *index = ctx;
    pthread_mutex_lock(&index->lock);
    index->is_working = false;
    const int result = index->is_suspended ? PH_PERIODIC_IDLE : step(index, err);
    if (!index->is_working) {
        ph_cond_broadcast(&index->is_idle);
    }
    pthread_mutex_unlock(&index->lock);
    return result;
}

struct ph_text_entries *ph_text_index_suspend(struct ph_text_index *index)
{
    pthread_mutex_lock(&index->lock);
    index->is_suspended = true;
    ph_periodic_wake(index->job);
    while (index->is_working) {
        ph_cond_wait(&index->is_idle, &index->lock);
    }
    pthread_mutex_unlock(&index->lock);
    return index->entries;
}

void ph_text_index_resume(struct ph_text_index *index)
{
    pthread_mutex_lock(&index->lock);
    index->is_suspended = false;
    ph_periodic_wake(index->job);
    pthread_mutex_unlock(&index->lock);
}

/* ---- Life ---- */

static int add_at_start(const struct ph_uuid *mailbox, void *ctx)
{
    struct ph_text_index *index = ctx;
    put_due(index, add(index, mailbox), true, START_DELAY_MS);
    return PH_OK;
}

static int start(struct ph_text_index *index, const char *path, struct ph_error *err)
{
    bool was_damaged = false;
    int result =
        ph_text_entries_open(path, ph_db_cipher(index->mailboxes->db), &index->entries, &was_damaged, err);
    if (result != PH_OK) {
        return result;
    }
    if (was_damaged) {
        ph_log_event(index->mailboxes->log, PH_LOG_WARNING, "text-index-anew",
                     "%s was damaged or had a different format version and is being rebuilt: searches "
                     "scan the messages until then",
                     path);
    }
    index->walk.entries = index->entries;
    pthread_mutex_lock(&index->lock);
    result = ph_text_entries_mailboxes(index->entries, add_at_start, index, err);
    pthread_mutex_unlock(&index->lock);
    if (result != PH_OK && result != PH_ECORRUPT) {
        return result;
    }
    return ph_periodic_start(index->job, err);
}

struct ph_text_index *ph_text_index_new(struct ph_mailboxes *mailboxes, const char *path, unsigned percent)
{
    struct ph_text_index *index = ph_zalloc(sizeof *index);
    struct ph_error err = {0};
    index->mailboxes = mailboxes;
    ph_map_init(&index->indexed, BUCKETS);
    index->kept = ph_run_cache_new(KEPT_BYTES);
    index->percent = percent == 0 || percent > 100 ? 100 : percent;
    pthread_mutex_init(&index->lock, NULL);
    ph_cond_init(&index->is_idle);
    index->walk.mailboxes = mailboxes;
    index->walk.ctx = index;
    index->walk.went_on = went_on;
    ph_text_entry_maker_init(&index->walk.maker, mailboxes);
    index->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "text-index", .runs_at_start = true, .run = run, .ctx = index, .log = mailboxes->log});
    if (start(index, path, &err) != PH_OK) {
        char text[sizeof err.text + 64];
        (void)snprintf(text, sizeof text, "the full-text index did not start: %s", err.text);
        ph_problem_raise(mailboxes->log, &(struct ph_problem){PH_PROBLEM_TEXT_INDEX, text});
        complain(index, &err);
        ph_text_index_free(&index);
    }
    return index;
}

void ph_text_index_free(struct ph_text_index **index)
{
    if (*index == NULL) {
        return;
    }
    ph_periodic_free(&(*index)->job);
    ph_text_entry_maker_fini(&(*index)->walk.maker);
    ph_map_fini(&(*index)->indexed, free);
    ph_text_entries_close(&(*index)->entries);
    ph_run_cache_free(&(*index)->kept);
    ph_cond_fini(&(*index)->is_idle);
    pthread_mutex_destroy(&(*index)->lock);
    free(*index);
    *index = NULL;
}

/* ---- For SEARCH ---- */

bool ph_text_index_is_by_id(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->text_blocks != NULL;
}

bool ph_text_index_scan(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                        struct ph_text_scan *scan, void (*each)(const struct ph_text_known *known, void *ctx),
                        void *ctx)
{
    return ph_block_index_scan(mailboxes->text_blocks, mailbox, scan, each, ctx);
}

static void scan_all(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     void (*each)(const struct ph_text_known *known, void *ctx), void *ctx)
{
    struct ph_arena arena;
    struct ph_text_scan scan = {.arena = &arena};
    ph_arena_init(&arena, 0);
    for (bool has_more = true; has_more;) {
        has_more = ph_text_index_scan(mailboxes, mailbox, &scan, each, ctx);
    }
    ph_arena_fini(&arena);
}

void ph_text_index_ask(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t first,
                       uint32_t last, void (*each)(const struct ph_text_known *known, void *ctx), void *ctx)
{
    struct ph_text_index *index = mailboxes->texts;
    struct ph_error err = {0};
    if (ph_text_index_is_by_id(mailboxes)) {
        scan_all(mailboxes, mailbox, each, ctx);
    }
    if (index == NULL) {
        return;
    }
    int result = ph_kept_texts_each(index->kept, index->entries, mailbox, first, last, each, ctx, &err);
    if (result == PH_ECORRUPT) {
        ph_periodic_wake(index->job); /* it rebuilds the index */
    } else if (result != PH_OK) {
        complain(index, &err);
    }
}

/* ---- For administrators ---- */

int ph_text_index_stats(struct ph_mailboxes *mailboxes, struct ph_text_index_stats *out_stats,
                        struct ph_error *err)
{
    struct ph_text_index *index = mailboxes->texts;
    struct ph_text_entries_stats entries = {0};
    if (mailboxes->text_blocks != NULL) {
        return ph_block_index_stats(mailboxes->text_blocks, true, out_stats, err);
    }
    *out_stats = (struct ph_text_index_stats){.is_on = index != NULL};
    if (index == NULL) {
        return PH_OK;
    }
    pthread_mutex_lock(&index->lock);
    out_stats->waiting = index->waiting + (index->is_working ? 1U : 0U);
    out_stats->waiting += index->is_renewed && out_stats->waiting == 0 ? 1U : 0U;
    pthread_mutex_unlock(&index->lock);
    /* Counted after the queue is read, so that the counts are final when nothing is waiting. */
    int result = ph_text_entries_stats(index->entries, &entries, err);
    out_stats->mailboxes = atomic_load(&index->known);
    out_stats->messages = entries.entries;
    out_stats->octets = entries.octets;
    out_stats->made = atomic_load(&index->made);
    out_stats->cpu_us = atomic_load(&index->cpu_us);
    return result == PH_ECORRUPT ? PH_OK : result;
}

int ph_text_index_progress(struct ph_mailboxes *mailboxes, struct ph_text_index_stats *out_stats,
                           struct ph_error *err)
{
    return mailboxes->text_blocks != NULL
               ? ph_block_index_stats(mailboxes->text_blocks, false, out_stats, err)
               : ph_text_index_stats(mailboxes, out_stats, err);
}

struct checking {
    struct ph_text_entries *entries;
    uint64_t damaged;
};

static int check_entry(const struct ph_text_entry *entry, void *ctx)
{
    struct checking *checking = ctx;
    struct ph_text_known known;
    checking->damaged += ph_text_entry_read(entry->uid, entry->octets, &known) ||
                                 ph_text_entry_is_outdated(entry->uid, entry->octets)
                             ? 0
                             : 1;
    return PH_OK;
}

static int check_mailbox(const struct ph_uuid *mailbox, void *ctx)
{
    struct checking *checking = ctx;
    struct ph_error ignored = {0};
    return ph_text_entries_each(checking->entries, mailbox, 0, UINT32_MAX, check_entry, checking, &ignored);
}

int ph_text_index_check(struct ph_mailboxes *mailboxes, uint64_t *out_damaged, struct ph_error *err)
{
    struct ph_text_index *index = mailboxes->texts;
    *out_damaged = 0;
    if (index == NULL) {
        return PH_OK;
    }
    struct checking checking = {.entries = index->entries};
    int result = ph_text_entries_mailboxes(index->entries, check_mailbox, &checking, err);
    *out_damaged = checking.damaged + (result == PH_ECORRUPT ? 1U : 0U);
    return result == PH_ECORRUPT ? PH_OK : result;
}

int ph_text_index_rebuild(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    struct ph_text_index *index = mailboxes->texts;
    if (mailboxes->text_blocks != NULL) {
        return ph_block_index_rebuild(mailboxes->text_blocks, err);
    }
    if (index == NULL) {
        return ph_fail(
            err, PH_EINVALID,
            "there is no full-text index: `search.index` is off, or the index file could not be created");
    }
    pthread_mutex_lock(&index->lock);
    index->is_renewed = true;
    ph_periodic_wake(index->job);
    pthread_mutex_unlock(&index->lock);
    return PH_OK;
}

void ph_text_index_settle(struct ph_mailboxes *mailboxes)
{
    struct ph_text_index *index = mailboxes->texts;
    if (index == NULL) {
        return;
    }
    pthread_mutex_lock(&index->lock);
    index->is_hurried = true;
    ph_periodic_wake(index->job);
    while (index->waiting > 0 || index->is_working || index->is_renewed) {
        ph_cond_wait(&index->is_idle, &index->lock);
    }
    index->is_hurried = false;
    pthread_mutex_unlock(&index->lock);
}
