/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plans. A run goes from step to step; the statements of one are under way side by side, WINDOW of them at most, and
 * the last answer of a step begins the next. So no thread waits: whoever has an answer sends what is to be sent.
 *
 * One thread at a time pumps: it alone touches the step and its jobs. The others only note their answer.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "db/cassandra/removals.h"
#include "db/cassandra/run.h"
#include "db/cluster.h"

enum {
    WINDOW = 128,
    BULK_REMOVAL_ENTRIES = 100, /* about a dozen messages */
    RUN_ARENA_BYTES = 1024,
    LOG_EVERY_MS = 1000,
};

static void pump(struct ph_cassandra_run *run);

/* ---- Answers ---- */

static void fail(struct ph_cassandra_run *run, int result, const struct ph_error *err)
{
    if (run->result == PH_OK) {
        run->result = result;
        run->error = *err;
    }
}

/* Whether FIRST of an answer is what the plan itself has written, as parameter AT. */
static bool is_own(const struct ph_plan_entry *entry, unsigned at, const struct ph_cassandra_cell *first)
{
    struct ph_uuid uuid;
    struct ph_bytes bytes;
    if (entry->param_count < at) {
        return false;
    }
    const struct ph_value *own = &entry->params[at - 1];
    if (own->type == PH_VALUE_UUID) {
        return ph_cassandra_cell_uuid(first, &uuid) && ph_uuid_eq(&uuid, &own->uuid);
    }
    bool is_bytes = own->type == PH_VALUE_TEXT || own->type == PH_VALUE_BLOB;
    return is_bytes && ph_cassandra_cell_bytes(first, NULL, &bytes) && ph_bytes_eq(bytes, own->bytes);
}

/* Whether some row counts, but for one that has the plan's own parameter OWN (0: none) in its first column. */
static bool has_row(const struct ph_cassandra_job *job, const struct ph_cql_result *answer, unsigned own)
{
    const struct ph_plan_entry *entry = job->entry;
    size_t rows = ph_cql_result_row_count(answer);
    for (size_t row = 0; row < rows; row++) {
        struct ph_cassandra_cell first = ph_cassandra_answer_cell(job->statement, answer, row, 0);
        if (ph_cassandra_row_counts(job->statement, answer, row, PH_BYTES("")) &&
            (own == 0 || !is_own(entry, own, &first))) {
            return true;
        }
    }
    return false;
}

/* "[applied]" is the first column. */
static bool is_applied(const struct ph_cql_result *answer)
{
    const uint8_t *ptr;
    size_t len;
    return ph_cql_result_row_count(answer) > 0 && ph_cql_result_cell(answer, 0, 0, &ptr, &len) && len == 1 &&
           ptr[0] != 0;
}

static void keep(struct ph_cassandra_run *run, const struct ph_cassandra_job *job,
                 struct ph_cql_result **answer)
{
    struct ph_cassandra_seen *seen = ph_arena_alloc(&run->arena, sizeof *seen);
    *seen = (struct ph_cassandra_seen){run->seen[job->entry_index], job->statement, *answer};
    run->seen[job->entry_index] = seen;
    *answer = NULL;
}

/* What an answer says; PH_OK, or the class with which the plan fails. A guard that has not decided yet and has more
 * pages goes on: *OUT_GOES_ON. */
static int judge(struct ph_cassandra_run *run, const struct ph_cassandra_job *job,
                 struct ph_cql_result **answer, bool *out_goes_on, struct ph_error *err)
{
    const uint8_t *paging;
    size_t paging_len;
    bool is_unmet = false;
    bool has_more = ph_cql_result_paging(*answer, &paging, &paging_len);
    *out_goes_on = false;
    switch (job->statement->info->role) {
    case PH_CQL_ROLE_ABSENT:
        is_unmet = has_row(job, *answer, 0);
        *out_goes_on = has_more && !is_unmet;
        break;
    case PH_CQL_ROLE_ABSENT_OTHER: is_unmet = has_row(job, *answer, 3); break;
    case PH_CQL_ROLE_PRESENT: is_unmet = !has_row(job, *answer, 0); break;
    case PH_CQL_ROLE_CONDITIONAL: is_unmet = job->entry->required != 0 && !is_applied(*answer); break;
    case PH_CQL_ROLE_UNLESS:
        if (has_row(job, *answer, 2)) {
            run->is_left_out[job->entry_index] = true;
        } else {
            *out_goes_on = has_more;
        }
        break;
    case PH_CQL_ROLE_EACH_READ: *out_goes_on = has_more; break;
    default: break;
    }
    if (!is_unmet) {
        return PH_OK;
    }
    return ph_fail(err, job->entry->required, "%s: %s", ph_stmt_info(job->entry->stmt)->name,
                   job->statement->info->role == PH_CQL_ROLE_PRESENT ? "the row does not exist"
                                                                     : "the row already exists");
}

