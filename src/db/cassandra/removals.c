/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Statements gather in a batch until it is full or its turn comes, so that one thread keeps up however far datacenters are apart.
 *
 * Each is run by itself, for some keys may lack a quorum while others have one. What fails goes to the end of a second lane, with a
 * thread of its own: it holds up neither what is new nor, for longer than one try, what failed for another reason.
 */
#include "db/cassandra/removals.h"

#include <stdlib.h>

#include "base/jobs.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/thread.h"
#include "db/statement_ids.h"
#include "net/pool.h"

enum {
    BATCH_MAX = 1000,
    WAITING_MAX = 200000,
    DELAY_MS = 5000, /* by then the deletion has come everywhere, and no read has to repair */
    YIELD_MAX_MS = 300000,
    CLOSING_MS = 5000,
    NAP_MS = 100,
    SHARE = 4, /* a lane has one in so many of the requests that may be under way */
};

struct lane {
    struct ph_cassandra_removals *owner;
    struct ph_jobs *jobs;
    struct batch *open;
    sem_t places;
    unsigned place_count;
    uint64_t rest_until_ms; /* the thread's */
};

struct batch {
    struct ph_job job;
    struct lane *lane;
    struct ph_arena arena;
    struct ph_plan plan; /* is never run itself */
    uint64_t due_ms;
};

/* One try at one statement. */
struct attempt {
    struct lane *lane;
    struct ph_plan plan;
    int result;
};

struct ph_cassandra_removals {
    struct ph_cassandra *engine;
    struct lane first;
    struct lane again;
    atomic_uint_fast64_t give_up_ms; /* 0: it is not closing */
    atomic_uint_fast64_t waiting;
    atomic_uint_fast64_t dropped; /* since the log was told */
    pthread_mutex_t lock;         /* of the open batches, and of: */
    size_t failing;               /* statements in the second lane */
};

static uint64_t now_ms(const struct ph_cassandra_removals *removals)
{
    return ph_mono_ms(removals->engine->db.clock);
}

/* ---- One statement ---- */

static void done(struct ph_plan *plan, int result, void *ctx)
{
    struct attempt *attempt = ctx;
    (void)plan;
    attempt->result = result;
    sem_post(&attempt->lane->places);
}

bool ph_cassandra_removals_own(const struct ph_plan *plan)
{
    return plan->done == done;
}

static void on_holder(struct ph_cassandra_request *request, int result, struct ph_cql_result **answer,
                      struct ph_error *err)
{
    struct attempt *attempt = request->ctx;
    if (result == PH_OK && ph_cql_result_row_count(*answer) == 0) {
        ph_db_submit(&request->engine->db, &attempt->plan, done, attempt);
    } else {
        attempt->plan.error = *err;
        done(&attempt->plan, result, attempt);
    }
}

/* The first of the two looks; the second is the statement's own. Both are prepared here: a completion must not block. */
static void look_and_remove(struct ph_cassandra *engine, struct attempt *attempt)
{
    struct ph_plan *plan = &attempt->plan;
    struct ph_cassandra_request *request = NULL;
    int result = ph_cassandra_prepare(&engine->prepared, PH_STMT_CONTENT_HOLDER_GET, &plan->error);
    result =
        result == PH_OK ? ph_cassandra_prepare(&engine->prepared, plan->first->stmt, &plan->error) : result;
    if (result == PH_OK) {
        result = ph_cassandra_request_new(
            engine, ph_cassandra_statement(&engine->prepared, PH_CQL_ID_CONTENT_HOLDER_GET),
            plan->first->params, 1, true, (struct ph_cassandra_time){0}, &request, &plan->error);
    }
    if (result != PH_OK) {
        done(plan, result, attempt);
        return;
    }
    request->done = on_holder;
    request->ctx = attempt;
    request->is_bulk = true;
    request->is_admitted = true; /* the lane's places bound it */
    (void)ph_cassandra_request_send(request);
}

/* ---- A batch, on the thread of its lane ---- */

static bool add_locked(struct lane *lane, const struct ph_plan_entry *entry);

static void await_turn(struct ph_cassandra_removals *removals, uint64_t due_ms)
{
    while (atomic_load(&removals->give_up_ms) == 0 && now_ms(removals) < due_ms) {
        ph_sleep_ms(NAP_MS);
    }
}

