/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the repairs of task/repair/repair.h: one under its own command name, or all that apply to the keyspace for
 * `check`. Turns their findings into list items and log events, and their counts into progress reports and the result.
 */
#include "task/repair/repair.h"
#include "admin/core/time_range.h"
#include "admin/operations/functions.h"
#include "base/json.h"
#include "base/local.h"
#include "base/problems.h"
#include "db/trusted_date.h"
#include "mailbox/counts/counts.h"
#include "mailbox/owner.h"
#include "task/long_walk.h"
#include "task/repair/fix_pop3.h"
#include "task/repair/orphans.h"
#include "task/repair/scrub_parts.h"

enum {
    ROWS_PER_SECOND = 500,
    SCRUB_ROWS_PER_SECOND = 100,
    RATE_MAX = 10000000,
    WAIT_SECONDS_MAX = 3600,
    AGE_HOURS = 24,
    AGE_HOURS_MAX = 24 * 366,
};
static const uint64_t HOUR_MS = UINT64_C(3600) * 1000;

/* The repairs of one operation. */
struct job {
    struct ph_operation *op;
    struct ph_repair_options options;
    const struct ph_repair *repair; /* the one that is running */
    bool is_check;
    unsigned repair_count;
    unsigned finished_count;
    struct ph_repair_counts finished; /* the sum of the finished repairs */
};

/* ---- Arguments ---- */

static bool has_flag(const struct ph_operation *op, const char *name)
{
    return json_is_true(json_object_get(op->request->arguments, name));
}

/* A scrub is slow by default, but speeds up if it would not finish before the next one is due. */
static int parse_pace(struct ph_operation *op, struct ph_repair_options *options)
{
    const bool is_scrub = has_flag(op, "scrub");
    const uint64_t days = op->admin->scrub_days == 0 ? 1 : op->admin->scrub_days;
    unsigned seconds = 0;
    int result = ph_op_number_or(op, "rate", is_scrub ? SCRUB_ROWS_PER_SECOND : ROWS_PER_SECOND, RATE_MAX,
                                 &options->rows_per_second);
    result = result == PH_OK ? ph_op_number_or(op, "wait", 0, WAIT_SECONDS_MAX, &seconds) : result;
    options->within_ms = is_scrub ? days * 24 * HOUR_MS : 0;
    options->recheck_ms = seconds * 1000;
    return result;
}

/* A part of a scrub is paced for half of the interval, so that its server can also finish the part of one that dies. */
static int parse_part(struct ph_operation *op, struct ph_repair_options *options)
{
    int result = ph_op_number_or(op, "parts", 0, PH_SCRUB_PARTS_MAX, &options->parts);
    result = result == PH_OK ? ph_op_number_or(op, "part", 0, options->parts, &options->part) : result;
    if (result == PH_OK && options->parts > 0 && options->part == 0) {
        return ph_fail(op->err, PH_EINVALID, "part: expected a number from 1 to %u", options->parts);
    }
    options->within_ms /= options->parts > 1 ? 2 : 1;
    return result;
}

static int parse_age(struct ph_operation *op, struct ph_repair_options *options)
{
    unsigned hours = 0;
    int result = ph_op_age_or(op, "hours", AGE_HOURS, AGE_HOURS_MAX, &hours);
    if (result == PH_OK && hours == 0) {
        return ph_fail(op->err, PH_EINVALID,
                       "--age: expected at least 1 hour; newer content may belong to a delivery in progress");
    }
    options->content_age_ms = hours * HOUR_MS;
    return result;
}

/* ---- Findings ---- */

static void add_text(json_t *item, struct ph_log_line *line, const char *key, struct ph_bytes text)
{
    json_object_set_new(item, key, ph_op_string(text));
    ph_log_bytes(line, key, text);
}

static void add_id(json_t *item, struct ph_log_line *line, const char *key, const struct ph_uuid *id)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    add_text(item, line, key, ph_bytes_str(text));
}

/* Logs FINDING and returns it as a list item. */
static json_t *record_finding(const struct job *job, const struct ph_repair_finding *finding)
{
    const struct ph_repair *repair = job->repair;
    const struct ph_repair_kind *kind = &repair->kinds[finding->kind];
    json_t *item = json_object();
    struct ph_log_line line;
    ph_log_begin(&line, job->op->admin->log, PH_LOG_WARNING, "check-found");
    add_text(item, &line, "kind", ph_bytes_str(kind->name));
    add_text(item, &line, "state", ph_bytes_str(finding->is_repaired ? "repaired" : "found"));
    if ((repair->members & PH_REPAIR_HAS_NAME) != 0) {
        add_text(item, &line, "user", ph_owner_address(job->op->admin->mailboxes, finding->user));
        add_text(item, &line, "name", finding->name);
    }
    if ((repair->members & PH_REPAIR_HAS_MAILBOX) != 0) {
        add_id(item, &line, "mailbox", &finding->mailbox);
    }
    if ((repair->members & PH_REPAIR_HAS_MESSAGE) != 0) {
        add_id(item, &line, "message", &finding->message);
    }
    if ((repair->members & PH_REPAIR_HAS_BLOB) != 0) {
        add_id(item, &line, "blob", &finding->blob);
    }
    ph_log_end(&line);
    for (size_t i = 0; i < PH_REPAIR_DETAILS_MAX && repair->detail_names[i] != NULL; i++) {
        json_object_set_new(item, repair->detail_names[i], json_integer(finding->details[i]));
    }
    if (!finding->is_repaired && kind->action != NULL) {
        json_object_set_new(item, "repair", json_string(kind->action));
    }
    return item;
}

