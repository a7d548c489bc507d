/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Batches, and how their outcomes are stored.
 *
 * A DSN must be durable before the outcome that it reports, or a crash could lose it. A success is therefore reported
 * first and recorded afterwards. A failure is recorded as pending with its reply, and attempt.c makes it final after
 * storing one DSN for the whole attempt.
 */
#include "base/local.h"
#include "base/mem.h"
#include "delivery/resume.h"
#include "outbound/runner/runner-private.h"

/* Deferring a large backlog must not fill the store's write queue, which incoming mail shares. */
enum { UNSENT_WRITES_MAX = 64 };

struct ph_queue_result *ph_result_copy(const struct ph_queue_result *result)
{
    const size_t host_size = strlen(result->remote_host) + 1;
    const size_t reply_size = strlen(result->reply) + 1;
    struct ph_queue_result *copy = ph_alloc(sizeof *copy + host_size + reply_size);
    char *texts = (char *)(copy + 1);
    *copy = *result;
    copy->remote_host = memcpy(texts, result->remote_host, host_size);
    copy->reply = memcpy(texts + host_size, result->reply, reply_size);
    return copy;
}

struct ph_batch *ph_batch_new(struct ph_attempt *attempt)
{
    struct ph_batch *batch = ph_zalloc(sizeof *batch);
    batch->attempt = attempt;
    attempt->parts++;
    return batch;
}

static void free_batch(struct ph_batch *batch)
{
    if (batch->route != NULL) {
        ph_route_unref(&batch->route);
    }
    ph_array_fini(&batch->recipients);
    free(batch->reason);
    free(batch);
}

void ph_batch_drop(struct ph_batch *batch)
{
    batch->attempt->parts--;
    free_batch(batch);
}

void ph_batch_end(struct ph_batch *batch)
{
    struct ph_attempt *attempt = batch->attempt;
    free_batch(batch);
    ph_attempt_release(attempt);
}

/* ---- Recording ---- */

static void on_recorded(void *ctx, int result)
{
    struct ph_batch *batch = ctx;
    struct ph_runner *runner = batch->attempt->runner;
    runner->references++;
    ph_runner_lock(runner);
    batch->attempt->is_skipped |= result != PH_OK;
    bool is_passed_on = false;
    if (batch->connection != NULL) {
        is_passed_on = ph_outgoing_resume(batch);
    } else if (batch->reason != NULL) {
        runner->unsent_writing--;
        if (ph_batches_can_record_unsent(runner)) {
            ph_runner_set_alarm(runner, 0);
        }
    }
    ph_runner_unlock(runner);
    if (!is_passed_on) {
        ph_batch_end(batch);
    }
    ph_runner_end_write(runner);
    ph_runner_unref(runner);
}

/* Outcomes that wait for the tracker, for the DSN that reports a success, or for the deletion of a bounce's held copy. */
struct recording {
    struct ph_job job;
    struct ph_batch *batch;
    bool has_success;
    struct ph_arena arena;
    struct ph_queue_outcome *outcomes;
    size_t count;
};

static bool wants_success(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome)
{
    return outcome->result.state == PH_QUEUE_SENT &&
           ph_notice_is_wanted(attempt->message, outcome->recipient, PH_DSN_RELAYED);
}

static bool ends_hold(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcomes, size_t count)
{
    for (size_t i = 0; attempt->message->origin.has_held_copy && i < count; i++) {
        if (outcomes[i].result.state == PH_QUEUE_SENT) {
            return true;
        }
    }
    return false;
}

/* The mail has been sent, so the outcome is recorded even if the DSN cannot be stored. */
static void report_success(struct recording *recording)
{
    struct ph_attempt *attempt = recording->batch->attempt;
    struct ph_dsn_entry *entries = ph_arena_alloc(&recording->arena, recording->count * sizeof *entries);
    size_t count = 0;
    for (size_t i = 0; i < recording->count; i++) {
        const struct ph_queue_outcome *outcome = &recording->outcomes[i];
        if (wants_success(attempt, outcome)) {
            entries[count++] = (struct ph_dsn_entry){outcome->recipient, PH_DSN_RELAYED, &outcome->result};
        }
    }
    if (!ph_notice_send(attempt, entries, count)) {
        ph_report_notice(attempt, PH_RUNNER_NOTICE_DROPPED, NULL,
                         "the report of success could not be stored");
    }
}

static void run_recording(struct ph_job *job)
{
    struct recording *recording = PH_OWNER(job, struct recording, job);
    struct ph_attempt *attempt = recording->batch->attempt;
    struct ph_runner *runner = attempt->runner;
    if (recording->has_success) {
        report_success(recording);
    }
    if (ends_hold(attempt, recording->outcomes, recording->count)) {
        ph_undeliverable_end(attempt);
    }
    ph_attempt_record(attempt, recording->outcomes, recording->count, on_recorded, recording->batch);
    ph_arena_fini(&recording->arena);
    free(recording);
    ph_runner_end_write(runner);
}

static bool submit_recording(struct ph_batch *batch, const struct ph_queue_outcome *outcomes, size_t count,
                             bool has_success)
{
    struct recording *recording = ph_alloc(sizeof *recording);
    *recording = (struct recording){
        .job.run = run_recording, .batch = batch, .has_success = has_success, .count = count};
    ph_arena_init(&recording->arena, 0);
    recording->outcomes = ph_arena_copy(&recording->arena, outcomes, count * sizeof *outcomes);
    for (size_t i = 0; i < count; i++) {
        struct ph_queue_result *result = &recording->outcomes[i].result;
        result->remote_host = ph_arena_strdup(&recording->arena, ph_bytes_str(result->remote_host));
        result->reply = ph_arena_strdup(&recording->arena, ph_bytes_str(result->reply));
    }
    const bool is_urgent = batch->connection != NULL || batch->attempt->is_fresh;
    if (ph_runner_submit(batch->attempt->runner, &recording->job, is_urgent)) {
        return true;
    }
    ph_arena_fini(&recording->arena);
    free(recording);
    return false;
}