static void send_page(struct ph_cassandra_run *run, unsigned index, const struct ph_cql_result *after);

static bool removes_messages(const struct ph_plan *plan)
{
    return (plan->stages & (1U << PH_STAGE_REMOVE_TRUTH)) != 0;
}

/* The messages are gone once their primary rows are. If removing their content fails, removals.h repeats that. */
static bool can_be_put_off(const struct ph_cassandra_run *run, const struct ph_cassandra_job *job)
{
    return run->engine->prepared.texts[job->entry->stmt].asks_everywhere && removes_messages(run->plan) &&
           !run->plan->has_last_rows;
}

static void on_answer(struct ph_cassandra_request *request, int result, struct ph_cql_result **answer,
                      struct ph_error *err)
{
    struct ph_cassandra_run *run = request->ctx;
    unsigned index = request->index;
    const struct ph_cassandra_job *job = &run->jobs[index];
    bool goes_on = false;
    bool is_visible = false;
    for (unsigned i = 0; i < job->together; i++) {
        /* A truth that is early is taken back with its content. */
        is_visible =
            is_visible || (ph_cassandra_job_is_visible(job + i) && !run->is_early[job[i].entry_index]);
    }
    pthread_mutex_lock(&run->lock);
    /* Of a timeout nobody knows what became. */
    if (is_visible && (result == PH_OK || result == PH_EUNKNOWN_OUTCOME)) {
        bool has_changed =
            job->statement->info->role != PH_CQL_ROLE_CONDITIONAL || result != PH_OK || is_applied(*answer);
        run->is_visible = run->is_visible || has_changed;
        run->has_removed = run->has_removed || job->entry->stage == PH_STAGE_REMOVE_TRUTH;
    }
    if (result == PH_OK) {
        result = judge(run, job, answer, &goes_on, err);
    }
    if ((result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME) && can_be_put_off(run, job)) {
        run->has_failed_removal = true;
    } else if (result != PH_OK && !ph_cassandra_steps_are_over(run)) { /* the index does not need that step */
        fail(run, result, err);
    }
    goes_on = goes_on && result == PH_OK;
    run->window = WINDOW;
    struct ph_cql_result *page = *answer;
    if (result == PH_OK && job->statement->info->role == PH_CQL_ROLE_EACH_READ) {
        keep(run, job, answer);
    }
    pthread_mutex_unlock(&run->lock);
    if (goes_on) {
        send_page(run, index, page);
        return;
    }
    pthread_mutex_lock(&run->lock);
    run->under_way--;
    bool is_mine = !run->is_pumping;
    run->is_pumping = true;
    pthread_mutex_unlock(&run->lock);
    if (is_mine) {
        pump(run);
    }
}

/* ---- Sending ---- */

