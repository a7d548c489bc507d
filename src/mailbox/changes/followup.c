/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The background jobs of the change log. One logs changes again that a reader may have passed before they became visible, and
 * one measures Cassandra's clock. The queue is in memory: it is written out at shutdown, and lost in a crash.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/changes/log-private.h"

enum { QUEUED_CHANGES_MAX = 500 * 1000, DELAY_MS = 60 * 1000 };

struct ph_change_followup {
    struct ph_retry retry;
    struct ph_change_log *log;
    enum ph_change_followup_kind kind;
    struct ph_uuid account;
    uint64_t time_us;
    size_t count;
    struct ph_change changes[];
};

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

/* A write with an unknown outcome may be on a single replica, and become visible only after this server has settled it or stopped.
 * So the readers, who may be the first to see it, settle it too. */
static int perform(struct ph_retry *retry, struct ph_error *err)
{
    const struct ph_change_followup *followup = (struct ph_change_followup *)retry;
    struct ph_change_log *log = followup->log;
    bool is_needed = true;
    if (followup->kind == PH_FOLLOWUP_SLOW) {
        PH_TRY(check_buried(log, followup, &is_needed, err));
    } else if (followup->kind == PH_FOLLOWUP_REPLICATION) {
        PH_TRY(ph_changes_catch_up(log->mailboxes->db, followup->changes, followup->count, err));
    }
    return is_needed ? ph_change_log_write(log, &followup->account, followup->changes, followup->count,
                                           followup->kind == PH_FOLLOWUP_UNKNOWN, err)
                     : PH_OK;
}

void ph_change_followup_add(struct ph_change_log *log, enum ph_change_followup_kind kind,
                            const struct ph_uuid *account, uint64_t time_us, const struct ph_change *changes,
                            size_t count)
{
    struct ph_change_followup *followup = ph_zalloc(sizeof *followup + (count * sizeof *changes));
    followup->retry = (struct ph_retry){.attempt = perform, .bytes = count * sizeof *changes};
    followup->log = log;
    followup->kind = kind;
    followup->account = *account;
    followup->time_us = time_us;
    followup->count = count;
    for (size_t i = 0; i < count; i++) {
        followup->changes[i] = changes[i];
        followup->changes[i].is_repeat = true;
    }
    ph_retries_add(log->followups, &followup->retry, kind == PH_FOLLOWUP_SLOW ? 0 : DELAY_MS);
}

static void count_dropped(const struct ph_retry *retry, const struct ph_error *cause)
{
    const struct ph_change_followup *followup = (const struct ph_change_followup *)retry;
    (void)cause;
    atomic_fetch_add(&followup->log->dropped_changes, followup->count);
}

static void report_dropped(struct ph_change_log *log)
{
    const size_t count = atomic_exchange(&log->dropped_changes, 0);
    if (count > 0) {
        ph_log_event(log->mailboxes->log, PH_LOG_ERROR, "change-log-incomplete",
                     "%zu delayed changes could not be logged again: JMAP clients may not see them", count);
    }
}

/* After a failure, the last measurement stays valid. */
static int refresh(void *ctx, struct ph_error *err)
{
    report_dropped(ctx);
    return ph_change_log_refresh(ctx, err);
}

int ph_change_followup_start(struct ph_change_log *log, struct ph_error *err)
{
    log->followups = ph_retries_new(
        &(struct ph_retries_options){.log = log->mailboxes->log,
                                     .name = "change-retries",
                                     .bytes_max = QUEUED_CHANGES_MAX * sizeof(struct ph_change),
                                     .pause_ms = DELAY_MS,
                                     .drop = count_dropped});
    log->job = ph_periodic_new(&(struct ph_periodic_options){.name = "change-log",
                                                             .interval_ms = DELAY_MS,
                                                             .run = refresh,
                                                             .ctx = log,
                                                             .log = log->mailboxes->log});
    return ph_periodic_start(log->job, err);
}

void ph_change_followup_stop(struct ph_change_log *log)
{
    ph_periodic_join(log->job);
    ph_retries_stop(log->followups);
    report_dropped(log);
}