void ph_batch_record(struct ph_batch *batch, const struct ph_queue_outcome *outcomes, size_t count,
                     bool reports_success)
{
    struct ph_attempt *attempt = batch->attempt;
    PH_LOCAL_HEAP struct ph_queue_outcome *stored = ph_alloc(count * sizeof *stored);
    bool has_success = false;
    for (size_t i = 0; i < count; i++) {
        stored[i] = outcomes[i];
        has_success |= reports_success && wants_success(attempt, &stored[i]);
        if (stored[i].result.state == PH_QUEUE_FAILED &&
            (ph_notice_is_wanted(attempt->message, stored[i].recipient, PH_DSN_FAILED) ||
             attempt->message->origin.entry == PH_ENTRY_JOURNAL)) {
            stored[i].result.state = PH_QUEUE_PENDING;
            attempt->recipients[stored[i].recipient].has_failed = true;
        }
    }
    const bool may_block = has_success || ph_attempt_is_tracked(attempt) || ends_hold(attempt, stored, count);
    if (!may_block || !submit_recording(batch, stored, count, has_success)) {
        ph_attempt_record(attempt, stored, count, on_recorded, batch);
    }
}

/* A domain whose MX is this server may have become local while its mail waited. Defers that failure once, and marks the message, so that
 * the next attempt resolves and journals its local recipients. This thread may not block on the store. */
static void defer_first_loop(const struct ph_attempt *attempt, struct ph_queue_result *result)
{
    if (strcmp(result->status, "5.4.6") == 0 && result->reply[0] != '5' &&
        (!attempt->is_fresh || attempt->is_forced) && !ph_delivery_needs_resuming(attempt->message)) {
        ph_queue_update(attempt->runner->options.queue, attempt->item, PH_QUEUE_ROUTED | PH_QUEUE_CROSSING,
                        PH_HOLD_NONE);
        *result = (struct ph_queue_result){
            PH_QUEUE_PENDING, "4.4.6", "",
            "the domain's MX is this server; the next attempt checks whether the domain is local now"};
    }
}

void ph_batch_conclude(struct ph_batch *batch, const struct ph_queue_outcome *outcomes, size_t count,
                       const struct ph_smtp_result *result, bool is_relay)
{
    PH_LOCAL_HEAP struct ph_queue_outcome *applied = ph_alloc(count * sizeof *applied);
    for (size_t i = 0; i < count; i++) {
        applied[i] = outcomes[i];
        defer_first_loop(batch->attempt, &applied[i].result);
        ph_refusals_note(batch->attempt, &applied[i], is_relay, result != NULL && result->is_sender_refused);
        ph_outcome_apply_soft_bounce(batch->attempt, &applied[i]);
        ph_report_outcome(batch->attempt, &applied[i], false, result == NULL ? NULL : result->tls);
    }
    ph_batch_record(batch, applied, count, result != NULL && !result->has_dsn);
}

/* ---- Batches that end without a transaction ---- */

bool ph_batches_can_record_unsent(const struct ph_runner *runner)
{
    return ph_fair_count(&runner->unsent) > 0 && runner->unsent_writing <= UNSENT_WRITES_MAX / 2;
}

void ph_batch_give_up(struct ph_batch *batch, const struct ph_queue_result *reason)
{
    struct ph_runner *runner = batch->attempt->runner;
    batch->reason = reason == NULL ? NULL : ph_result_copy(reason);
    ph_list_append(ph_fair_side(&runner->unsent, batch->attempt->is_fresh), &batch->link);
    if (ph_batches_can_record_unsent(runner)) {
        ph_runner_set_alarm(runner, 0);
    }
}

static void record_reason(struct ph_batch *batch)
{
    const size_t count = batch->recipients.count;
    PH_LOCAL_HEAP struct ph_queue_outcome *outcomes = ph_alloc(count * sizeof *outcomes);
    for (size_t i = 0; i < count; i++) {
        outcomes[i] = (struct ph_queue_outcome){batch->recipients.items[i], *batch->reason};
    }
    ph_batch_conclude(batch, outcomes, count, NULL, false);
}

static struct ph_batch *next_unsent(struct ph_runner *runner)
{
    ph_runner_lock(runner);
    struct ph_link *link = runner->unsent_writing < UNSENT_WRITES_MAX ? ph_fair_pop(&runner->unsent) : NULL;
    struct ph_batch *batch = link == NULL ? NULL : PH_OWNER(link, struct ph_batch, link);
    if (batch != NULL && batch->reason != NULL) {
        runner->unsent_writing++;
        runner->writing++;
    }
    ph_runner_unlock(runner);
    return batch;
}

void ph_batches_record_unsent(struct ph_runner *runner)
{
    struct ph_batch *batch;
    for (unsigned i = 0; i < UNSENT_WRITES_MAX && (batch = next_unsent(runner)) != NULL; i++) {
        if (batch->reason != NULL) {
            record_reason(batch);
        } else {
            ph_batch_end(batch);
        }
    }
}
