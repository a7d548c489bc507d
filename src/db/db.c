/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The front of the statement layer: counts and times each statement, and hands on to the engine.
 */
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"
#include "db/ahead.h"
#include "db/cluster.h"
#include "db/db-private.h"
#include "db/derived.h"
#include "db/encrypted_values.h"
#include "db/encryption.h"
#include "db/evidence.h"
#include "db/james_tables.h"
#include "db/plan_observer.h"
#include "db/restored.h"
#include "db/separator.h"
#include "net/pool.h"

void ph_db_count(struct ph_db *db, ph_stmt_id stmt, const struct ph_span *span, uint64_t spent_us,
                 bool has_failed)
{
    struct ph_stmt_counters *counters = &db->counters[stmt];
    atomic_fetch_add_explicit(&counters->buckets[ph_metrics_bucket(spent_us)], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&counters->total_us, spent_us, memory_order_relaxed);
    if (has_failed) {
        atomic_fetch_add_explicit(&counters->failures, 1, memory_order_relaxed);
    }
    if (!db->engine->counts_itself && ph_stmt_info(stmt)->condition == PH_STMT_CONDITIONAL) {
        ph_db_count_conditional(db, stmt);
    }
    ph_span_put_below(span, ph_stmt_info(stmt)->name, spent_us, has_failed);
}

void ph_db_count_conditional(struct ph_db *db, ph_stmt_id stmt)
{
    atomic_fetch_add_explicit(&db->counters[stmt].conditional, 1, memory_order_relaxed);
}

void ph_db_count_round(struct ph_db *db, ph_stmt_id stmt)
{
    atomic_fetch_add_explicit(&db->counters[stmt].rounds, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&db->rounds, 1, memory_order_relaxed);
}

const struct ph_cipher *ph_db_cipher(const struct ph_db *db)
{
    return db->cipher;
}

void ph_db_set_cipher(struct ph_db *db, const struct ph_cipher *cipher)
{
    db->cipher = cipher;
}

int ph_db_key_row_get(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err)
{
    return db->engine->key_row_get(db, out_row, err);
}

int ph_db_key_row_replace(struct ph_db *db, const char *before, const char *after, struct ph_error *err)
{
    bool is_applied = false;
    const int result = db->engine->key_row_replace(db, before, after, &is_applied, err);
    return result == PH_OK && !is_applied
               ? ph_fail(err, PH_EBUSY, "another command has changed the store's keys: run this one again")
               : result;
}

char ph_db_separator(const struct ph_db *db)
{
    return db->has_slash_separator ? '/' : '.';
}

const struct ph_db_traits *ph_db_traits(const struct ph_db *db)
{
    return &db->engine->traits;
}

uint64_t ph_db_james_increment(const struct ph_db *db)
{
    return db->james_increment;
}

bool ph_db_has_james_tables(const struct ph_db *db, unsigned groups)
{
    return (db->james_tables & groups) != 0;
}

uint64_t ph_db_derived_since_us(const struct ph_db *db)
{
    return db->engine->traits.is_local ? PH_DB_DERIVED_SINCE_CREATION : atomic_load(&db->derived_since_us);
}

void ph_db_want_derived(struct ph_db *db)
{
    atomic_store(&db->wants_derived, true);
}

bool ph_db_is_derived_idle(const struct ph_db *db)
{
    return atomic_load(&db->is_derived_idle);
}

bool ph_db_trusts_derived(const struct ph_db *db)
{
    return ph_db_derived_since_us(db) != 0 && !atomic_load(&db->is_derived_incomplete);
}

uint64_t ph_db_rounds(const struct ph_db *db)
{
    return atomic_load_explicit(&db->rounds, memory_order_relaxed);
}

void ph_db_remote_stats(struct ph_db *db, struct ph_db_remote_stats *out_stats)
{
    *out_stats = (struct ph_db_remote_stats){0};
    if (db->engine->remote_stats != NULL) {
        db->engine->remote_stats(db, out_stats);
    }
}

size_t ph_db_datacenters(struct ph_db *db, uint32_t *out_ids, size_t max)
{
    return db->engine->datacenters != NULL ? db->engine->datacenters(db, out_ids, max) : 0;
}

struct ph_evidence *ph_db_evidence(const struct ph_db *db)
{
    return db->evidence;
}

unsigned ph_db_request_timeout_ms(const struct ph_db *db)
{
    return db->request_timeout_ms;
}

