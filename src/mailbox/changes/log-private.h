/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the change log share.
 */
#ifndef PH_MAILBOX_CHANGES_LOG_PRIVATE_H
#define PH_MAILBOX_CHANGES_LOG_PRIVATE_H

#include <pthread.h>

#include "base/cache.h"
#include "base/periodic.h"
#include "base/work/retries.h"
#include "mailbox/changes/log.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/unfinished.h"
#include "store/cluster/change_log.h"

enum {
    /* A reader does not put its floor above an entry that is younger than this. */
    PH_CHANGE_SETTLE_US = 400 * 1000,
    /* A writer whose plan took longer checks that its entry is above every floor. The difference allows for clock error. */
    PH_CHANGE_SLOW_US = 350 * 1000,
    /* Entries of another datacenter that are younger than this may still be overtaking each other. */
    PH_CHANGE_LAG_US = 600 * 1000 * 1000,
    PH_CHANGE_ROW_ITEMS_MAX = 1000,
    PH_CHANGE_FINISHED_SLOTS = 1021,
};

struct ph_change_log {
    struct ph_mailboxes *mailboxes;
    uint64_t writer;
    uint32_t local_lane;
    _Atomic uint64_t origin_us; /* Cassandra's time minus the monotonic time */
    _Atomic uint64_t last_us;
    /* Times of this process's recent entries whose plans succeeded. Their `done` may still be in flight. */
    _Atomic uint64_t finished[PH_CHANGE_FINISHED_SLOTS];
    struct ph_periodic *job;
    struct ph_retries *followups;
    atomic_size_t dropped_changes; /* that have not been reported yet */
    pthread_mutex_t lock;          /* of the members below */
    struct ph_cache owners;
    uint64_t owners_generation;
    uint32_t lanes[PH_CHANGE_LANES_MAX];
    size_t lane_count;
};

/* ---- log.c ---- */

/* Returns the partition key of OWNER's log. It is the usual id of their INBOX, so that a delivery writes both in one batch. */
struct ph_uuid ph_change_log_account(struct ph_id owner);
/* Finds the account that MAILBOX belongs to. PH_ENOTFOUND: it is hidden, and has no log. */
int ph_change_log_find_account(struct ph_change_log *log, const struct ph_uuid *mailbox,
                               struct ph_uuid *out_account, struct ph_error *err) PH_MUST_USE;
/* Reads what decides the state of the messages of COUNT CHANGES from every datacenter, which copies it to this one. */
int ph_changes_catch_up(struct ph_db *db, const struct ph_change *changes, size_t count,
                        struct ph_error *err) PH_MUST_USE;
/* Returns Cassandra's time. Each result is greater than the one before. */
uint64_t ph_change_log_now_us(struct ph_change_log *log);
/* Measures Cassandra's clock and lists the datacenters again. */
int ph_change_log_refresh(struct ph_change_log *log, struct ph_error *err) PH_MUST_USE;

/* ---- write.c ---- */

/* Logs COUNT changes by a plan of their own. If IS_UNFINISHED, readers settle their messages, as for a writer that was killed. */
int ph_change_log_write(struct ph_change_log *log, const struct ph_uuid *account,
                        const struct ph_change *changes, size_t count, bool is_unfinished,
                        struct ph_error *err) PH_MUST_USE;

/* Returns the changes that PLAN logs. It must not change more than one account. */
const struct ph_change *ph_change_log_planned(const struct ph_plan *plan, size_t *out_count);

/* ---- followup.c ---- */

enum ph_change_followup_kind {
    PH_FOLLOWUP_SLOW,       /* now, if the entry is no longer among the newest */
    PH_FOLLOWUP_UNKNOWN,    /* in a minute, when a write that timed out has been applied or dropped */
    PH_FOLLOWUP_REPLICATION /* as soon as the messages can be read from every datacenter */
};

/* Queues a copy of COUNT changes, which were logged at TIME_US, to be logged again. Does not block. */
void ph_change_followup_add(struct ph_change_log *log, enum ph_change_followup_kind kind,
                            const struct ph_uuid *account, uint64_t time_us, const struct ph_change *changes,
                            size_t count);
/* Starts the jobs. Free `job` and `followups` even after a failure. */
int ph_change_followup_start(struct ph_change_log *log, struct ph_error *err) PH_MUST_USE;
/* Tries what is queued once more, without waiting for its time. */
void ph_change_followup_stop(struct ph_change_log *log);

/* ---- window.c ---- */

/* Returns the hash of ROW for a digest, at NOW_US. It is 0 while the row's plan is probably in flight, unless IS_BELOW_FLOOR. */
uint64_t ph_change_row_hash(struct ph_change_log *log, const struct ph_change_row *row, uint64_t now_us,
                            bool is_below_floor);
/* Reports whether ROW's plan is known to have succeeded. */
bool ph_change_row_is_done(struct ph_change_log *log, const struct ph_change_row *row);

/* ---- abandoned.c ---- */

/* Settles WRITE, which was logged at TIME_US, now or as soon as its plan must have ended. Blocks. */
void ph_change_write_settle(struct ph_change_log *log, uint64_t time_us, const struct ph_unfinished *write);
/* Settles the messages of ROW, which is not done: its writer may have been killed. Blocks, unless the plan may still be running. */
void ph_change_row_settle(struct ph_change_log *log, const struct ph_change_row *row);
/* Does that for the rows of WINDOW that are not done. */
int ph_change_window_settle(struct ph_change_log *log, const struct ph_uuid *account,
                            const struct ph_change_window *window, struct ph_error *err) PH_MUST_USE;

/* ---- remote.c ---- */

/* Keeps the remote changes that no later change of their message and mailbox supersedes, and returns how many. */
size_t ph_changes_keep_last_remote(struct ph_change *changes, size_t count);
/* Makes sure that the primary rows show the changes of PAGE from other datacenters, or that those will be reported again. SINCE
 * precedes them. It may change the page's next position. */
int ph_change_log_confirm_remote(struct ph_change_log *log, const struct ph_uuid *account,
                                 const struct ph_change_position *since, struct ph_change_page *page,
                                 struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

#endif
