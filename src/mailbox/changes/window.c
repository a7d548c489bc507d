/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the current position from the newest entries of each lane, which are called its window.
 */
#include <stdlib.h>
#include <xxhash.h>

#include "account/lost_writes.h"
#include "base/mem.h"
#include "db/derived.h"
#include "mailbox/changes/log-private.h"
#include "net/pool.h"

enum {
    PENDING_US = 3 * 1000 * 1000, /* how long readers wait for an entry to be marked as done */
    ABANDONED_US =
        90 * 1000 * 1000, /* by then, a plan that never ended has had all the effect that it will have */
    CLOCK_ERROR_US = 5000,
    FIRST_PAUSE_US = 1000,
    PAUSE_MAX_US = 200 * 1000,
};
static const uint64_t PERIOD_US = UINT64_C(2) * 86400 * 1000 * 1000;

bool ph_change_row_is_done(struct ph_change_log *log, const struct ph_change_row *row)
{
    return row->is_done ||
           (row->writer == log->writer &&
            atomic_load(&log->finished[row->time_us % PH_CHANGE_FINISHED_SLOTS]) == row->time_us);
}

/* The hash of an unfinished entry changes when it is abandoned, so readers report it once more after its last possible effect. */
uint64_t ph_change_row_hash(struct ph_change_log *log, const struct ph_change_row *row, uint64_t now_us,
                            bool is_below_floor)
{
    const bool is_final = ph_change_row_is_done(log, row) || now_us >= row->time_us + ABANDONED_US;
    if (row->item_count == 0 || (!is_final && !is_below_floor && now_us < row->time_us + PENDING_US)) {
        return 0;
    }
    const uint64_t key[] = {row->time_us, row->writer, is_final ? 1 : 0};
    uint8_t bytes[sizeof key];
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(key[i / 8] >> (8 * (i % 8)));
    }
    return XXH3_64bits(bytes, sizeof bytes);
}

/* Returns a time that is two to four days ago. It moves at another moment for each account, so that clients do not all sync at once. */
static uint64_t horizon_at(uint64_t now_us, uint32_t account)
{
    const uint64_t phase_us = (uint64_t)account * 1000 % PERIOD_US;
    return now_us - ((now_us - phase_us) % PERIOD_US) - PERIOD_US;
}

/* Sets *HAS_PENDING if the plan of an entry from before STARTED_US is still in flight. */
static struct ph_change_lane lane_of(struct ph_change_log *log, const struct ph_change_window *window,
                                     uint64_t horizon_us, uint64_t started_us, bool *has_pending)
{
    const uint64_t now_us = ph_change_log_now_us(log);
    const bool is_full = window->count == PH_CHANGE_LOG_WINDOW;
    struct ph_change_lane lane = {
        .id = window->lane, .floor_us = is_full ? window->rows[window->count - 1].time_us + 1 : horizon_us};
    for (size_t i = 0; i < window->count && window->rows[i].time_us >= lane.floor_us; i++) {
        const struct ph_change_row *row = &window->rows[i];
        const uint64_t hash = ph_change_row_hash(log, row, now_us, false);
        *has_pending |= hash == 0 && row->item_count > 0 && row->time_us <= started_us + CLOCK_ERROR_US;
        lane.top_us = lane.top_us == 0 && hash != 0 ? row->time_us : lane.top_us;
        lane.digest ^= hash;
    }
    return lane;
}

/* Waits until every plan below the floors has ended, or is so slow that its writer will log it again. */
static void await_floors(struct ph_change_log *log, const struct ph_change_position *position)
{
    for (size_t i = 0; i < position->lane_count; i++) {
        const uint64_t settled_us = position->lanes[i].floor_us + PH_CHANGE_SETTLE_US;
        const uint64_t now_us = ph_change_log_now_us(log);
        if (now_us < settled_us) {
            ph_pool_pause(settled_us - now_us < PH_CHANGE_SETTLE_US ? settled_us - now_us
                                                                    : PH_CHANGE_SETTLE_US);
        }
    }
}

static struct ph_change_window *new_windows(struct ph_change_log *log, size_t *out_count)
{
    pthread_mutex_lock(&log->lock);
    struct ph_change_window *windows = ph_zalloc(log->lane_count * sizeof *windows);
    for (size_t i = 0; i < log->lane_count; i++) {
        windows[i].lane = log->lanes[i];
    }
    *out_count = log->lane_count;
    pthread_mutex_unlock(&log->lock);
    return windows;
}

static int read_position(struct ph_mailboxes *mailboxes, struct ph_id owner, bool settles,
                         struct ph_change_position *out_position, struct ph_error *err)
{
    struct ph_change_log *log = mailboxes->change_log;
    const struct ph_uuid account = ph_change_log_account(owner);
    /* `schema restored` advances that time, so that earlier positions no longer match. Nor do they after a late repair. */
    const uint64_t seed = ph_db_derived_since_us(mailboxes->db) - PH_DB_DERIVED_SINCE_CREATION +
                          ph_lost_writes_repaired_s(ph_mailboxes_account_states(mailboxes));
    const uint32_t account_hash = (uint32_t)XXH3_64bits_withSeed(account.b, sizeof account.b, seed);
    const uint64_t started_us = ph_change_log_now_us(log);
    const uint64_t horizon_us = horizon_at(started_us, account_hash);
    size_t count = 0;
    struct ph_change_window *windows = new_windows(log, &count);
    int result = PH_OK;
    /* An acknowledged change must be part of the position, and its `done` may still be in flight. */
    for (uint64_t pause_us = FIRST_PAUSE_US;; pause_us *= 2) {
        bool has_pending = false;
        *out_position = (struct ph_change_position){.account = account_hash, .horizon_us = horizon_us};
        result = ph_store_change_log_newest(mailboxes->db, &account, horizon_us, windows, count, err);
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            const struct ph_change_lane lane =
                lane_of(log, &windows[i], horizon_us, started_us, &has_pending);
            (void)ph_change_position_add(out_position, &lane);
        }
        if (!has_pending) {
            break;
        }
        pause_us = pause_us < PAUSE_MAX_US ? pause_us : PAUSE_MAX_US;
        ph_pool_pause(pause_us);
    }
    for (size_t i = 0; settles && result == PH_OK && i < count; i++) {
        result = ph_change_window_settle(log, &account, &windows[i], err);
    }
    free(windows);
    await_floors(log, out_position);
    return result;
}

int ph_change_log_position(struct ph_mailboxes *mailboxes, struct ph_id owner,
                           struct ph_change_position *out_position, struct ph_error *err)
{
    return read_position(mailboxes, owner, false, out_position, err);
}

int ph_change_log_start(struct ph_mailboxes *mailboxes, struct ph_id owner,
                        struct ph_change_position *out_position, struct ph_error *err)
{
    return read_position(mailboxes, owner, true, out_position, err);
}

int ph_change_log_last_added(struct ph_mailboxes *mailboxes, struct ph_id owner, uint64_t *out_mark,
                             struct ph_error *err)
{
    const struct ph_uuid account = ph_change_log_account(owner);
    return ph_store_change_log_last_added(mailboxes->db, &account, out_mark, err);
}