uint64_t ph_db_message_time_us(struct ph_db *db)
{
    const int64_t offset_us = db->engine->clock_offset_us != NULL ? db->engine->clock_offset_us(db) : 0;
    return ph_real_us(db->clock) + (uint64_t)offset_us;
}

void ph_db_measure(struct ph_db *db)
{
    if (db->engine->measure != NULL) {
        db->engine->measure(db);
    }
}

unsigned ph_db_waiting(struct ph_db *db)
{
    return db->engine->waiting(db);
}

void ph_db_stats(struct ph_db *db, ph_stmt_id stmt, struct ph_stmt_stats *out_stats)
{
    const struct ph_stmt_counters *counters = &db->counters[stmt];
    *out_stats = (struct ph_stmt_stats){
        .failures = atomic_load_explicit(&counters->failures, memory_order_relaxed),
        .total_us = atomic_load_explicit(&counters->total_us, memory_order_relaxed),
        .conditional = atomic_load_explicit(&counters->conditional, memory_order_relaxed),
        .rounds = atomic_load_explicit(&counters->rounds, memory_order_relaxed),
    };
    for (unsigned i = 0; i < PH_METRICS_BUCKETS; i++) {
        out_stats->buckets[i] = atomic_load_explicit(&counters->buckets[i], memory_order_relaxed);
        out_stats->count += out_stats->buckets[i];
    }
}

/* ---- Reading ---- */

void ph_db_rows_begin(struct ph_rows *rows, struct ph_db *db, const struct ph_db_read *read,
                      uint64_t started_us)
{
    rows->db = db;
    rows->stmt = read->stmt;
    rows->started_us = started_us;
    rows->has_failed = false;
    rows->was_sliced = false;
    rows->decrypted = db->cipher == NULL ? NULL : ph_decrypted_row_new(read);
}

void ph_db_rows_fini(struct ph_rows *rows)
{
    ph_decrypted_row_free(&rows->decrypted);
}

int ph_db_query_values(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                       struct ph_rows **out_rows, struct ph_error *err)
{
    assert(ph_stmt_info(stmt)->kind == PH_STMT_READ);
    uint64_t started_us = ph_mono_us(db->clock);
    const struct ph_db_read read = {stmt, param_count, params};
    *out_rows = ph_db_ahead_take(db, &read);
    if (*out_rows != NULL) {
        return db->engine->receive(out_rows, err);
    }
    int result = db->engine->query(db, stmt, params, param_count, out_rows, err);
    if (!db->engine->counts_itself) {
        ph_db_count_round(db, stmt);
    }
    if (result != PH_OK) {
        if (!db->engine->counts_itself) {
            ph_db_count(db, stmt, ph_span_now(), ph_mono_us(db->clock) - started_us, true);
        }
        return result;
    }
    if (!db->engine->counts_itself) {
        ph_db_rows_begin(*out_rows, db, &read, started_us);
    }
    return PH_OK;
}

int ph_rows_next(struct ph_rows *rows, struct ph_error *err)
{
    int result = rows->db->engine->next(rows, err);
    if (result == 1 && rows->decrypted != NULL && ph_decrypted_row_fill(rows, err) != PH_OK) {
        result = PH_ECORRUPT;
    }
    rows->has_failed = rows->has_failed || result < 0;
    return result;
}

bool ph_rows_were_sliced(const struct ph_rows *rows)
{
    return rows->was_sliced;
}

void ph_rows_end(struct ph_rows **rows)
{
    if (*rows != NULL) {
        struct ph_db *db = (*rows)->db;
        if (!db->engine->counts_itself) {
            ph_db_count(db, (*rows)->stmt, ph_span_now(), ph_mono_us(db->clock) - (*rows)->started_us,
                        (*rows)->has_failed);
        }
        db->engine->end(*rows);
        *rows = NULL;
    }
}

bool ph_row_i64(const struct ph_rows *rows, unsigned column, int64_t *out_value)
{
    return rows->db->engine->cell_i64(rows, column, out_value);
}

bool ph_row_bool(const struct ph_rows *rows, unsigned column, bool *out_value)
{
    int64_t value;
    if (!rows->db->engine->cell_i64(rows, column, &value)) {
        return false;
    }
    *out_value = value != 0;
    return true;
}

bool ph_row_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value)
{
    return rows->decrypted != NULL ? ph_decrypted_row_bytes(rows, column, out_value)
                                   : rows->db->engine->cell_bytes(rows, column, out_value);
}

