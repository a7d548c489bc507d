/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The background job of the change log. It logs changes again that a reader may have passed before they became visible, and
 * it measures Cassandra's clock. The queue is in memory: it is written out at shutdown, and lost in a crash.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/changes/log-private.h"

enum { QUEUED_CHANGES_MAX = 500 * 1000, SECOND_US = 1000 * 1000, DELAY_US = 60 * SECOND_US };

struct ph_change_followup {
    struct ph_change_followup *next;
    enum ph_change_followup_kind kind;
    struct ph_uuid account;
    uint64_t time_us;
    uint64_t due_us; /* monotonic */
    size_t count;
    struct ph_change changes[];
};

/* Called with the lock. */
static void push(struct ph_change_log *log, struct ph_change_followup *followup, bool is_delayed)
{
    struct ph_change_followups *queue = is_delayed ? &log->delayed : &log->immediate;
    followup->next = NULL;
    followup->due_us = ph_mono_us(&ph_clock_system) + (is_delayed ? DELAY_US : 0);
    *(queue->first == NULL ? &queue->first : &queue->last->next) = followup;
    queue->last = followup;
    log->queued_changes += followup->count;
}

/* Returns the next follow-up that is due at NOW_US, or NULL. Called with the lock. */
static struct ph_change_followup *pop(struct ph_change_log *log, uint64_t now_us)
{
    const bool is_due = log->delayed.first != NULL && log->delayed.first->due_us <= now_us;
    struct ph_change_followups *queue = is_due ? &log->delayed : &log->immediate;
    struct ph_change_followup *followup = queue->first;
    if (followup != NULL) {
        queue->first = followup->next;
        log->queued_changes -= followup->count;
    }
    return followup;
}

void ph_change_followup_add(struct ph_change_log *log, enum ph_change_followup_kind kind,
                            const struct ph_uuid *account, uint64_t time_us, const struct ph_change *changes,
                            size_t count)
{
    struct ph_change_followup *followup = ph_zalloc(sizeof *followup + (count * sizeof *changes));
    followup->kind = kind;
    followup->account = *account;
    followup->time_us = time_us;
    followup->count = count;
    for (size_t i = 0; i < count; i++) {
        followup->changes[i] = changes[i];
        followup->changes[i].is_repeat = true;
    }
    pthread_mutex_lock(&log->lock);
    if (log->queued_changes + count <= QUEUED_CHANGES_MAX) {
        push(log, followup, kind != PH_FOLLOWUP_SLOW);
        ph_periodic_wake_at(log->job, followup->due_us);
    } else {
        log->dropped_changes += count;
        free(followup);
    }
    pthread_mutex_unlock(&log->lock);
}

/* Finds out whether a reader's floor can be above the entry. */
static int check_buried(struct ph_change_log *log, const struct ph_change_followup *followup,
                        bool *out_is_buried, struct ph_error *err)
{
    struct ph_change_window window = {.lane = log->local_lane};
    const int result = ph_store_change_log_newest(log->mailboxes->db, &followup->account, followup->time_us,
                                                  &window, 1, err);
    *out_is_buried = window.count == PH_CHANGE_LOG_WINDOW;
    return result;
}

static int catch_up(struct ph_change_log *log, const struct ph_change_followup *followup,
                    struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_uuid *ids = ph_alloc((followup->count + 1) * sizeof *ids);
    for (size_t i = 0; i < followup->count; i++) {
        ids[i] = followup->changes[i].message;
    }
    return ph_store_change_log_catch_up(log->mailboxes->db, ids, followup->count, NULL, err);
}

/* A write with an unknown outcome may be on a single replica, and become visible only after this server has settled it or stopped.
 * So the readers, who may be the first to see it, settle it too. */
static int perform(struct ph_change_log *log, const struct ph_change_followup *followup, struct ph_error *err)
{
    bool is_needed = true;
    if (followup->kind == PH_FOLLOWUP_SLOW) {
        PH_TRY(check_buried(log, followup, &is_needed, err));
    } else if (followup->kind == PH_FOLLOWUP_REPLICATION) {
        PH_TRY(catch_up(log, followup, err));
    }
    return is_needed ? ph_change_log_write(log, &followup->account, followup->changes, followup->count,
                                           followup->kind == PH_FOLLOWUP_UNKNOWN, err)
                     : PH_OK;
}

/* Called with the lock. */
static void report_dropped(struct ph_change_log *log)
{
    if (log->dropped_changes > 0) {
        ph_log_event(log->mailboxes->log, PH_LOG_ERROR, "change-log-incomplete",
                     "%zu delayed changes could not be logged again: JMAP clients may not see them",
                     log->dropped_changes);
        log->dropped_changes = 0;
    }
}

/* Runs what is queued without waiting for its time, until the first failure or until the job is overdue. */
static void drain(void *ctx)
{
    struct ph_change_log *log = ctx;
    bool has_failed = false;
    pthread_mutex_lock(&log->lock);
    for (struct ph_change_followup *followup = pop(log, UINT64_MAX); followup != NULL;
         followup = pop(log, UINT64_MAX)) {
        pthread_mutex_unlock(&log->lock);
        has_failed = has_failed || ph_periodic_is_overdue(log->job) ||
                     perform(log, followup, &(struct ph_error){0}) != PH_OK;
        pthread_mutex_lock(&log->lock);
        log->dropped_changes += has_failed ? followup->count : 0;
        free(followup);
    }
    report_dropped(log);
    pthread_mutex_unlock(&log->lock);
}

/* Called with the lock, which is released in the meantime. */
static int perform_or_delay(struct ph_change_log *log, struct ph_change_followup *followup,
                            struct ph_error *err)
{
    pthread_mutex_unlock(&log->lock);
    const int result = perform(log, followup, err);
    pthread_mutex_lock(&log->lock);
    if (result == PH_OK) {
        free(followup);
    } else {
        push(log, followup, true);
    }
    return result;
}

/* Refreshes the log or performs one follow-up. */
static int run(void *ctx, struct ph_error *err)
{
    struct ph_change_log *log = ctx;
    const uint64_t now_us = ph_now_us();
    int result = PH_PERIODIC_IDLE;
    if (now_us >= log->refresh_us) {
        result = ph_change_log_refresh(log, err); /* after a failure, the last measurement stays valid */
        log->refresh_us = ph_now_us() + DELAY_US;
        pthread_mutex_lock(&log->lock);
        report_dropped(log);
    } else {
        pthread_mutex_lock(&log->lock);
        struct ph_change_followup *followup = pop(log, now_us);
        result = followup == NULL ? result : perform_or_delay(log, followup, err);
    }
    const struct ph_change_followup *next =
        log->immediate.first != NULL ? log->immediate.first : log->delayed.first;
    ph_periodic_set_next(log->job,
                         next != NULL && next->due_us < log->refresh_us ? next->due_us : log->refresh_us);
    pthread_mutex_unlock(&log->lock);
    return result;
}

int ph_change_followup_start(struct ph_change_log *log, struct ph_error *err)
{
    log->refresh_us = ph_now_us() + DELAY_US;
    log->job = ph_periodic_new(&(struct ph_periodic_options){.name = "change-log",
                                                             .interval_ms = DELAY_US / 1000,
                                                             .run = run,
                                                             .finish = drain,
                                                             .ctx = log,
                                                             .log = log->mailboxes->log});
    return ph_periodic_start(log->job, err);
}
