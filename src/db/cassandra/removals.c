/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Statements gather in a batch until it is full or its turn comes, so that one thread keeps up however far datacenters are apart.
 */
#include "db/cassandra/removals.h"

#include <stdlib.h>
#include <time.h>

#include "base/jobs.h"
#include "base/mem.h"
#include "net/pool.h"

enum {
    BATCH_MAX = 1000,
    WAITING_MAX = 200000,
    DELAY_MS = 5000, /* by then the deletion has come everywhere, and no read has to repair */
    CLOSING_MS = 5000,
    NAP_MS = 100,
};

struct batch {
    struct ph_job job;
    struct ph_cassandra_removals *owner;
    struct ph_arena arena;
    struct ph_plan plan; /* is never run itself */
    uint64_t due_ms;
};

/* One try at a batch. */
struct attempt {
    const struct ph_plan_entry *next;
    struct ph_plan unheld;
    sem_t is_over;
    int result;
};

struct ph_cassandra_removals {
    struct ph_cassandra *engine;
    struct ph_jobs *jobs;
    atomic_uint_fast64_t give_up_ms; /* 0: it is not closing */
    atomic_uint_fast64_t waiting;
    atomic_uint_fast64_t dropped; /* since the log was told */
    bool is_failing;              /* the thread's */
    pthread_mutex_t lock;         /* of the open batch */
    struct batch *open;
};

static uint64_t now_ms(void)
{
    return ph_mono_ms(&ph_clock_system);
}

/* ---- On the thread ---- */

static void done(struct ph_plan *plan, int result, void *ctx)
{
    struct attempt *attempt = ctx;
    (void)plan;
    attempt->result = result;
    sem_post(&attempt->is_over);
}

bool ph_cassandra_removals_own(const struct ph_plan *plan)
{
    return plan->done == done;
}

static int take_holder(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct attempt *attempt = ctx;
    const struct ph_plan_entry *entry = attempt->next;
    (void)index;
    attempt->next = entry->next;
    int result = ph_rows_next(rows, err);
    if (result == 0) {
        ph_plan_add_values(&attempt->unheld, entry->stage, entry->stmt, 0, entry->params, entry->param_count);
    }
    return result < 0 ? result : PH_OK;
}

/* The first of the two looks; the second is the statements' own. */
static int look_and_remove(struct ph_db *db, const struct ph_plan *plan, struct ph_error *err)
{
    struct attempt attempt = {.next = plan->first};
    struct ph_arena arena;
    size_t count = 0;
    ph_arena_init(&arena, 0);
    ph_plan_init(&attempt.unheld, &arena);
    struct ph_db_read *reads = ph_arena_alloc(&arena, plan->count * sizeof *reads);
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        reads[count++] = (struct ph_db_read){PH_STMT_CONTENT_HOLDER_GET, 1, entry->params};
    }
    attempt.result = ph_db_query_each(db, reads, count, NULL, take_holder, &attempt, err);
    if (attempt.result == PH_OK) {
        sem_init(&attempt.is_over, 0, 0);
        ph_db_submit(db, &attempt.unheld, done, &attempt);
        ph_pool_wait(&attempt.is_over);
        sem_destroy(&attempt.is_over);
        *err = attempt.unheld.error;
    }
    ph_arena_fini(&arena);
    return attempt.result;
}

/* False: the process ends, and it is too late or in vain. */
static bool await_turn(const struct batch *batch)
{
    const struct timespec nap = {.tv_nsec = NAP_MS * 1000000L};
    uint64_t give_up_ms;
    while ((give_up_ms = atomic_load(&batch->owner->give_up_ms)) == 0 && now_ms() < batch->due_ms) {
        (void)nanosleep(&nap, NULL);
    }
    return give_up_ms == 0 || (now_ms() < give_up_ms && !batch->owner->is_failing);
}

static void run(struct ph_job *job)
{
    struct batch *batch = (struct batch *)job;
    struct ph_cassandra_removals *removals = batch->owner;
    struct ph_log_line line;
    pthread_mutex_lock(&removals->lock);
    removals->open = removals->open == batch ? NULL : removals->open;
    pthread_mutex_unlock(&removals->lock);
    int result = PH_EUNAVAILABLE;
    while ((result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME) && await_turn(batch)) {
        struct ph_error err = {0};
        result = look_and_remove(&removals->engine->db, &batch->plan, &err);
        if (result != PH_OK && !removals->is_failing) {
            ph_log_begin(&line, removals->engine->log, PH_LOG_WARNING, "content-removal-waits");
            ph_log_u64(&line, "count", atomic_load(&removals->waiting));
            ph_log_error(&line, &err);
            ph_log_end(&line);
        }
        removals->is_failing = result != PH_OK;
        batch->due_ms = now_ms() + DELAY_MS;
    }
    uint64_t dropped = atomic_exchange(&removals->dropped, 0) + (result == PH_OK ? 0 : batch->plan.count);
    if (dropped > 0) {
        ph_log_begin(&line, removals->engine->log, PH_LOG_WARNING, "content-left");
        ph_log_u64(&line, "count", dropped);
        ph_log_end(&line);
    }
    atomic_fetch_sub(&removals->waiting, batch->plan.count);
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

/* NULL: too much waits. */
static struct batch *find_room_locked(struct ph_cassandra_removals *removals)
{
    if (removals->open == NULL || removals->open->plan.count == BATCH_MAX) {
        struct batch *batch = ph_zalloc(sizeof *batch);
        batch->job.run = run;
        batch->owner = removals;
        ph_arena_init(&batch->arena, 0);
        ph_plan_init(&batch->plan, &batch->arena);
        if (ph_jobs_submit(removals->jobs, &batch->job) != PH_OK) {
            free(batch);
            return NULL;
        }
        removals->open = batch;
    }
    return removals->open;
}

void ph_cassandra_removals_add(struct ph_cassandra_removals *removals, const struct ph_plan *plan)
{
    const uint64_t due_ms = now_ms() + DELAY_MS;
    pthread_mutex_lock(&removals->lock);
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (!removals->engine->prepared.texts[entry->stmt].asks_everywhere) {
            continue;
        }
        struct batch *batch = find_room_locked(removals);
        if (batch != NULL) {
            ph_plan_add_values(&batch->plan, entry->stage, entry->stmt, 0, entry->params, entry->param_count);
            batch->due_ms = due_ms;
        }
        atomic_fetch_add(batch != NULL ? &removals->waiting : &removals->dropped, 1);
    }
    pthread_mutex_unlock(&removals->lock);
}

uint64_t ph_cassandra_removals_waiting(struct ph_cassandra_removals *removals)
{
    return atomic_load(&removals->waiting);
}

/* ---- Life ---- */

int ph_cassandra_removals_new(struct ph_cassandra *engine, struct ph_cassandra_removals **out_removals,
                              struct ph_error *err)
{
    struct ph_cassandra_removals *removals = ph_zalloc(sizeof *removals);
    removals->engine = engine;
    pthread_mutex_init(&removals->lock, NULL);
    int result = ph_jobs_new(1, WAITING_MAX / BATCH_MAX - 1, "removals", &removals->jobs, err);
    if (result != PH_OK) {
        ph_cassandra_removals_free(&removals);
    }
    *out_removals = removals;
    return result;
}

void ph_cassandra_removals_free(struct ph_cassandra_removals **removals)
{
    if (*removals != NULL) {
        atomic_store(&(*removals)->give_up_ms, now_ms() + CLOSING_MS);
        ph_jobs_free(&(*removals)->jobs);
        pthread_mutex_destroy(&(*removals)->lock);
        free(*removals);
        *removals = NULL;
    }
}
