/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every reader advances the record in memory, so no caller can see a jump before the guard does. A job stores the record in a row of
 * taskprogress. The monotonic clock stops during a suspend, which therefore counts like time switched off: in both cases
 * queued mail had no attempts.
 */
#include "db/trusted_date.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/rfc3339.h"
#include "db/db-private.h"
#include "db/statement_ids.h"

#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)

static const int64_t TOLERANCE_MS = 3 * DAY_MS; /* a smaller jump starts no wait */
static const int64_t GAP_MAX_MS = 35 * DAY_MS;  /* a larger one needs attention */
static const int64_t GAP_WAIT_MS = DAY_MS;
static const int64_t JUMP_WAIT_MS = 7 * DAY_MS;
static const int64_t SAVE_MS = 6 * HOUR_MS;
static const int64_t SAVE_WAITING_MS = 10 * MINUTE_MS;
/* 2020-01-01. No store is older, so whatever has expired by this date has really expired. */
static const int64_t EARLIEST_MS = INT64_C(1577836800000);
static const char ROW[] = "trusted date";

struct record {
    int64_t trusted_ms;
    int64_t seen_ms;   /* what the clock showed at that moment */
    int64_t ahead_ms;  /* the largest single jump forward of this wait; else 0 */
    int64_t behind_ms; /* 0 unless the clock is behind */
    int64_t waited_ms;
    int64_t wrong_from_ms; /* as in struct ph_trusted_date */
    int64_t wrong_to_ms;
    int64_t corrected_ms;
};

struct ph_date_guard {
    struct ph_db *db;
    const struct ph_clock *clock;
    struct ph_clock trusted_clock;
    const struct ph_log *log;
    struct ph_periodic *job;

    pthread_mutex_t lock;
    struct record record;
    int64_t advanced_ms; /* monotonic */
    int64_t offset_ms;   /* of Cassandra's clock from this machine's */
    int64_t confirmed_offset_ms;

    pthread_mutex_t save_lock; /* taken before `lock`; it guards the rest */
    struct record saved;
    enum ph_date_state logged;
};

/* ---- The record ---- */

