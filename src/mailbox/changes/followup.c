/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The background thread of the change log. It logs changes again that a reader may have passed before they became visible, and
 * it measures Cassandra's clock. The queue is in memory: it is written out at shutdown, and lost in a crash.
 */
#include <stdlib.h>
#include <time.h>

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
        pthread_cond_signal(&log->wake);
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
    struct ph_uuid *ids = ph_alloc((followup->count + 1) * sizeof *ids);
    for (size_t i = 0; i < followup->count; i++) {
        ids[i] = followup->changes[i].message;
    }
    const int result = ph_store_change_log_catch_up(log->mailboxes->db, ids, followup->count, NULL, err);
    free(ids);
    return result;
}

static int perform(struct ph_change_log *log, const struct ph_change_followup *followup)
{
    struct ph_error err = {0};
    bool is_needed = true;
    int result = PH_OK;
    if (followup->kind == PH_FOLLOWUP_SLOW) {
        result = check_buried(log, followup, &is_needed, &err);
    } else if (followup->kind == PH_FOLLOWUP_REPLICATION) {
        result = catch_up(log, followup, &err);
    }
    return result == PH_OK && is_needed
               ? ph_change_log_write(log, &followup->account, followup->changes, followup->count, &err)
               : result;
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

/* Runs what is queued without waiting for its time, until the first failure. Called with the lock. */
static void drain(struct ph_change_log *log)
{
    bool has_failed = false;
    for (struct ph_change_followup *followup = pop(log, UINT64_MAX); followup != NULL;
         followup = pop(log, UINT64_MAX)) {
        pthread_mutex_unlock(&log->lock);
        has_failed = has_failed || perform(log, followup) != PH_OK;
        pthread_mutex_lock(&log->lock);
        log->dropped_changes += has_failed ? followup->count : 0;
        free(followup);
    }
    report_dropped(log);
}

/* Called with the lock, which is released in the meantime. */
static void perform_or_delay(struct ph_change_log *log, struct ph_change_followup *followup)
{
    pthread_mutex_unlock(&log->lock);
    const int result = perform(log, followup);
    pthread_mutex_lock(&log->lock);
    if (result == PH_OK) {
        free(followup);
    } else {
        push(log, followup, true);
    }
}

/* Called with the lock. */
static void wait_until(struct ph_change_log *log, uint64_t until_us)
{
    if (log->delayed.first != NULL && log->delayed.first->due_us < until_us) {
        until_us = log->delayed.first->due_us;
    }
    const struct timespec until = {(time_t)(until_us / SECOND_US), (long)(until_us % SECOND_US * 1000)};
    (void)pthread_cond_timedwait(&log->wake, &log->lock, &until);
}

void *ph_change_followup_run(void *arg)
{
    pthread_setname_np(pthread_self(), "change-log");
    struct ph_change_log *log = arg;
    uint64_t refresh_us = ph_mono_us(&ph_clock_system) + DELAY_US;
    pthread_mutex_lock(&log->lock);
    while (!log->is_stopping) {
        const uint64_t now_us = ph_mono_us(&ph_clock_system);
        struct ph_change_followup *followup = now_us < refresh_us ? pop(log, now_us) : NULL;
        if (followup != NULL) {
            perform_or_delay(log, followup);
        } else if (now_us < refresh_us) {
            wait_until(log, refresh_us);
        } else {
            struct ph_error ignored = {0};
            report_dropped(log);
            pthread_mutex_unlock(&log->lock);
            (void)!ph_change_log_refresh(log, &ignored); /* the last measurement stays valid */
            pthread_mutex_lock(&log->lock);
            refresh_us = ph_mono_us(&ph_clock_system) + DELAY_US;
        }
    }
    drain(log);
    pthread_mutex_unlock(&log->lock);
    return NULL;
}
