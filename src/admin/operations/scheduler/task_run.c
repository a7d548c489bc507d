/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an operation finds is counted, and the first findings are kept: enough to see what it is about; all are in the log.
 */
#include "admin/operations/scheduler/task_run.h"

#include <stdlib.h>

#include "account/ids.h"
#include "admin/operations/run.h"
#include "admin/operations/scheduler/tasks.h"
#include "admin/tasks/task_item.h"
#include "admin/tasks/task_share.h"
#include "auth/credential/tokens.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"

enum { FINDINGS_KEPT = 20 };

struct ph_task_run {
    struct ph_task_run_options options;
    char *operation;
    char actor[sizeof "task:" + PH_UUID_TEXT_LEN];
    json_t *arguments;
    uint64_t submitted_us;
    struct ph_thread thread;
    pthread_mutex_t lock; /* for all below */
    bool is_unwanted;
    bool was_refused; /* the operation heard so */
    bool has_ended;
    int result;
    struct ph_error err;
    json_t *answer;
    json_t *progress; /* the last that the operation said */
    uint64_t began_us;
    uint64_t first_told_us; /* when a part was named first, and which */
    double first_part;
    uint64_t finding_count;
    json_t *findings;
};

/* ---- What the operation says ---- */

/* Unlocks RUN, and fails if the task is to stop. */
static int end_call(struct ph_task_run *run, struct ph_error *err)
{
    bool is_unwanted = run->is_unwanted;
    run->was_refused = run->was_refused || is_unwanted;
    pthread_mutex_unlock(&run->lock);
    /* No class that an operation would wait out. */
    return is_unwanted ? ph_fail(err, PH_ECONFLICT, "the task was asked to stop") : PH_OK;
}

static int take_progress(void *ctx, json_t *report, struct ph_error *err)
{
    struct ph_task_run *run = ctx;
    double part = json_real_value(json_object_get(report, "part"));
    pthread_mutex_lock(&run->lock);
    if (part > 0 && run->first_told_us == 0) {
        run->first_told_us = ph_mono_us(run->options.admin->clock);
        run->first_part = part;
    }
    json_decref(run->progress);
    run->progress = json_incref(report);
    return end_call(run, err);
}

static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_task_run *run = ctx;
    pthread_mutex_lock(&run->lock);
    run->finding_count++;
    if (json_array_size(run->findings) < FINDINGS_KEPT) {
        json_array_append(run->findings, item);
    }
    return end_call(run, err);
}

static int take_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    (void)ctx;
    (void)octets;
    return ph_fail(err, PH_EBUG, "a task cannot return message content");
}

/* ---- What is known of it ---- */

/* In seconds, from how long it took from the first part that was named to this; -1: nobody knows. */
static json_int_t time_left(const struct ph_task_run *run, uint64_t now_us)
{
    double part = json_real_value(json_object_get(run->progress, "part"));
    if (run->has_ended && run->result == PH_OK) {
        return 0;
    }
    if (run->first_told_us == 0 || part <= run->first_part || now_us <= run->first_told_us) {
        return -1;
    }
    double spent = (double)(now_us - run->first_told_us) / 1000000;
    return (json_int_t)(spent * (1 - part) / (part - run->first_part));
}

static json_t *progress_of(const struct ph_task_run *run)
{
    uint64_t now_us = ph_mono_us(run->options.admin->clock);
    json_int_t done = json_integer_value(json_object_get(run->progress, "done"));
    json_t *of = json_object_get(run->progress, "of");
    json_int_t left = time_left(run, now_us);
    double spent = (double)(now_us - run->began_us + 1) / 1000000;
    json_t *progress = json_pack("{s:I, s:O*, s:I}", "done", done, "of", of, "rate",
                                 (json_int_t)((double)done / spent + 0.5));
    if (of == NULL) {
        json_object_set_new(progress, "of", json_null());
    }
    json_object_set_new(progress, "secondsLeft", left < 0 ? json_null() : json_integer(left));
    json_object_update_missing(progress, json_object_get(run->progress, "progress"));
    return progress;
}

char *ph_task_run_information(struct ph_task_run *run)
{
    char now[PH_TASK_TIME_BYTES];
    ph_task_time(ph_real_us(run->options.admin->clock) / 1000, now);
    pthread_mutex_lock(&run->lock);
    json_t *information =
        json_pack("{s:s, s:o, s:I, s:O}", "timestamp", now, "progress", progress_of(run), "findingCount",
                  (json_int_t)run->finding_count, "findings", run->findings);
    if (run->answer != NULL) {
        json_object_set(information, "result", run->answer);
    }
    if (run->has_ended && run->result != PH_OK && !run->was_refused) {
        json_object_set_new(information, "error", ph_task_error(&run->err));
    }
    char *text = json_dumps(information, JSON_COMPACT);
    json_decref(information);
    pthread_mutex_unlock(&run->lock);
    return text == NULL ? ph_strdup("{}") : text;
}