static int make_plain_request(struct ph_cassandra_run *run, const struct ph_cassandra_job *job,
                              struct ph_cassandra_request **out_request, struct ph_error *err)
{
    const bool is_of_index = job->statement->info->role == PH_CQL_ROLE_INDEX_REMOVE;
    const struct ph_cassandra_time time = {is_of_index ? run->index_us : run->plan->time_us,
                                           job->entry->behind_us};
    if (job->each == NULL) {
        return ph_cassandra_request_new(run->engine, job->statement, job->entry->params,
                                        job->entry->param_count, ph_cassandra_job_is_loose(job), time,
                                        out_request, err);
    }
    struct ph_value columns[PH_CQL_COLUMNS_MAX];
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    for (unsigned i = 0; i < job->each_statement->ready.column_count; i++) {
        struct ph_cassandra_cell cell =
            ph_cassandra_answer_cell(job->each_statement, job->each, job->each_row, i);
        columns[i] = ph_cassandra_cell_value(&cell, &arena);
    }
    int result =
        ph_cassandra_request_new(run->engine, job->statement, columns,
                                 job->each_statement->ready.column_count, true, time, out_request, err);
    ph_arena_fini(&arena);
    return result;
}

static int make_request(struct ph_cassandra_run *run, const struct ph_cassandra_job *job,
                        struct ph_cassandra_request **out_request, struct ph_error *err)
{
    int result = make_plain_request(run, job, out_request, err);
    if (result == PH_OK) {
        struct ph_cassandra_request *request = *out_request;
        request->span = run->plan->span; /* this thread may be anybody's */
        request->item.operation = run->begun_us;
        request->is_bulk = run->is_bulk;
        request->is_everywhere =
            run->plan->is_everywhere && ph_cassandra_job_key(job, &(struct ph_uuid){{0}});
        request->expires_us = run->plan->expires_us;
    }
    return result;
}

/* Of JOB and of those that go with it. */
static int make_requests(struct ph_cassandra_run *run, const struct ph_cassandra_job *job,
                         struct ph_cassandra_request **out_request, struct ph_error *err)
{
    struct ph_cassandra_request **last = out_request;
    int result = PH_OK;
    for (unsigned i = 0; i < job->together && result == PH_OK; i++) {
        result = make_request(run, job + i, last, err);
        if (result == PH_OK) {
            last = &(*last)->also;
        }
    }
    if (result != PH_OK && *out_request != NULL) {
        ph_cassandra_request_drop(*out_request);
    }
    return result;
}

/* A repeated write gets a later default timestamp, with which a visible row could overwrite a change that followed it. */
static bool may_repeat(const struct ph_cassandra_job *job)
{
    bool may = true;
    for (unsigned i = 0; may && i < job->together; i++) {
        const enum ph_plan_stage stage = job[i].entry->stage;
        may = job[i].statement->settings.is_idempotent &&
              (job[i].statement->has_timestamp || (stage != PH_STAGE_TRUTH && stage != PH_STAGE_PROJECTION));
    }
    return may;
}

/* The failure to make a request is the job's answer. */
static void send_page(struct ph_cassandra_run *run, unsigned index, const struct ph_cql_result *after)
{
    struct ph_cassandra_request *request = NULL;
    struct ph_error err = {0};
    int result = make_requests(run, &run->jobs[index], &request, &err);
    if (result != PH_OK) {
        struct ph_cql_result *none = NULL;
        struct ph_cassandra_request stand_in = {.ctx = run, .index = index};
        on_answer(&stand_in, result, &none, &err);
        return;
    }
    const uint8_t *paging;
    size_t paging_len;
    if (after != NULL && ph_cql_result_paging(after, &paging, &paging_len)) {
        request->paging = ph_arena_bytes(&request->arena, ph_bytes_of(paging, paging_len));
    }
    request->done = on_answer;
    request->ctx = run;
    request->index = index;
    request->may_repeat = may_repeat(&run->jobs[index]);
    pthread_mutex_lock(&run->lock);
    const bool is_first = !run->has_sent;
    run->has_sent = true;
    pthread_mutex_unlock(&run->lock);
    request->is_admitted = !is_first;
    /* The first request is sent by the pump, so the run is still there afterwards. */
    if (ph_cassandra_request_send(request) && is_first) {
        pthread_mutex_lock(&run->lock);
        run->window = WINDOW;
        pthread_mutex_unlock(&run->lock);
    }
}

static void ignore(struct ph_cassandra_request *request, int result, struct ph_cql_result **answer,
                   struct ph_error *err)
{
    (void)request;
    (void)result;
    (void)answer;
    (void)err;
}