/* Adds the members that every finding of `check` has on the embedded store, and the name of the repair. */
static void add_check_members(json_t *item, const struct ph_repair *repair, const char *problem)
{
    const char *mailbox = json_string_value(json_object_get(item, "mailbox"));
    const char *blob = json_string_value(json_object_get(item, "blob"));
    /* The table that `check` prints has no column for the mailbox id. */
    PH_LOCAL_ARENA(arena);
    json_t *text = ph_json_cstring(
        mailbox == NULL ? problem : ph_arena_printf(&arena, "%s (mailbox %s)", problem, mailbox));
    json_object_update_missing_new(item, json_pack("{s:s, s:s, s:s, s:s, s:s, s:o, s:s}", "user", "", "name",
                                                   "", "mailbox", "", "message", "", "content",
                                                   blob == NULL ? "" : blob, "text", text, "operation",
                                                   repair->name));
}

static int on_finding(const struct ph_repair_finding *finding, void *ctx, struct ph_error *err)
{
    const struct job *job = ctx;
    (void)err;
    json_t *item = record_finding(job, finding);
    if (job->is_check) {
        add_check_members(item, job->repair, job->repair->kinds[finding->kind].problem);
    }
    return ph_op_item(job->op, item);
}

/* ---- Counts ---- */

static void set_count(json_t *object, const char *key, uint64_t count)
{
    json_object_set_new(object, key, json_integer((json_int_t)count));
}

/* Sets the members of OBJECT that describe the job, given the COUNTS of the running repair. */
static void set_counts(json_t *object, const struct job *job, const struct ph_repair_counts *counts)
{
    const struct ph_repair *repair = job->repair;
    if (!job->is_check) {
        set_count(object, repair->row_names[0], counts->rows[0]);
        set_count(object, repair->row_names[1], counts->rows[1]);
        set_count(object, "doubted", counts->suspected);
    } else if (repair->total_name != NULL) {
        set_count(object, repair->total_name, counts->rows[1]);
    }
    set_count(object, "found", job->finished.found + counts->found);
    set_count(object, "repaired", job->finished.repaired + counts->repaired);
}

static struct ph_op_progress progress_of(const struct job *job, const struct ph_repair_counts *counts)
{
    json_t *figures = json_copy(job->op->result); /* has the totals of the finished repairs */
    set_counts(figures, job, counts);
    if (!job->is_check && job->repair->repaired_name != NULL) {
        set_count(figures, job->repair->repaired_name, counts->repaired);
    }
    return (struct ph_op_progress){
        .done = job->finished.rows[0] + job->finished.rows[1] + counts->rows[0] + counts->rows[1],
        .part = (job->finished_count + counts->part) / job->repair_count,
        .figures = figures,
    };
}

static int on_progress(const struct ph_repair_counts *counts, void *ctx, struct ph_error *err)
{
    const struct job *job = ctx;
    const struct ph_op_progress progress = progress_of(job, counts);
    (void)err;
    return ph_op_went_on(job->op, &progress);
}

/* ---- Running ---- */

static int job_init(struct job *job, struct ph_operation *op)
{
    *job = (struct job){.op = op};
    job->options = (struct ph_repair_options){
        .db = op->admin->db,
        .blobs = op->admin->blobs,
        .mailboxes = op->admin->mailboxes,
        .clock = op->admin->clock,
        .is_dry_run = has_flag(op, "dry-run"),
        .restarts = has_flag(op, "anew"),
        .on_finding = on_finding,
        .on_progress = on_progress,
        .ctx = job,
    };
    PH_TRY(parse_pace(op, &job->options));
    return parse_age(op, &job->options);
}

/* Runs the next repair of JOB and adds its counts to the result of the operation. */
static int job_run(struct job *job, const struct ph_repair *repair)
{
    struct ph_repair_options options = job->options;
    struct ph_repair_counts counts;
    options.recheck_ms = repair->has_fixed_recheck ? 0 : options.recheck_ms;
    job->repair = repair;
    const uint64_t begun_us = ph_trusted_us(options.db, ph_real_us(options.clock));
    PH_TRY(ph_repair_run(repair, &options, &counts, job->op->err));
    if (repair == &ph_repair_orphans && !options.is_dry_run && !counts.was_resumed) {
        ph_problem_clear_before(job->op->admin->log, PH_PROBLEM_CONTENT_LEFT,
                                begun_us - (options.content_age_ms * 1000));
    }
    if (job->finished_count + 1 == job->repair_count) {
        const struct ph_op_progress progress = progress_of(job, &counts);
        ph_op_arrived(job->op, &progress);
    }
    set_counts(job->op->result, job, &counts);
    job->finished_count++;
    job->finished.rows[0] += counts.rows[0];
    job->finished.rows[1] += counts.rows[1];
    job->finished.found += counts.found;
    job->finished.repaired += counts.repaired;
    job->finished.was_resumed = counts.was_resumed;
    return PH_OK;
}