enum ph_task_run_state ph_task_run_state(struct ph_task_run *run)
{
    pthread_mutex_lock(&run->lock);
    enum ph_task_run_state state = !run->has_ended        ? PH_TASK_RUN_GOES_ON
                                   : run->result == PH_OK ? PH_TASK_RUN_DONE
                                   : run->was_refused     ? PH_TASK_RUN_ENDED_EARLY
                                                          : PH_TASK_RUN_FAILED;
    pthread_mutex_unlock(&run->lock);
    return state;
}

/* ---- Life ---- */

static void thread_main(void *arg)
{
    (void)ph_db_set_bulk(true);
    struct ph_task_run *run = arg;
    const struct ph_by by = {.protocol =
                                 run->operation}; /* so the history says what deleted somebody's mail */
    const char *domains = json_string_value(json_object_get(run->arguments, PH_TASK_DOMAINS));
    const struct ph_grant grant = {PH_TOKEN_ALL, ph_bytes_str(domains == NULL ? "" : domains)};
    json_t *arguments = json_copy(run->arguments);
    json_object_del(arguments, PH_TASK_DOMAINS);
    json_object_del(arguments, PH_TASK_ACCOUNT);
    struct ph_admin *admin = run->options.admin;
    PH_LOCAL_ARENA(arena);
    const struct ph_request_account account = {
        ph_admin_resolve(admin, run->operation, arguments, &arena).address,
        ph_id_stored(ph_json_bytes(run->arguments, PH_TASK_ACCOUNT))};
    const struct ph_admin_request request = {.operation = run->operation,
                                             .arguments = arguments,
                                             .by = &by,
                                             .actor = run->actor,
                                             .grant = domains == NULL ? NULL : &grant,
                                             .account = account};
    const struct ph_admin_sink sink = {run, take_item, take_octets, take_progress};
    struct ph_error err = {0};
    json_t *answer = NULL;
    const bool is_removed = ph_id_is_set(account.id) && !ph_id_survives(ph_accounts_states(admin->accounts),
                                                                        account.id, run->submitted_us);
    int result = is_removed ? ph_fail(&err, PH_ENOTFOUND, "%.160s was removed after the task was submitted",
                                      ph_arena_strdup(&arena, account.address))
                            : ph_admin_run(admin, &request, &sink, &answer, &err);
    json_decref(arguments);
    pthread_mutex_lock(&run->lock);
    run->result = result;
    run->err = err;
    run->answer = answer;
    run->has_ended = true;
    pthread_mutex_unlock(&run->lock);
    run->options.ended(run->options.ctx);
}

/* What was found before a restart was found all the same; but a dry run finds it again. */
static void take_findings_of(struct ph_task_run *run, const struct ph_task_row *row)
{
    json_t *before = json_loadb((const char *)row->information.ptr, row->information.len, 0, NULL);
    json_t *findings = json_object_get(before, "findings");
    if (json_is_array(findings) && !json_is_true(json_object_get(run->arguments, "dry-run"))) {
        json_array_extend(run->findings, findings);
        run->finding_count = (uint64_t)json_integer_value(json_object_get(before, "findingCount"));
    }
    json_decref(before);
}

static void release(struct ph_task_run *run)
{
    json_decref(run->arguments);
    json_decref(run->answer);
    json_decref(run->progress);
    json_decref(run->findings);
    pthread_mutex_destroy(&run->lock);
    free(run->operation);
    free(run);
}

int ph_task_run_start(const struct ph_task_run_options *options, struct ph_task_run **out_run,
                      struct ph_error *err)
{
    const struct ph_task_row *row = options->row;
    struct ph_task_run *run = ph_zalloc(sizeof *run);
    run->options = *options;
    run->options.row = NULL;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, id);
    (void)snprintf(run->actor, sizeof run->actor, "task:%s", id);
    pthread_mutex_init(&run->lock, NULL);
    run->operation = ph_alloc(row->operation.len + 1);
    snprintf(run->operation, row->operation.len + 1, "%.*s", (int)row->operation.len,
             (const char *)row->operation.ptr);
    run->arguments = json_loadb((const char *)row->arguments.ptr, row->arguments.len, 0, NULL);
    run->submitted_us = ph_uuid_unix_us(&row->id);
    run->findings = json_array();
    run->began_us = ph_mono_us(options->admin->clock);
    if (row->started_ms != 0) {
        /* It has begun anew; now it goes on. */
        json_object_del(run->arguments, "anew");
        take_findings_of(run, row);
    }
    const int result = ph_thread_start(&run->thread, "ph-task", thread_main, run, err);
    if (result != PH_OK) {
        release(run);
        return result;
    }
    *out_run = run;
    return PH_OK;
}

void ph_task_run_end_early(struct ph_task_run *run)
{
    pthread_mutex_lock(&run->lock);
    run->is_unwanted = true;
    pthread_mutex_unlock(&run->lock);
}

void ph_task_run_free(struct ph_task_run **run_ptr)
{
    struct ph_task_run *run = *run_ptr;
    *run_ptr = NULL;
    ph_thread_join(&run->thread);
    release(run);
}