/* Removing content costs about as much as the deletion itself, and no client waits for it. So other bulk work goes first. */
static void yield_to_bulk_work(struct ph_cassandra_removals *removals, uint64_t due_ms)
{
    struct ph_cassandra_requests *requests = &removals->engine->requests;
    while (atomic_load(&removals->give_up_ms) == 0 && now_ms(removals) < due_ms + YIELD_MAX_MS &&
           atomic_load(&removals->waiting) < WAITING_MAX / 4) {
        pthread_mutex_lock(&requests->lock);
        const bool is_idle = requests->admission.lanes[PH_ADMISSION_BULK].in_flight == 0;
        pthread_mutex_unlock(&requests->lock);
        if (is_idle) {
            return;
        }
        await_turn(removals, now_ms(removals) + NAP_MS);
    }
}

static bool is_too_late(struct ph_cassandra_removals *removals)
{
    const uint64_t give_up_ms = atomic_load(&removals->give_up_ms);
    return give_up_ms != 0 && now_ms(removals) >= give_up_ms;
}

static void try_all(struct batch *batch, struct attempt *attempt)
{
    struct lane *lane = batch->lane;
    for (const struct ph_plan_entry *entry = batch->plan.first; entry != NULL;
         entry = entry->next, attempt++) {
        attempt->lane = lane;
        ph_plan_init(&attempt->plan, &batch->arena);
        ph_plan_add_values(&attempt->plan, entry->stage, entry->stmt, 0, entry->params, entry->param_count);
        ph_pool_wait(&lane->places);
        if (is_too_late(lane->owner)) {
            done(&attempt->plan, PH_EUNAVAILABLE, attempt);
        } else {
            look_and_remove(lane->owner->engine, attempt);
        }
    }
    for (unsigned i = 0; i < lane->place_count; i++) {
        ph_pool_wait(&lane->places);
    }
    for (unsigned i = 0; i < lane->place_count; i++) {
        sem_post(&lane->places);
    }
}

/* Returns how many of COUNT are to be tried again. */
static size_t pass_on_failed(struct lane *lane, const struct attempt *attempts, size_t count)
{
    struct ph_cassandra_removals *removals = lane->owner;
    const struct ph_error *why = NULL;
    size_t again = 0;
    pthread_mutex_lock(&removals->lock);
    const bool is_closing = atomic_load(&removals->give_up_ms) != 0;
    const bool was_failing = removals->failing > 0;
    for (size_t i = 0; i < count; i++) {
        const int result = attempts[i].result;
        const bool may_pass = result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME;
        if (may_pass && !is_closing && add_locked(&removals->again, attempts[i].plan.first)) {
            again++;
        } else if (result != PH_OK) {
            atomic_fetch_add(&removals->dropped, 1);
        }
        why = why == NULL && result != PH_OK ? &attempts[i].plan.error : why;
    }
    removals->failing = removals->failing + again - (lane == &removals->again ? count : 0);
    pthread_mutex_unlock(&removals->lock);
    if (why != NULL && !was_failing && !is_closing) {
        struct ph_log_line line;
        ph_log_begin(&line, removals->engine->log, PH_LOG_WARNING, "content-removal-waits");
        ph_log_u64(&line, "count", atomic_load(&removals->waiting));
        ph_log_error(&line, why);
        ph_log_end(&line);
    }
    return again;
}

static void run(struct ph_job *job)
{
    struct batch *batch = (struct batch *)job;
    struct lane *lane = batch->lane;
    struct ph_cassandra_removals *removals = lane->owner;
    await_turn(removals, lane->rest_until_ms);
    pthread_mutex_lock(&removals->lock);
    lane->open = lane->open == batch ? NULL : lane->open;
    pthread_mutex_unlock(&removals->lock);
    await_turn(removals, batch->due_ms);
    yield_to_bulk_work(removals, batch->due_ms);
    const size_t count = batch->plan.count;
    struct attempt *attempts = ph_zalloc(count * sizeof *attempts);
    try_all(batch, attempts);
    const size_t again = pass_on_failed(lane, attempts, count);
    if (again == count && lane == &removals->again) {
        lane->rest_until_ms = now_ms(removals) + DELAY_MS; /* with the link down it would never rest */
    }
    const uint64_t dropped = atomic_exchange(&removals->dropped, 0);
    if (dropped > 0) {
        struct ph_log_line line;
        ph_log_begin(&line, removals->engine->log, PH_LOG_WARNING, "content-left");
        ph_log_u64(&line, "count", dropped);
        ph_log_end(&line);
    }
    atomic_fetch_sub(&removals->waiting, count - again);
    free(attempts);
    ph_arena_fini(&batch->arena);
    free(batch);
}