int ph_op_repair(struct ph_operation *op)
{
    const struct ph_repair *repair = ph_repair_find(op->request->operation);
    if (repair == NULL) {
        return ph_fail(op->err, PH_EBUG, "no such repair: %.60s", op->request->operation);
    }
    struct job job;
    PH_TRY(job_init(&job, op));
    PH_TRY(repair->resumes_by_token ? parse_part(op, &job.options) : PH_OK);
    PH_TRY(ph_repair_applies(repair, &job.options, op->err));
    if (op->is_rehearsal) {
        return PH_OK;
    }
    job.repair_count = 1;
    const int result = job_run(&job, repair);
    json_object_set_new(op->result, "resumed", json_boolean(job.finished.was_resumed));
    return result;
}

static bool applies(const struct job *job, const struct ph_repair *repair)
{
    if (repair == &ph_repair_maildrops && ph_mailboxes_caps(job->options.mailboxes)->lists_by_uid) {
        return false; /* James does not maintain pop3metadata, and POP3 does not read it */
    }
    struct ph_error ignored = {0};
    return ph_repair_applies(repair, &job->options, &ignored) == PH_OK;
}

/* ---- Stored counts ---- */

struct recounting {
    struct job *job;
    struct ph_long_walk walk;
};

static struct ph_op_progress progress_between_repairs(const struct job *job)
{
    return (struct ph_op_progress){
        .done = job->finished.rows[0] + job->finished.rows[1],
        .part = (double)job->finished_count / job->repair_count,
        .figures = json_copy(job->op->result),
    };
}

static int on_recount_progress(void *ctx, struct ph_error *err)
{
    const struct job *job = ctx;
    const struct ph_op_progress progress = progress_between_repairs(job);
    (void)err;
    return ph_op_went_on(job->op, &progress);
}

static int recount_user(struct ph_id user, void *ctx)
{
    struct recounting *recounting = ctx;
    struct ph_operation *op = recounting->job->op;
    uint64_t messages = 0;
    PH_TRY(ph_counts_repair(op->admin->mailboxes, user, &messages, op->err));
    return ph_long_walk_pace(&recounting->walk, 1 + messages, op->err);
}

/* Runs last, because a full count reads the listings that the repairs correct. */
static int recount(struct job *job)
{
    struct ph_operation *op = job->op;
    struct recounting recounting = {.job = job,
                                    .walk = {.clock = op->admin->clock,
                                             .rows_per_second = job->options.rows_per_second,
                                             .tell = on_recount_progress,
                                             .ctx = job}};
    ph_long_walk_begin(&recounting.walk);
    PH_TRY(ph_user_list(op->admin->accounts, PH_BYTES(""), recount_user, &recounting, op->err));
    job->finished_count++;
    const struct ph_op_progress progress = progress_between_repairs(job);
    ph_op_arrived(op, &progress);
    return PH_OK;
}

int ph_op_check_keyspace(struct ph_operation *op)
{
    if (has_flag(op, "full")) {
        return ph_fail(
            op->err, PH_EINVALID,
            "--full applies only to the embedded store; on Cassandra, run `posthouse check` without it, "
            "and `nodetool repair` to compare the replicas");
    }
    /* The scrub schedules each repair as its own task, and must never remove content. */
    if (has_flag(op, "scrub")) {
        return ph_fail(op->err, PH_EINVALID, "check takes \"scrub\" only on the embedded store");
    }
    struct job job;
    PH_TRY(job_init(&job, op));
    if (op->is_rehearsal) {
        return PH_OK;
    }
    const uint64_t begun_us = ph_real_us(op->admin->clock);
    job.is_check = true;
    job.options.is_dry_run = job.options.is_dry_run || !has_flag(op, "repair");
    job.options.ignores_checkpoint = true; /* exit code 0 must mean that every row was checked */
    for (size_t i = 0; ph_repairs[i] != NULL; i++) {
        job.repair_count += applies(&job, ph_repairs[i]) ? 1 : 0;
    }
    const bool recounts = !job.options.is_dry_run && ph_counts_are_stored(op->admin->mailboxes);
    job.repair_count += recounts ? 1 : 0;
    json_object_update_new(op->result, json_pack("{s:i, s:i, s:i, s:i}", "mailboxes", 0, "messages", 0,
                                                 "contents", 0, "bytes", 0));
    for (size_t i = 0; ph_repairs[i] != NULL; i++) {
        PH_TRY(applies(&job, ph_repairs[i]) ? job_run(&job, ph_repairs[i]) : PH_OK);
    }
    PH_TRY(recounts ? recount(&job) : PH_OK);
    if (!job.options.is_dry_run) {
        ph_problem_clear_before(op->admin->log, PH_PROBLEM_CLEANUP, begun_us);
    }
    return ph_op_check_accounts(op);
}