/* Nobody waits for it, and its failure fails nothing: it is counted with the statement. */
static void send_loose(struct ph_cassandra_run *run, unsigned index)
{
    struct ph_cassandra_request *request = NULL;
    struct ph_error err = {0};
    if (make_requests(run, &run->jobs[index], &request, &err) == PH_OK) {
        request->done = ignore;
        (void)ph_cassandra_request_send(request);
    }
    pthread_mutex_lock(&run->lock);
    run->under_way--;
    pthread_mutex_unlock(&run->lock);
}

/* ---- The end ---- */

static void log_failure(struct ph_cassandra *engine, const struct ph_plan *plan)
{
    uint64_t now_ms = ph_mono_ms(engine->db.clock);
    uint64_t logged_ms = atomic_load(&engine->logged_ms);
    bool is_due = logged_ms == 0 || now_ms - logged_ms >= LOG_EVERY_MS;
    if (!is_due || !atomic_compare_exchange_strong(&engine->logged_ms, &logged_ms, now_ms)) {
        atomic_fetch_add(&engine->unlogged, 1);
        return;
    }
    struct ph_log_line line;
    ph_log_begin(&line, engine->log, PH_LOG_ERROR, "store-write-failed");
    ph_log_u64(&line, "plans", 1 + atomic_exchange(&engine->unlogged, 0));
    ph_log_error(&line, &plan->error);
    ph_log_end(&line);
}

/* The class as plan.h has it: of what could not be written nothing is known once some of the plan can be seen. */
static int outcome(const struct ph_cassandra_run *run)
{
    switch (run->result) {
    case PH_EUNAVAILABLE:
    case PH_EBUSY:
    case PH_EUNKNOWN_OUTCOME: break;
    default: return run->result;
    }
    if (run->is_visible) {
        return PH_EUNKNOWN_OUTCOME;
    }
    return run->result == PH_EUNKNOWN_OUTCOME ? PH_EUNAVAILABLE : run->result;
}

static void finish(struct ph_cassandra_run *run)
{
    struct ph_cassandra *engine = run->engine;
    struct ph_plan *plan = run->plan;
    int result = run->result == PH_OK ? PH_OK : outcome(run);
    if (result != PH_OK) {
        plan->error = run->error;
        plan->error.code = result;
        if ((result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME || result == PH_EBUG) &&
            !ph_cassandra_removals_own(plan)) {
            log_failure(engine, plan);
        }
    } else if (plan->count > 0) {
        ph_problem_clear(engine->log, PH_PROBLEM_STORE_WRITES, NULL);
    }
    /* An interrupted plan may have removed some primary rows. Content that is still referenced stays. */
    if (result == PH_OK ? run->puts_off : run->has_removed) {
        ph_cassandra_removals_add(engine->removals, plan);
    }
    for (unsigned i = 0; i < plan->count; i++) {
        for (struct ph_cassandra_seen *seen = run->seen[i]; seen != NULL; seen = seen->next) {
            ph_cql_result_free(seen->answer);
        }
    }
    if (run->skips_derived) {
        ph_cassandra_derived_end_plan(&engine->derived);
    }
    free(run->jobs);
    ph_arena_fini(&run->arena);
    pthread_mutex_destroy(&run->lock);
    free(run);
    ph_plan_finish(plan, result);
    pthread_mutex_lock(&engine->lock);
    engine->plans--;
    if (engine->plans == 0) {
        ph_cond_broadcast(&engine->is_idle);
    }
    pthread_mutex_unlock(&engine->lock);
}

static bool is_expired(const struct ph_cassandra_run *run)
{
    return run->plan->expires_us != 0 && ph_real_us(run->engine->db.clock) >= run->plan->expires_us;
}

/* Reports whether the plan waits for an answer in this step. */
static bool is_awaited(const struct ph_cassandra_run *run)
{
    for (unsigned i = 0; i < run->job_count; i++) {
        if (!ph_cassandra_job_is_loose(&run->jobs[i])) {
            return true;
        }
    }
    return false;
}