static int64_t smaller(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t larger(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static enum ph_date_state state_of(const struct record *r)
{
    if (r->behind_ms > 0) {
        return PH_DATE_BEHIND;
    }
    return r->ahead_ms > GAP_MAX_MS ? PH_DATE_AHEAD : r->ahead_ms > 0 ? PH_DATE_GAP : PH_DATE_TRUSTED;
}

static int64_t wait_left_ms(const struct record *r)
{
    const enum ph_date_state state = state_of(r);
    return state == PH_DATE_TRUSTED ? 0 : (state == PH_DATE_GAP ? GAP_WAIT_MS : JUMP_WAIT_MS) - r->waited_ms;
}

/* If the clock seemed to be behind, the dates that it showed were right after all. */
static void accept_date(struct record *r)
{
    if (r->behind_ms > 0) {
        r->wrong_from_ms = r->wrong_to_ms = r->corrected_ms = 0;
    }
    r->trusted_ms = r->seen_ms;
    r->ahead_ms = r->behind_ms = r->waited_ms = 0;
}

/* Adds the dates FROM_MS to TO_MS to the wrong ones, or replaces those if they are far away. The margin covers a crash. */
static void note_wrong_dates(struct record *r, int64_t from_ms, int64_t to_ms)
{
    const bool is_near =
        r->wrong_to_ms > 0 && from_ms < r->wrong_to_ms + GAP_MAX_MS && to_ms > r->wrong_from_ms - GAP_MAX_MS;
    from_ms = larger(from_ms - HOUR_MS, 0);
    r->wrong_from_ms = is_near ? smaller(r->wrong_from_ms, from_ms) : from_ms;
    r->wrong_to_ms = larger(is_near ? r->wrong_to_ms : 0, to_ms + HOUR_MS);
}

/* The clock shows DATE_MS after ELAPSED_MS of running time. */
static void advance(struct record *r, int64_t date_ms, int64_t elapsed_ms)
{
    const int64_t step_ms = date_ms - (r->seen_ms + elapsed_ms);
    const int64_t gap_ms = date_ms - (r->trusted_ms + elapsed_ms);
    const bool is_behind = gap_ms < -TOLERANCE_MS;
    const bool continues = is_behind ? r->behind_ms > 0 : r->ahead_ms > 0 && step_ms <= GAP_MAX_MS;
    r->trusted_ms += elapsed_ms;
    if (r->behind_ms > 0) {
        note_wrong_dates(r, r->seen_ms, r->seen_ms + elapsed_ms);
    }
    if (is_behind) {
        note_wrong_dates(r, date_ms - elapsed_ms, date_ms);
    }
    if (is_behind || r->behind_ms > 0) {
        r->corrected_ms = larger(r->trusted_ms, date_ms);
    }
    r->seen_ms = date_ms;
    r->waited_ms = continues ? r->waited_ms + elapsed_ms : 0;
    r->behind_ms = is_behind ? -gap_ms : 0;
    r->ahead_ms = gap_ms > TOLERANCE_MS ? smaller(gap_ms, larger(r->ahead_ms, step_ms)) : 0;
    if (wait_left_ms(r) <= 0) {
        accept_date(r);
    }
}

/* Advances the record to the present, and returns with the lock held. */
static void lock_current(struct ph_date_guard *guard)
{
    const struct ph_db_engine *engine = guard->db->engine;
    pthread_mutex_lock(&guard->lock);
    const int64_t mono_ms = (int64_t)ph_mono_ms(guard->clock);
    guard->offset_ms = engine->clock_offset_us == NULL ? 0 : engine->clock_offset_us(guard->db) / 1000;
    const int64_t date_ms = ph_real_ms(guard->clock) + guard->offset_ms;
    if (guard->record.seen_ms == 0) {
        guard->record = (struct record){.trusted_ms = date_ms, .seen_ms = date_ms};
    }
    advance(&guard->record, date_ms, mono_ms - guard->advanced_ms);
    guard->advanced_ms = mono_ms;
}

static enum ph_date_state state_locked(const struct ph_date_guard *guard)
{
    if (llabs(guard->offset_ms) <= TOLERANCE_MS) {
        return state_of(&guard->record);
    }
    return llabs(guard->offset_ms - guard->confirmed_offset_ms) <= TOLERANCE_MS ? PH_DATE_TRUSTED
                                                                                : PH_DATE_DIFFERS;
}

static struct record current_record(struct ph_date_guard *guard)
{
    lock_current(guard);
    const struct record record = guard->record;
    pthread_mutex_unlock(&guard->lock);
    return record;
}

struct ph_trusted_date ph_trusted_date(struct ph_db *db, int64_t now_ms)
{
    struct ph_date_guard *guard = db == NULL ? NULL : db->date_guard;
    if (guard == NULL) {
        return (struct ph_trusted_date){.now_ms = now_ms};
    }
    lock_current(guard);
    const struct record *r = &guard->record;
    /* NOW_MS may have been read just before a wrong date was corrected. */
    const bool is_trusted =
        state_locked(guard) == PH_DATE_TRUSTED && now_ms + guard->offset_ms - r->seen_ms <= TOLERANCE_MS;
    const struct ph_trusted_date date = {is_trusted ? now_ms : smaller(now_ms, r->trusted_ms),
                                         r->wrong_from_ms, r->wrong_to_ms, r->corrected_ms};
    pthread_mutex_unlock(&guard->lock);
    return date;
}

uint64_t ph_trusted_us_since(struct ph_db *db, uint64_t now_us, uint64_t stamp_us)
{
    const int64_t stamp_ms = (int64_t)(stamp_us / 1000);
    const struct ph_trusted_date date = ph_trusted_date(db, (int64_t)(now_us / 1000));
    const int64_t now_ms = date.now_ms - (ph_trusted_stamp_ms(&date, stamp_ms) - stamp_ms);
    return (uint64_t)larger(now_ms, 0) * 1000 + now_us % 1000;
}

static uint64_t trusted_real_us(void *ctx)
{
    const struct ph_date_guard *guard = ctx;
    return (uint64_t)ph_trusted_ms(guard->db, guard->clock) * 1000;
}

static uint64_t trusted_mono_us(void *ctx)
{
    return ph_mono_us(((const struct ph_date_guard *)ctx)->clock);
}

const struct ph_clock *ph_trusted_clock(struct ph_db *db)
{
    struct ph_date_guard *guard = db->date_guard;
    return &guard->trusted_clock;
}

/* ---- The row ---- */

/* A damaged record may have held a wait. With this one in its place, the present date is a jump, which starts a new wait. */
static struct record in_place_of_damaged(void)
{
    return (struct record){.trusted_ms = EARLIEST_MS, .seen_ms = EARLIEST_MS};
}

static struct record parse(struct ph_bytes text)
{
    enum { FIELDS = 8 };
    int64_t n[FIELDS];
    for (size_t i = 0; i < FIELDS; i++) {
        uint64_t number = 0;
        if (!ph_bytes_to_u64(ph_bytes_next_word(&text), &number) || number > UINT64_C(1) << 48) {
            return in_place_of_damaged();
        }
        n[i] = (int64_t)number;
    }
    return (struct record){n[0], n[1], n[2], n[3], n[4], n[5], n[6], n[7]};
}

/* *OUT_RECORD is all zero if there is none. */
static int read_record(struct ph_db *db, struct record *out_record, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    struct ph_bytes text = {0};
    int result = ph_db_query(db, &rows, err, PH_STMT_TASK_PROGRESS_GET, ph_text_str(ROW));
    result = result == PH_OK ? ph_rows_next(rows, err) : result;
    *out_record = result == PH_ECORRUPT ? in_place_of_damaged() : (struct record){0};
    if (result == 1) {
        (void)ph_row_bytes(rows, 1, &text);
        *out_record = parse(text);
    }
    return result < 0 && result != PH_ECORRUPT ? result : PH_OK;
}

static int save(struct ph_date_guard *guard, const struct record *r, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    const char *text = ph_arena_printf(
        &arena, "%lld %lld %lld %lld %lld %lld %lld %lld", (long long)r->trusted_ms, (long long)r->seen_ms,
        (long long)r->ahead_ms, (long long)r->behind_ms, (long long)r->waited_ms, (long long)r->wrong_from_ms,
        (long long)r->wrong_to_ms, (long long)r->corrected_ms);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_TASK_PROGRESS_PUT, ph_text_str(ROW), ph_blob(PH_BYTES("")),
                ph_text_str(text), ph_time_ms(r->trusted_ms));
    PH_TRY(ph_db_apply(guard->db, &plan, err));
    guard->saved = *r;
    return PH_OK;
}

/* Ends a wait if another server has stored a trusted date that agrees with the clock. */
static int follow_other_servers(struct ph_date_guard *guard, struct ph_error *err)
{
    struct record stored;
    const int result = read_record(guard->db, &stored, err);
    lock_current(guard);
    if (stored.seen_ms > 0 && state_of(&stored) == PH_DATE_TRUSTED &&
        llabs(stored.trusted_ms - guard->record.seen_ms) <= TOLERANCE_MS) {
        guard->record = stored;
        guard->saved = stored;
    }
    pthread_mutex_unlock(&guard->lock);
    return result;
}

/* Called with `save_lock`. With IS_LAST, a wait is stored whether or not that is due. */
static int save_if_due(struct ph_date_guard *guard, bool is_last, struct ph_error *err)
{
    struct record record = current_record(guard);
    if (state_of(&record) != PH_DATE_TRUSTED && !ph_db_traits(guard->db)->is_local) {
        PH_TRY(follow_other_servers(guard, err));
        record = current_record(guard);
    }
    const enum ph_date_state state = state_of(&record);
    const int64_t interval_ms = state == PH_DATE_TRUSTED ? SAVE_MS : is_last ? 0 : SAVE_WAITING_MS;
    const bool is_due = state != state_of(&guard->saved) || record.waited_ms < guard->saved.waited_ms ||
                        llabs(record.seen_ms - guard->saved.seen_ms) >= interval_ms ||
                        record.corrected_ms > guard->saved.corrected_ms + SAVE_WAITING_MS;
    return is_due ? save(guard, &record, err) : PH_PERIODIC_IDLE;
}

/* ---- For the operator ---- */

static void describe(struct ph_date_status *status, int64_t offset_ms)
{
    char date[PH_RFC3339_BYTES];
    char other[PH_RFC3339_BYTES];
    const long long hours = (status->wait_left_ms + HOUR_MS - 1) / HOUR_MS;
    ph_rfc3339_format(status->date_ms, 0, date);
    ph_rfc3339_format(status->state == PH_DATE_DIFFERS ? status->date_ms + offset_ms : status->trusted_ms, 0,
                      other);
    if (status->state == PH_DATE_DIFFERS) {
        (void)snprintf(
            status->text, sizeof status->text,
            "the date is %.10s on this machine and %.10s on Cassandra, so data expires by the earlier "
            "one; correct the wrong clock",
            date, other);
    } else if (status->state == PH_DATE_BEHIND) {
        (void)snprintf(
            status->text, sizeof status->text,
            "the date went back from %.10s to %.10s, so new mail does not expire for another %lld h of "
            "server running time; correct the clock, or run `posthouse clock confirm` if the date is right",
            other, date, hours);
    } else if (status->trusted_ms >= EARLIEST_MS && status->trusted_ms <= EARLIEST_MS + JUMP_WAIT_MS) {
        (void)snprintf(
            status->text, sizeof status->text,
            "the store's record of the date is damaged, so data does not expire for another %lld h of "
            "server running time; run `posthouse clock confirm` if %.10s is right, or correct the clock",
            hours, date);
    } else {
        (void)snprintf(
            status->text, sizeof status->text,
            "the date jumped from %.10s to %.10s, so data expires by the earlier date for another %lld h "
            "of server running time; run `posthouse clock confirm` if the date is right, or correct the clock",
            other, date, hours);
    }
}

struct ph_date_status ph_trusted_date_status(struct ph_db *db)
{
    struct ph_date_guard *guard = db->date_guard;
    if (guard == NULL) {
        return (struct ph_date_status){.date_ms = ph_real_ms(db->clock), .trusted_ms = ph_real_ms(db->clock)};
    }
    lock_current(guard);
    const int64_t offset_ms = guard->offset_ms;
    struct ph_date_status status = {.state = state_locked(guard),
                                    .date_ms = guard->record.seen_ms - offset_ms,
                                    .trusted_ms = guard->record.trusted_ms,
                                    .wait_left_ms = wait_left_ms(&guard->record)};
    pthread_mutex_unlock(&guard->lock);
    if (status.state == PH_DATE_TRUSTED) {
        return (struct ph_date_status){.date_ms = status.date_ms, .trusted_ms = status.date_ms};
    }
    status.trusted_ms =
        status.state == PH_DATE_DIFFERS ? smaller(status.trusted_ms, status.date_ms) : status.trusted_ms;
    describe(&status, offset_ms);
    return status;
}

/* Called with `save_lock`. */
static void log_change(struct ph_date_guard *guard)
{
    const struct ph_date_status status = ph_trusted_date_status(guard->db);
    if (status.state == guard->logged || guard->log == NULL) {
        return;
    }
    guard->logged = status.state;
    if (status.state == PH_DATE_TRUSTED) {
        ph_log_event(guard->log, PH_LOG_INFO, "clock-trusted", "data expires by the present date again");
    } else if (status.state == PH_DATE_GAP) {
        ph_log_event(guard->log, PH_LOG_INFO, "clock-gap", "%s", status.text);
    } else {
        ph_log_event(guard->log, PH_LOG_WARNING, "clock-jumped", "%s", status.text);
    }
}

/* Called with `save_lock`. */
static int confirm(struct ph_date_guard *guard, struct ph_error *err)
{
    lock_current(guard);
    struct record record = guard->record;
    const bool differs = llabs(guard->offset_ms) > TOLERANCE_MS;
    guard->confirmed_offset_ms = guard->offset_ms;
    pthread_mutex_unlock(&guard->lock);
    if (differs) {
        return PH_OK; /* the record is about Cassandra's clock, which this does not confirm */
    }
    accept_date(&record);
    const int result = save(guard, &record, err);
    if (result == PH_OK) {
        pthread_mutex_lock(&guard->lock);
        guard->record = record;
        pthread_mutex_unlock(&guard->lock);
    }
    return result;
}

int ph_trusted_date_confirm(struct ph_db *db, struct ph_error *err)
{
    struct ph_date_guard *guard = db->date_guard;
    if (guard == NULL) {
        return PH_OK;
    }
    const struct ph_date_status status = ph_trusted_date_status(db);
    if (status.state == PH_DATE_DIFFERS && guard->log == NULL) {
        return ph_fail(err, PH_EUNAVAILABLE, "only a running server can confirm this: %.180s", status.text);
    }
    pthread_mutex_lock(&guard->save_lock);
    const int result = confirm(guard, err);
    log_change(guard);
    pthread_mutex_unlock(&guard->save_lock);
    return result;
}

/* ---- Life cycle ---- */

int ph_trusted_date_load(struct ph_db *db, const struct ph_clock *clock, struct ph_error *err)
{
    struct record stored;
    PH_TRY(read_record(db, &stored, err));
    struct record record = stored;
    if (stored.seen_ms == 0 && db->engine->last_activity != NULL) {
        PH_TRY(db->engine->last_activity(db, ph_real_ms(clock) + TOLERANCE_MS, &record.seen_ms, err));
        record.trusted_ms = record.seen_ms;
    }
    struct ph_date_guard *guard = ph_alloc(sizeof *guard);
    *guard = (struct ph_date_guard){.db = db,
                                    .clock = clock,
                                    .trusted_clock = {trusted_real_us, trusted_mono_us, guard},
                                    .record = record,
                                    .advanced_ms = (int64_t)ph_mono_ms(clock),
                                    .saved = stored};
    pthread_mutex_init(&guard->lock, NULL);
    pthread_mutex_init(&guard->save_lock, NULL);
    db->date_guard = guard;
    record = current_record(guard);
    /* Even a command stores an inferred wait, because its own audit record would count as activity next time. */
    if (stored.seen_ms == 0 && state_of(&record) != PH_DATE_TRUSTED) {
        (void)save(guard, &record, &(struct ph_error){0});
    }
    return PH_OK;
}

static int keep(void *ctx, struct ph_error *err)
{
    struct ph_date_guard *guard = ctx;
    pthread_mutex_lock(&guard->save_lock);
    const int result = save_if_due(guard, false, err);
    log_change(guard);
    pthread_mutex_unlock(&guard->save_lock);
    return result;
}

int ph_trusted_date_start(struct ph_db *db, const struct ph_log *log, struct ph_error *err)
{
    struct ph_date_guard *guard = db->date_guard;
    guard->log = log;
    (void)keep(guard, &(struct ph_error){0}); /* the job repeats a failed write */
    guard->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "clock", .interval_ms = MINUTE_MS, .run = keep, .ctx = guard, .log = log});
    return ph_periodic_start(guard->job, err);
}

void ph_trusted_date_stop(struct ph_db *db)
{
    struct ph_date_guard *guard = db->date_guard;
    if (guard != NULL && guard->job != NULL) {
        ph_periodic_free(&guard->job);
        pthread_mutex_lock(&guard->save_lock);
        (void)save_if_due(guard, true, &(struct ph_error){0});
        pthread_mutex_unlock(&guard->save_lock);
    }
}

void ph_date_guard_free(struct ph_date_guard *guard)
{
    if (guard != NULL) {
        pthread_mutex_destroy(&guard->save_lock);
        pthread_mutex_destroy(&guard->lock);
        free(guard);
    }
}
