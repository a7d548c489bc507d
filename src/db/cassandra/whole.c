/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A plan as one batch of the protocol. Cassandra applies it whole where all of it is of one partition, and on condition where a
 * statement has one.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/thread.h"
#include "db/cassandra/engine.h"
#include "db/cluster.h"
#include "net/pool.h"

struct whole {
    struct ph_cassandra *engine;
    struct ph_cassandra_request *first; /* never sent itself: it carries values, as do those behind it */
    pthread_mutex_t lock;
    struct ph_cond is_over;
    struct ph_cql_result *answer;
};

static void on_answer(void *ctx, struct ph_cql_result *answer)
{
    struct whole *whole = ctx;
    pthread_mutex_lock(&whole->lock);
    whole->answer = answer;
    ph_cond_signal(&whole->is_over);
    pthread_mutex_unlock(&whole->lock);
}

static int make_request(struct whole *whole, const struct ph_plan_entry *entry, uint64_t now_us,
                        struct ph_cassandra_request **out_request, struct ph_error *err)
{
    struct ph_cassandra_prepared *prepared = &whole->engine->prepared;
    int result = ph_cassandra_prepare(prepared, entry->stmt, err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_cassandra_texts *texts = &prepared->texts[entry->stmt];
    if (texts->count != 1) {
        return ph_fail(err, PH_EBUG, "%s: expected exactly one statement", ph_stmt_info(entry->stmt)->name);
    }
    return ph_cassandra_request_new(
        whole->engine, ph_cassandra_statement(prepared, (enum ph_cql_id)texts->ids[0]), entry->params,
        entry->param_count, false, (struct ph_cassandra_time){now_us, entry->behind_us}, out_request, err);
}

static int build(struct whole *whole, const struct ph_plan *plan, struct ph_error *err)
{
    uint64_t now_us = ph_db_message_time_us(&whole->engine->db);
    struct ph_cassandra_request **last = &whole->first;
    int result = PH_OK;
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL && result == PH_OK;
         entry = entry->next) {
        result = make_request(whole, entry, now_us, last, err);
        last = result == PH_OK ? &(*last)->also : last;
    }
    return result;
}

/* "[applied]" is the first column; a batch without a condition has no row. */
static bool is_applied(const struct ph_cql_result *answer)
{
    const uint8_t *ptr;
    size_t len;
    return ph_cql_result_row_count(answer) == 0 ||
           (ph_cql_result_cell(answer, 0, 0, &ptr, &len) && len == 1 && ptr[0] != 0);
}

/* Counted as its first statement, the one with the condition. That condition also makes it safe to repeat on a second coordinator if
 * the first one stalls. The caller may then get PH_ECONFLICT for its own batch, and reads again as after any conflict. */
static int run(struct whole *whole, const struct ph_plan *plan, struct ph_error *err)
{
    struct ph_db *db = &whole->engine->db;
    const struct ph_cql_settings settings = {
        .consistency = PH_CQL_EACH_QUORUM, .serial_consistency = PH_CQL_SERIAL, .is_idempotent = true};
    ph_stmt_id stmt = plan->first->stmt;
    uint64_t begun_us = ph_mono_us(db->clock);
    ph_db_count_round(db, stmt);
    ph_pool_blocking_begin();
    ph_cassandra_request_execute_batch(whole->first, &settings, on_answer, whole);
    pthread_mutex_lock(&whole->lock);
    while (whole->answer == NULL) {
        ph_cond_wait(&whole->is_over, &whole->lock);
    }
    pthread_mutex_unlock(&whole->lock);
    ph_pool_blocking_end();
    enum ph_cql_status status = ph_cql_result_status(whole->answer);
    const char *name = ph_stmt_info(stmt)->name;
    ph_db_count(db, stmt, ph_span_now(), ph_mono_us(db->clock) - begun_us, status != PH_CQL_OK);
    ph_db_count_conditional(db, stmt);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, true, name, ph_cql_result_error(whole->answer));
    }
    return is_applied(whole->answer)
               ? PH_OK
               : ph_fail(err, PH_ECONFLICT, "%s: conflict with a concurrent write", name);
}

int ph_cassandra_apply_whole(struct ph_db *db, struct ph_plan *plan, struct ph_error *err)
{
    struct whole whole = {
        .engine = (struct ph_cassandra *)db, .lock = PTHREAD_MUTEX_INITIALIZER, .is_over = PH_COND_INIT};
    if (plan->count == 0) {
        return PH_OK;
    }
    if (!ph_cassandra_presence_renew(&whole.engine->presence)) {
        return ph_cassandra_fail_outdated(err);
    }
    int result = ph_replication_watch_allows_consensus(&whole.engine->replication, err);
    result = result == PH_OK ? build(&whole, plan, err) : result;
    if (result == PH_OK) {
        result = run(&whole, plan, err);
    }
    ph_cassandra_request_drop(whole.first);
    if (whole.answer != NULL) {
        ph_cql_result_free(whole.answer);
    }
    ph_cond_fini(&whole.is_over);
    pthread_mutex_destroy(&whole.lock);
    return result;
}
