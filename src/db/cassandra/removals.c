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
    DELAY_MS = 5000, /* by then the deletion has come everywhere, and who copies later sees it */
    CLOSING_MS = 5000,
    NAP_MS = 100,
};

struct batch {
    struct ph_job job;
    struct ph_cassandra_removals *owner;
    struct ph_arena arena;
    struct ph_plan plan;
    uint64_t due_ms;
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
    struct batch *batch = ctx;
    (void)plan;
    batch->result = result;
    sem_post(&batch->is_over);
}

bool ph_cassandra_removals_own(const struct ph_plan *plan)
{
    return plan->done == done;
}

static void warn(const struct ph_cassandra_removals *removals, const char *event, uint64_t count,
                 const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, removals->engine->log, PH_LOG_WARNING, event);
    ph_log_u64(&line, "count", count);
    if (err != NULL) {
        ph_log_error(&line, err);
    }
    ph_log_end(&line);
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
    pthread_mutex_lock(&removals->lock);
    removals->open = removals->open == batch ? NULL : removals->open;
    pthread_mutex_unlock(&removals->lock);
    sem_init(&batch->is_over, 0, 0);
    batch->result = PH_EUNAVAILABLE;
    while ((batch->result == PH_EUNAVAILABLE || batch->result == PH_EUNKNOWN_OUTCOME) && await_turn(batch)) {
        ph_db_submit(&removals->engine->db, &batch->plan, done, batch);
        ph_pool_wait(&batch->is_over);
        if (batch->result != PH_OK && !removals->is_failing) {
            warn(removals, "content-removal-waits", atomic_load(&removals->waiting), &batch->plan.error);
        }
        removals->is_failing = batch->result != PH_OK;
        batch->due_ms = now_ms() + DELAY_MS;
    }
    uint64_t dropped =
        atomic_exchange(&removals->dropped, 0) + (batch->result == PH_OK ? 0 : batch->plan.count);
    if (dropped > 0) {
        warn(removals, "content-left", dropped, NULL);
    }
    atomic_fetch_sub(&removals->waiting, batch->plan.count);
    sem_destroy(&batch->is_over);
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