bool ph_row_uuid(const struct ph_rows *rows, unsigned column, struct ph_uuid *out_value)
{
    return rows->db->engine->cell_uuid(rows, column, out_value);
}

/* ---- Writing ---- */

static _Thread_local const _Atomic uint64_t *thread_lease;

const _Atomic uint64_t *ph_db_set_lease(const _Atomic uint64_t *deadline_us)
{
    const _Atomic uint64_t *previous = thread_lease;
    thread_lease = deadline_us;
    return previous;
}

void ph_db_observe_plans(struct ph_db *db, ph_plan_observer *observer, void *ctx)
{
    if (atomic_load(&db->observer_ctx) == NULL) {
        db->observer = observer;
        atomic_store(&db->observer_ctx, ctx);
    }
}

void ph_db_unobserve_plans(struct ph_db *db, void *ctx)
{
    (void)atomic_compare_exchange_strong(&db->observer_ctx, &ctx, NULL);
}

void ph_db_submit(struct ph_db *db, struct ph_plan *plan,
                  void (*done)(struct ph_plan *plan, int result, void *ctx), void *ctx)
{
    void *observer_ctx = atomic_load(&db->observer_ctx);
    if (observer_ctx != NULL) {
        db->observer(plan, observer_ctx);
    }
    if (thread_lease != NULL) {
        const uint64_t deadline_us = *thread_lease;
        const uint64_t now_us = ph_mono_us(db->clock);
        ph_plan_expire(plan, deadline_us > now_us ? ph_real_us(db->clock) + (deadline_us - now_us) : 1);
    }
    plan->done = done;
    plan->done_ctx = ctx;
    plan->next = NULL;
    plan->error = (struct ph_error){0};
    plan->span = ph_span_below(ph_span_now());
    plan->submitted_us = plan->span.log == NULL ? 0 : ph_mono_us(plan->span.log->clock);
    db->engine->submit(db, plan);
}

struct waiter {
    sem_t is_over;
    int result;
};

static void wake(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    struct waiter *waiter = ctx;
    waiter->result = result;
    sem_post(&waiter->is_over);
}

static void submit_for(struct ph_db *db, struct ph_plan *plan, struct waiter *waiter)
{
    sem_init(&waiter->is_over, 0, 0);
    ph_db_submit(db, plan, wake, waiter);
}

static int wait_for(struct waiter *waiter, const struct ph_plan *plan, struct ph_error *err)
{
    ph_pool_wait(&waiter->is_over);
    sem_destroy(&waiter->is_over);
    if (waiter->result != PH_OK && err != NULL) {
        *err = plan->error;
    }
    return waiter->result;
}

int ph_db_apply(struct ph_db *db, struct ph_plan *plan, struct ph_error *err)
{
    struct waiter waiter;
    submit_for(db, plan, &waiter);
    return wait_for(&waiter, plan, err);
}

void ph_db_make_ready(struct ph_db *db, ph_stmt_id stmt)
{
    if (db->engine->make_ready != NULL) {
        db->engine->make_ready(db, stmt);
    }
}

int ph_db_apply_whole(struct ph_db *db, struct ph_plan *plan, struct ph_error *err)
{
    return db->engine->apply_whole == NULL ? ph_db_apply(db, plan, err)
                                           : db->engine->apply_whole(db, plan, err);
}

void ph_db_apply_each(struct ph_db *db, struct ph_plan *plans, size_t count, int *out_results)
{
    struct waiter *waiters = ph_alloc((count + 1) * sizeof *waiters);
    for (size_t i = 0; i < count; i++) {
        submit_for(db, &plans[i], &waiters[i]);
    }
    for (size_t i = 0; i < count; i++) {
        out_results[i] = wait_for(&waiters[i], &plans[i], NULL);
    }
    free(waiters);
}

/* ---- Reading side by side ---- */

static int query_in_turn(struct ph_db *db, const struct ph_db_read *reads, size_t count,
                         int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                         void *ctx, struct ph_error *err)
{
    enum { SHARED_READS_MIN = 8 }; /* fewer do not pay for BEGIN and COMMIT */
    const bool is_shared =
        count >= SHARED_READS_MIN && db->engine->begin_reads != NULL && db->engine->begin_reads(db);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_rows *rows;
        result = ph_db_query_values(db, reads[i].stmt, reads[i].params, reads[i].param_count, &rows, err);
        if (result == PH_OK) {
            result = each(rows, i, ctx, err);
            ph_rows_end(&rows);
        }
    }
    if (is_shared) {
        db->engine->end_reads();
    }
    return result;
}

