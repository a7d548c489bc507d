/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/counts/recounts.h"

#include <pthread.h>

#include "base/fair_queue.h"
#include "base/jobs.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/thread.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/owner.h"
#include "net/pool.h"

enum { THREADS = 4, QUEUE_MAX = 1024 };

struct recount {
    struct ph_map_node node;
    struct ph_job job;
    struct ph_recounts *recounts;
    uint64_t brief_end_us; /* monotonic */
    bool is_full;
    unsigned references; /* this and the next three: under the lock */
    bool is_done;
    int result;
    struct ph_error error;
    size_t user_len;
    char user[];
};

struct ph_recounts {
    struct ph_mailboxes *mailboxes;
    atomic_bool stop;
    pthread_mutex_t lock;
    struct ph_cond done;
    struct ph_map running;
    struct ph_jobs *jobs; /* started on first use */
};

struct ph_recounts *ph_recounts_new(struct ph_mailboxes *mailboxes)
{
    struct ph_recounts *recounts = ph_zalloc(sizeof *recounts);
    recounts->mailboxes = mailboxes;
    pthread_mutex_init(&recounts->lock, NULL);
    ph_cond_init(&recounts->done);
    return recounts;
}

void ph_recounts_free(struct ph_recounts **recounts)
{
    if (*recounts == NULL) {
        return;
    }
    atomic_store(&(*recounts)->stop, true);
    if ((*recounts)->jobs != NULL) {
        ph_jobs_free(&(*recounts)->jobs);
    }
    ph_map_fini(&(*recounts)->running, NULL);
    ph_cond_fini(&(*recounts)->done);
    pthread_mutex_destroy(&(*recounts)->lock);
    free(*recounts);
    *recounts = NULL;
}

/* Between 14 and 21 days, so that accounts that were first counted together are not counted again together. */
bool ph_recount_is_due(const struct ph_count_snapshot *snapshot)
{
    const uint64_t interval_us =
        14 * PH_COUNT_DAY_US + ph_count_key(&snapshot->account) % (7 * PH_COUNT_DAY_US);
    return ph_real_us(snapshot->mailboxes->clock) > snapshot->built_us + interval_us;
}

static struct ph_id user_of(const struct recount *recount)
{
    return ph_id_stored(ph_bytes_of(recount->user, recount->user_len));
}

static int update(const struct recount *recount, struct ph_error *err)
{
    const atomic_bool *stop = &recount->recounts->stop;
    struct ph_count_snapshot snapshot;
    ph_count_snapshot_init(&snapshot, recount->recounts->mailboxes, user_of(recount));
    int result = ph_count_snapshot_load(&snapshot, NULL, 0, err);
    if (result == PH_OK) {
        result = recount->is_full || ph_recount_is_due(&snapshot)
                     ? PH_COUNT_NEEDS_BUILD
                     : ph_count_snapshot_follow(&snapshot, false, stop, err);
    }
    if (result == PH_COUNT_NEEDS_BUILD) {
        result = ph_count_snapshot_build(&snapshot, stop, err);
    } else if (result == PH_OK) {
        result = ph_count_snapshot_save(&snapshot, err);
    }
    ph_count_snapshot_fini(&snapshot);
    return result;
}

/* With the lock. */
static void unref(struct recount *recount)
{
    if (--recount->references == 0) {
        free(recount);
    }
}

/* Does the work and wakes the waiting callers. */
static void complete(struct recount *recount)
{
    struct ph_recounts *recounts = recount->recounts;
    struct ph_error error = {0};
    int result = atomic_load(&recounts->stop) ? ph_fail(&error, PH_EUNAVAILABLE, "the server is stopping")
                                              : update(recount, &error);
    if (result != PH_OK && !atomic_load(&recounts->stop)) {
        struct ph_log_line line;
        ph_log_begin(&line, recounts->mailboxes->log, PH_LOG_WARNING, "recount-failed");
        ph_log_bytes(&line, "user", ph_owner_address(recounts->mailboxes, user_of(recount)));
        ph_log_error(&line, &error);
        ph_log_end(&line);
    }
    pthread_mutex_lock(&recounts->lock);
    recount->is_done = true;
    recount->result = result;
    recount->error = error;
    ph_map_remove(&recounts->running, &recount->node);
    ph_cond_broadcast(&recounts->done);
    pthread_mutex_unlock(&recounts->lock);
}