/* Called by whoever set is_pumping. */
static void pump(struct ph_cassandra_run *run)
{
    for (;;) {
        enum { SEND, STEP, LEAVE, FINISH } what;
        unsigned job = 0;
        pthread_mutex_lock(&run->lock);
        if (run->result != PH_OK) {
            run->next_job = run->job_count;
        }
        while (run->has_failed_removal && run->next_job < run->job_count &&
               can_be_put_off(run, &run->jobs[run->next_job])) {
            run->next_job += run->jobs[run->next_job].together;
        }
        if (run->next_job < run->job_count && run->under_way < run->window) {
            what = SEND;
            job = run->next_job;
            run->next_job += run->jobs[job].together;
            run->under_way++;
        } else if (run->under_way > 0) {
            what = LEAVE;
            run->is_pumping = false;
        } else {
            what = run->result != PH_OK || ph_cassandra_steps_are_over(run) ? FINISH : STEP;
            run->next_job = 0;
            run->puts_off = run->puts_off || run->has_failed_removal;
        }
        pthread_mutex_unlock(&run->lock);
        switch (what) {
        case SEND:
            if (ph_cassandra_job_is_loose(&run->jobs[job])) {
                send_loose(run, job);
            } else {
                send_page(run, job, NULL);
            }
            break;
        case STEP:
            if (is_expired(run)) {
                struct ph_error err = {0};
                fail(run,
                     ph_fail(&err, PH_EUNAVAILABLE, "the write timed out before it was sent to Cassandra"),
                     &err);
                break;
            }
            ph_cassandra_step_fill(run);
            run->step++;
            if (is_awaited(run)) {
                ph_db_count_round(&run->engine->db, run->plan->first->stmt);
            }
            break;
        case LEAVE: return;
        case FINISH: finish(run); return;
        }
    }
}

/* ---- The beginning ---- */

static int prepare_entries(struct ph_cassandra *engine, struct ph_plan *plan)
{
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        int result = ph_cassandra_prepare(&engine->prepared, entry->stmt, &plan->error);
        if (result != PH_OK) {
            return result;
        }
    }
    return PH_OK;
}

void ph_cassandra_submit(struct ph_db *db, struct ph_plan *plan)
{
    struct ph_cassandra *engine = (struct ph_cassandra *)db;
    ph_plan_run_hooks(plan);
    int result = prepare_entries(engine, plan);
    if (result != PH_OK || plan->count == 0) {
        ph_plan_finish(plan, result);
        return;
    }
    struct ph_cassandra_run *run = ph_zalloc(sizeof *run);
    run->engine = engine;
    run->plan = plan;
    run->puts_off = ph_cassandra_removals_are_put_off(engine, plan);
    run->is_bulk = ph_db_is_bulk() || ph_cassandra_removals_own(plan) ||
                   (removes_messages(plan) && plan->count > BULK_REMOVAL_ENTRIES);
    run->skips_derived = ph_cassandra_derived_begin_plan(&engine->derived);
    run->window = run->is_bulk ? 1 : WINDOW;
    run->begun_us = ph_mono_us(db->clock);
    plan->time_us = plan->time_us != 0 ? plan->time_us : ph_db_message_time_us(db);
    ph_arena_init(&run->arena, RUN_ARENA_BYTES);
    pthread_mutex_init(&run->lock, NULL);
    run->entries = ph_arena_alloc(&run->arena, plan->count * sizeof(struct ph_plan_entry *));
    run->is_left_out = ph_arena_zalloc(&run->arena, plan->count * sizeof *run->is_left_out);
    run->is_early = ph_arena_zalloc(&run->arena, plan->count * sizeof *run->is_early);
    run->seen = ph_arena_zalloc(&run->arena, plan->count * sizeof(struct ph_cassandra_seen *));
    unsigned count = 0;
    for (struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        run->entries[count++] = entry;
        if ((engine->prepared.texts[entry->stmt].roles & (1U << PH_CQL_ROLE_INDEX_REMOVE)) != 0) {
            run->index_us = (uint64_t)ph_cql_timestamp(engine->session);
        }
    }
    pthread_mutex_lock(&engine->lock);
    engine->plans++;
    pthread_mutex_unlock(&engine->lock);
    run->is_pumping = true;
    pump(run);
}