int ph_db_query_each(struct ph_db *db, const struct ph_db_read *reads, size_t count, struct ph_plan *beside,
                     int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                     void *ctx, struct ph_error *err)
{
    if (db->engine->query_each != NULL && (count != 1 || beside != NULL || !ph_db_ahead_has_any())) {
        return db->engine->query_each(db, reads, count, beside, each, ctx, err);
    }
    struct waiter waiter;
    if (beside != NULL) {
        submit_for(db, beside, &waiter);
    }
    int result = query_in_turn(db, reads, count, each, ctx, err);
    int written = beside == NULL ? PH_OK : wait_for(&waiter, beside, result == PH_OK ? err : NULL);
    return result != PH_OK ? result : written;
}

bool ph_db_ask(struct ph_db *db, struct ph_db_asking *asking, void (*done)(void *ctx), void *ctx)
{
    assert(asking->count <= PH_DB_ASKED_MAX && asking->sent == NULL);
    return done != NULL && db->engine->ask != NULL && db->engine->ask(db, asking, done, ctx);
}

int ph_db_take(struct ph_db *db, struct ph_db_asking *asking,
               int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err), void *ctx,
               struct ph_error *err)
{
    return asking->sent != NULL
               ? db->engine->take(asking, each, ctx, err)
               : ph_db_query_each(db, asking->reads, asking->count, asking->beside, each, ctx, err);
}

int ph_db_wipe(struct ph_db *db, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
               struct ph_error *err)
{
    return db->engine->wipe(db, pace, wiped_bytes, err);
}

int ph_db_grace_seconds(struct ph_db *db, uint64_t *out_seconds, struct ph_error *err)
{
    return db->engine->grace_seconds(db, out_seconds, err);
}

int ph_db_check_source(struct ph_db *db, struct ph_error *err)
{
    return db->engine->check_source == NULL ? PH_OK : db->engine->check_source(db, err);
}

int ph_db_poll_replication(struct ph_db *db, uint64_t *out_unsafe_us, struct ph_error *err)
{
    *out_unsafe_us = 0;
    return db->engine->poll_replication == NULL ? PH_OK
                                                : db->engine->poll_replication(db, out_unsafe_us, err);
}

int ph_db_skip_numbers(struct ph_db *db, uint64_t age_s, struct ph_error *err)
{
    return db->engine->skip_numbers(db, age_s, err);
}

int ph_db_admit_holds(struct ph_db *db, struct ph_error *err)
{
    return db->engine->admit_holds == NULL ? PH_OK : db->engine->admit_holds(db, err);
}

int ph_db_find_annotation(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                          enum ph_db_reach reach, bool *out_is_found, struct ph_error *err)
{
    return db->engine->find_annotation(db, id, prefix, reach, out_is_found, err);
}

/* ---- Life ---- */

void ph_db_set_companion(struct ph_db *db, const struct ph_db_companion *companion)
{
    db->engine->set_companion(db, companion);
}

void ph_db_close(struct ph_db **db)
{
    if (*db != NULL) {
        struct ph_date_guard *guard = (*db)->date_guard;
        (*db)->engine->close(*db);
        ph_date_guard_free(guard);
        *db = NULL;
    }
}

static _Thread_local bool is_thread_bulk;

bool ph_db_set_bulk(bool is_bulk)
{
    const bool was_bulk = is_thread_bulk;
    is_thread_bulk = is_bulk;
    return was_bulk;
}

bool ph_db_is_bulk(void)
{
    return is_thread_bulk;
}

bool ph_db_may_lag(struct ph_db *db)
{
    uint32_t ids[2];
    return !ph_db_traits(db)->has_conditions && ph_db_datacenters(db, ids, 2) > 1;
}

static _Thread_local bool does_thread_read_everywhere;

bool ph_db_set_everywhere(bool is_everywhere)
{
    const bool was_everywhere = does_thread_read_everywhere;
    does_thread_read_everywhere = is_everywhere;
    return was_everywhere;
}

bool ph_db_reads_everywhere(void)
{
    return does_thread_read_everywhere;
}

static int skip_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    (void)ctx;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
    }
    return result;
}

int ph_db_replicate(struct ph_db *db, const struct ph_db_read *reads, size_t count, struct ph_error *err)
{
    const bool was_everywhere = ph_db_set_everywhere(true);
    const int result = ph_db_query_each(db, reads, count, NULL, skip_rows, NULL, err);
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}