/* ---- For plans ---- */

bool ph_cassandra_removals_are_put_off(const struct ph_cassandra *engine, const struct ph_plan *plan)
{
    if ((plan->stages & (1U << PH_STAGE_REMOVE_CONTENT)) == 0 ||
        engine->keyspace.profile == PH_CASSANDRA_LWT || ph_cassandra_removals_own(plan)) {
        return false;
    }
    const size_t room = ph_cql_nodes(engine->session, NULL, 0);
    struct ph_cql_node *nodes = ph_alloc((room + 1) * sizeof *nodes);
    const size_t count = ph_cql_nodes(engine->session, nodes, room);
    bool has_others = false;
    for (size_t i = 0; i < count && i < room; i++) {
        has_others = has_others || !nodes[i].is_asked;
    }
    free(nodes);
    return has_others;
}

/* False: too much waits. */
static bool add_locked(struct lane *lane, const struct ph_plan_entry *entry)
{
    if (lane->open == NULL || lane->open->plan.count == BATCH_MAX) {
        struct batch *batch = ph_zalloc(sizeof *batch);
        batch->job.run = run;
        batch->lane = lane;
        ph_arena_init(&batch->arena, 0);
        ph_plan_init(&batch->plan, &batch->arena);
        if (ph_jobs_submit(lane->jobs, &batch->job) != PH_OK) {
            free(batch);
            return false;
        }
        lane->open = batch;
    }
    ph_plan_add_values(&lane->open->plan, entry->stage, entry->stmt, 0, entry->params, entry->param_count);
    lane->open->due_ms = now_ms(lane->owner) + DELAY_MS;
    return true;
}

void ph_cassandra_removals_add(struct ph_cassandra_removals *removals, const struct ph_plan *plan)
{
    pthread_mutex_lock(&removals->lock);
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (removals->engine->prepared.texts[entry->stmt].asks_everywhere) {
            const bool is_added = add_locked(&removals->first, entry);
            atomic_fetch_add(is_added ? &removals->waiting : &removals->dropped, 1);
        }
    }
    pthread_mutex_unlock(&removals->lock);
}

uint64_t ph_cassandra_removals_waiting(struct ph_cassandra_removals *removals)
{
    return atomic_load(&removals->waiting);
}

/* ---- Life ---- */

static int open_lane(struct ph_cassandra_removals *removals, struct lane *lane, struct ph_error *err)
{
    lane->owner = removals;
    lane->place_count = (removals->engine->requests.admission.in_flight_max + SHARE - 1) / SHARE;
    sem_init(&lane->places, 0, lane->place_count);
    return ph_jobs_new(1, WAITING_MAX / BATCH_MAX - 1, "removals", &lane->jobs, err);
}

static void close_lane(struct lane *lane)
{
    if (lane->owner != NULL) {
        ph_jobs_free(&lane->jobs);
        sem_destroy(&lane->places);
    }
}

int ph_cassandra_removals_new(struct ph_cassandra *engine, struct ph_cassandra_removals **out_removals,
                              struct ph_error *err)
{
    struct ph_cassandra_removals *removals = ph_zalloc(sizeof *removals);
    removals->engine = engine;
    pthread_mutex_init(&removals->lock, NULL);
    int result = open_lane(removals, &removals->first, err);
    result = result == PH_OK ? open_lane(removals, &removals->again, err) : result;
    if (result != PH_OK) {
        ph_cassandra_removals_free(&removals);
    }
    *out_removals = removals;
    return result;
}

void ph_cassandra_removals_free(struct ph_cassandra_removals **removals)
{
    if (*removals != NULL) {
        const struct ph_log *log = (*removals)->engine->log;
        const uint64_t deadline_us = ph_periodics_finish_by_us(log == NULL ? NULL : log->jobs);
        const bool is_overdue = deadline_us != 0 && ph_now_us() >= deadline_us;
        pthread_mutex_lock(&(*removals)->lock); /* nothing is passed on behind this */
        atomic_store(&(*removals)->give_up_ms, now_ms(*removals) + (is_overdue ? 0 : CLOSING_MS));
        pthread_mutex_unlock(&(*removals)->lock);
        close_lane(&(*removals)->first);
        close_lane(&(*removals)->again);
        pthread_mutex_destroy(&(*removals)->lock);
        free(*removals);
        *removals = NULL;
    }
}
