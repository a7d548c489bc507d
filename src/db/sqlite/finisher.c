/* SPDX-License-Identifier: Apache-2.0 */
#include "db/sqlite/finisher.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

#include "base/mem.h"
#include "db/db-private.h"

struct ph_sqlite_finisher {
    struct ph_db *db;
    pthread_t thread; /* started for the first large batch */
    bool has_thread;
    sem_t is_free; /* whoever takes it owns the batch below */
    sem_t has_batch;
    unsigned count; /* 0 tells the thread to end */
    struct ph_plan *plans[PH_SQLITE_BATCH_MAX];
    int results[PH_SQLITE_BATCH_MAX];
};

static void take(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0) {
        assert(errno == EINTR);
    }
}

static void complete(struct ph_sqlite_finisher *finisher)
{
    for (unsigned i = 0; i < finisher->count; i++) {
        ph_db_lists_note(finisher->db, finisher->plans[i]);
    }
    for (unsigned i = 0; i < finisher->count; i++) {
        ph_plan_finish(finisher->plans[i], finisher->results[i]);
    }
    sem_post(&finisher->is_free);
}

static void *thread_main(void *arg)
{
    pthread_setname_np(pthread_self(), "store-finish");
    struct ph_sqlite_finisher *finisher = arg;
    for (take(&finisher->has_batch); finisher->count > 0; take(&finisher->has_batch)) {
        complete(finisher);
    }
    return NULL;
}

void ph_sqlite_finish(struct ph_sqlite_finisher *finisher, struct ph_plan *const *plans, const int *results,
                      unsigned count, unsigned waiting)
{
    assert(count <= PH_SQLITE_BATCH_MAX);
    bool is_for_thread = count >= PH_SQLITE_LARGE_BATCH && waiting >= PH_SQLITE_LARGE_BATCH;
    take(&finisher->is_free);
    finisher->count = count;
    for (unsigned i = 0; i < count; i++) {
        finisher->plans[i] = plans[i];
        finisher->results[i] = results[i];
        is_for_thread = is_for_thread && plans[i]->count > 0;
    }
    if (is_for_thread && !finisher->has_thread) {
        finisher->has_thread = pthread_create(&finisher->thread, NULL, thread_main, finisher) == 0;
    }
    if (is_for_thread && finisher->has_thread) {
        sem_post(&finisher->has_batch);
    } else {
        complete(finisher);
    }
}

struct ph_sqlite_finisher *ph_sqlite_finisher_new(struct ph_db *db)
{
    struct ph_sqlite_finisher *finisher = ph_zalloc(sizeof *finisher);
    finisher->db = db;
    sem_init(&finisher->is_free, 0, 1);
    sem_init(&finisher->has_batch, 0, 0);
    return finisher;
}

void ph_sqlite_finisher_free(struct ph_sqlite_finisher **finisher)
{
    struct ph_sqlite_finisher *f = *finisher;
    *finisher = NULL;
    if (f->has_thread) {
        take(&f->is_free);
        f->count = 0;
        sem_post(&f->has_batch);
        pthread_join(f->thread, NULL);
    }
    sem_destroy(&f->has_batch);
    sem_destroy(&f->is_free);
    free(f);
}