static void run(struct ph_job *job)
{
    struct recount *recount = (struct recount *)(void *)((char *)job - offsetof(struct recount, job));
    struct ph_recounts *recounts = recount->recounts;
    complete(recount);
    pthread_mutex_lock(&recounts->lock);
    unref(recount);
    pthread_mutex_unlock(&recounts->lock);
}

static bool has_user(const void *item, const void *user)
{
    return ph_id_eq(user_of(item), *(const struct ph_id *)user);
}

/* With the lock. The one reference belongs to the thread that does the work. */
static struct recount *add(struct ph_recounts *recounts, struct ph_id user, bool is_full)
{
    struct recount *recount = ph_zalloc(sizeof *recount + user.text.len);
    memcpy(recount->user, user.text.ptr, user.text.len);
    recount->user_len = user.text.len;
    recount->job.run = run;
    recount->recounts = recounts;
    recount->is_full = is_full;
    recount->references = 1;
    recount->brief_end_us = ph_after_ms(PH_RECOUNT_BRIEF_MS);
    ph_map_add(&recounts->running, &recount->node, ph_hash_bytes(user.text));
    return recount;
}

/* With the lock. Returns false, and frees RECOUNT, if there is no room for it. */
static bool submit(struct ph_recounts *recounts, struct recount *recount)
{
    struct ph_error ignored;
    const struct ph_owners owners =
        ph_owners_of_user(ph_owner_address(recounts->mailboxes, user_of(recount)));
    if ((recounts->jobs != NULL ||
         ph_jobs_new(THREADS, QUEUE_MAX, "ph-recount", &recounts->jobs, &ignored) == PH_OK) &&
        ph_jobs_submit_for(recounts->jobs, &recount->job, &owners) == PH_OK) {
        return true;
    }
    ph_map_remove(&recounts->running, &recount->node);
    free(recount);
    return false;
}

/* With the lock. */
static int await(struct recount *recount, enum ph_recount_wait wait, struct ph_error *err)
{
    struct ph_recounts *recounts = recount->recounts;
    bool is_over = wait == PH_RECOUNT_NO_WAIT;
    while (!recount->is_done && !is_over) {
        is_over = !ph_cond_wait_until(&recounts->done, &recounts->lock,
                                      wait == PH_RECOUNT_UNTIL_DONE ? PH_NEVER : recount->brief_end_us);
    }
    if (!recount->is_done) {
        return PH_COUNT_NEEDS_TIME;
    }
    return recount->result == PH_OK ? PH_OK : ph_fail(err, recount->result, "%s", recount->error.text);
}

int ph_recounts_run(struct ph_recounts *recounts, struct ph_id user, bool is_full, enum ph_recount_wait wait,
                    struct ph_error *err)
{
    int result = PH_COUNT_NEEDS_TIME;
    ph_pool_blocking_begin();
    pthread_mutex_lock(&recounts->lock);
    struct recount *recount = ph_map_find(&recounts->running, ph_hash_bytes(user.text), has_user, &user);
    const bool is_new = recount == NULL;
    recount = is_new ? add(recounts, user, is_full) : recount;
    if (is_new && wait == PH_RECOUNT_UNTIL_DONE) {
        pthread_mutex_unlock(&recounts->lock);
        complete(recount);
        pthread_mutex_lock(&recounts->lock);
        result = await(recount, wait, err);
        unref(recount);
    } else if (!is_new || submit(recounts, recount)) {
        recount->references++;
        result = await(recount, wait, err);
        unref(recount);
    }
    pthread_mutex_unlock(&recounts->lock);
    ph_pool_blocking_end();
    return result;
}
