/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One attempt at a message: the route lookups at its start, and the DSN and the next due time at its end.
 *
 * Recipients whose routes are known immediately are grouped across domains for a relay. A slow lookup delays only its own domain.
 */
#include "base/local.h"
#include "base/mem.h"
#include "db/trusted_date.h"
#include "delivery/expand/queued_names.h"
#include "delivery/outgoing/sending.h"
#include "delivery/policy/policy.h"
#include "delivery/resume.h"
#include "mailbox/mailbox.h"
#include "outbound/runner/runner-private.h"

bool ph_attempt_is_tracked(const struct ph_attempt *attempt)
{
    const struct ph_runner_tracker *tracker = &attempt->runner->options.tracker;
    return tracker->is_tracked != NULL && tracker->is_tracked(attempt->message);
}

void ph_attempt_record(struct ph_attempt *attempt, const struct ph_queue_outcome *outcomes, size_t count,
                       void (*done)(void *ctx, int result), void *ctx)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_error err = {0};
    if (ph_attempt_is_tracked(attempt) && !attempt->runner->is_ended &&
        options->tracker.track(options->tracker.ctx, attempt->message, outcomes, (unsigned)count, &err) !=
            PH_OK) {
        ph_report_error(attempt, "delivery-status-failed", &err);
    }
    ph_queue_record(options->queue, attempt->item, outcomes, (unsigned)count, done, ctx);
}

/* ---- Routing ---- */

/* Recipients with the same domain and next hop share a lookup. */
struct target {
    unsigned recipient;
    const char *domain;
    const char *hop;
};

static struct target target_of(const struct ph_attempt *attempt, unsigned recipient, struct ph_arena *arena)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    const char *address = attempt->message->recipients[recipient].address;
    const char *at = strrchr(address, '@');
    const struct ph_bytes hop = ph_policy_match(options->accounts, PH_RULE_ROUTE, ph_bytes_str(address),
                                                options->subaddress_separator, arena);
    return (struct target){recipient, at == NULL ? "" : at + 1,
                           hop.len == 0 ? "" : ph_arena_strdup(arena, hop)};
}

static uint32_t hash_settings(const struct ph_attempt *attempt, const struct target *target)
{
    return ph_router_hash_settings(attempt->runner->options.router, ph_queue_route_sender(attempt->message),
                                   target->domain, ph_bytes_str(target->hop));
}

bool ph_batch_has_outdated_route(const struct ph_batch *batch)
{
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0; i < batch->recipients.count; i++) {
        const struct target target = target_of(batch->attempt, batch->recipients.items[i], &arena);
        if (hash_settings(batch->attempt, &target) != batch->attempt->recipients[target.recipient].settings) {
            return true;
        }
    }
    return false;
}

static int compare_lookups(const struct target *one, const struct target *other)
{
    const int order = strcasecmp(one->domain, other->domain);
    return order != 0 ? order : strcmp(one->hop, other->hop);
}

static int compare_targets(const void *one_ptr, const void *other_ptr)
{
    const struct target *one = one_ptr;
    const struct target *other = other_ptr;
    const int order = compare_lookups(one, other);
    return order != 0 ? order : (one->recipient > other->recipient) - (one->recipient < other->recipient);
}

static void on_route(void *ctx, struct ph_route *route, const struct ph_queue_result *failure)
{
    struct ph_batch *batch = ctx;
    struct ph_attempt *attempt = batch->attempt;
    struct ph_runner *runner = attempt->runner;
    batch->route = route;
    runner->references++;
    ph_runner_lock(runner);
    const bool is_stopping = runner->is_stopping;
    if (is_stopping) {
        attempt->is_skipped = true;
    } else if (route == NULL) {
        ph_batch_give_up(batch, failure);
    } else if (attempt->is_routing) {
        ph_list_append(&attempt->routed, &batch->link);
    } else {
        ph_destination_add(batch, route, NULL);
    }
    ph_runner_unlock(runner);
    if (is_stopping) {
        ph_batch_end(batch);
    }
    ph_runner_unref(runner);
}

static void find_routes(struct ph_attempt *attempt, const unsigned *recipients, size_t count)
{
    const char *sender = ph_queue_route_sender(attempt->message);
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_HEAP struct target *targets = ph_alloc((count + 1) * sizeof *targets);
    for (size_t i = 0; i < count; i++) {
        targets[i] = target_of(attempt, recipients[i], &arena);
    }
    qsort(targets, count, sizeof *targets, compare_targets);
    for (size_t at = 0; at < count;) {
        const struct target *first = &targets[at];
        struct ph_batch *batch = ph_batch_new(attempt);
        const uint32_t settings = hash_settings(attempt, first);
        do {
            attempt->recipients[targets[at].recipient].settings = settings;
            ph_array_push(&batch->recipients, targets[at++].recipient);
        } while (at < count && compare_lookups(first, &targets[at]) == 0);
        if (ph_recipient_is_paused(attempt, first->recipient)) {
            on_route(batch, NULL, &ph_paused_result);
        } else {
            ph_router_find(attempt->runner->options.router, sender, first->domain, ph_bytes_str(first->hop),
                           on_route, batch);
        }
    }
}

void ph_attempt_route(struct ph_attempt *attempt, const unsigned *recipients, size_t count)
{
    struct ph_runner *runner = attempt->runner;
    find_routes(attempt, recipients, count);
    ph_runner_lock(runner);
    attempt->is_routing = false;
    for (struct ph_link *link; (link = ph_list_pop(&attempt->routed)) != NULL;) {
        struct ph_batch *batch = PH_OWNER(link, struct ph_batch, link);
        ph_destination_add(batch, batch->route, NULL);
    }
    ph_runner_unlock(runner);
    ph_attempt_release(attempt);
}

unsigned *ph_attempt_list_pending(const struct ph_attempt *attempt, size_t *out_count)
{
    const struct ph_queue_message *message = attempt->message;
    unsigned *pending = ph_alloc((message->recipient_count + 1U) * sizeof *pending);
    *out_count = 0;
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (message->recipients[i].result.state == PH_QUEUE_PENDING) {
            pending[(*out_count)++] = i;
        }
    }
    return pending;
}

/* Returns the time to compare with the message's deadlines. If it was queued in the future, its attempts measure its age. */
static uint64_t aged_us(const struct ph_runner_options *options, const struct ph_queue_message *message)
{
    struct ph_db *db = options->mailboxes == NULL ? NULL : ph_mailboxes_db(options->mailboxes);
    const uint64_t start_us = ph_retry_start_us(message);
    const uint64_t now_us = ph_trusted_us_since(db, ph_real_us(options->clock), start_us);
    return ph_is_future((int64_t)(start_us / 1000), (int64_t)(now_us / 1000))
               ? start_us + ph_retry_elapsed_us(&options->schedule, message)
               : now_us;
}

void ph_attempt_begin(struct ph_runner *runner, struct ph_queue_item *item)
{
    const struct ph_queue_message *message = ph_queue_item_message(item);
    struct ph_attempt *attempt =
        ph_zalloc(sizeof *attempt + message->recipient_count * sizeof attempt->recipients[0]);
    runner->references++;
    attempt->runner = runner;
    attempt->item = item;
    attempt->message = message;
    attempt->parts = 1;
    attempt->is_routing = true;
    attempt->is_fresh = message->attempts == 0;
    attempt->is_last =
        aged_us(&runner->options, message) >= ph_retry_expiry_us(&runner->options.schedule, message);
    attempt->is_forced = attempt->is_last || ph_queue_item_is_forced(item);
    attempt->has_warned = message->has_delay_warning;
    for (unsigned i = 0; i < message->recipient_count; i++) {
        attempt->recipients[i].last_reply = ph_report_hash_reply(&message->recipients[i].result);
        attempt->recipients[i].was_refused = message->recipients[i].result.reply[0] == '5';
    }
    attempt->job.run = ph_attempt_deliver_local;
    const bool is_stopped = ph_queued_missed_epoch(runner->options.accounts, message) != 0;
    if ((!is_stopped && !ph_delivery_needs_resuming(message)) ||
        !ph_runner_submit(runner, &attempt->job, attempt->is_fresh)) {
        size_t count;
        PH_LOCAL_HEAP unsigned *pending = ph_attempt_list_pending(attempt, &count);
        attempt->is_skipped = is_stopped;
        ph_attempt_route(attempt, pending, is_stopped ? 0 : count);
    }
}

/* ---- The end ---- */

static void free_attempt(struct ph_attempt *attempt)
{
    struct ph_runner *runner = attempt->runner;
    free(attempt);
    ph_runner_unref(runner);
}

/* A message that was not fully tried is due again as soon as the queue allows it. */
static void finish(struct ph_attempt *attempt)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    if (!attempt->runner->is_ended) {
        const uint64_t now_us = ph_real_us(options->clock);
        const uint64_t next_us = attempt->is_skipped
                                     ? now_us + PH_RETRY_SECOND_US
                                     : ph_retry_next_us(&options->schedule, attempt->message, now_us);
        ph_queue_finish(options->queue, attempt->item, next_us, attempt->has_warned);
    }
    free_attempt(attempt);
}

static void on_failures_recorded(void *ctx, int result)
{
    (void)result;
    struct ph_attempt *attempt = ctx;
    struct ph_runner *runner = attempt->runner;
    runner->references++;
    finish(attempt);
    ph_runner_end_write(runner);
    ph_runner_unref(runner);
}

static bool is_warning_due(const struct ph_attempt *attempt)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    return !attempt->is_skipped &&
           ph_retry_is_warning_due(&options->schedule, attempt->message, aged_us(options, attempt->message));
}

/* Returns false if there is nothing to conclude about the recipient. */
static bool find_action(const struct ph_attempt *attempt, unsigned recipient, bool is_late,
                        enum ph_dsn_action *out_action)
{
    if (attempt->message->recipients[recipient].result.state != PH_QUEUE_PENDING) {
        return false;
    }
    if (attempt->recipients[recipient].has_failed) {
        *out_action = PH_DSN_FAILED;
        return true;
    }
    if (attempt->is_last && !attempt->is_skipped) {
        *out_action = PH_DSN_EXPIRED;
        return true;
    }
    *out_action = PH_DSN_DELAYED;
    return is_late && ph_notice_is_wanted(attempt->message, recipient, PH_DSN_DELAYED);
}

static bool store_notice(struct ph_attempt *attempt, bool is_late)
{
    const struct ph_queue_message *message = attempt->message;
    PH_LOCAL_HEAP PH_ARRAY(struct ph_dsn_entry) entries = {0};
    for (unsigned i = 0; i < message->recipient_count; i++) {
        enum ph_dsn_action action;
        if (find_action(attempt, i, is_late, &action) && ph_notice_is_wanted(message, i, action)) {
            ph_array_push(&entries, (struct ph_dsn_entry){i, action, &message->recipients[i].result});
        }
    }
    return entries.count == 0 || ph_notice_send(attempt, entries.items, entries.count);
}

/* Makes the failures final, and finishes the attempt once that is durable. */
static void record_failures(struct ph_attempt *attempt)
{
    const struct ph_queue_message *message = attempt->message;
    PH_LOCAL_HEAP PH_ARRAY(struct ph_queue_outcome) outcomes = {0};
    PH_LOCAL_ARENA(arena); /* the queue replaces the texts that these outcomes repeat */
    for (unsigned i = 0; i < message->recipient_count; i++) {
        enum ph_dsn_action action;
        if (!find_action(attempt, i, false, &action)) {
            continue;
        }
        struct ph_queue_outcome outcome = {i, message->recipients[i].result};
        outcome.result.state = PH_QUEUE_FAILED;
        outcome.result.remote_host = ph_arena_strdup(&arena, ph_bytes_str(outcome.result.remote_host));
        outcome.result.reply = ph_arena_strdup(&arena, ph_bytes_str(outcome.result.reply));
        if (action == PH_DSN_EXPIRED) {
            ph_report_outcome(attempt, &outcome, true, NULL);
        }
        ph_array_push(&outcomes, outcome);
    }
    if (outcomes.count > 0) {
        ph_attempt_record(attempt, outcomes.items, outcomes.count, on_failures_recorded, attempt);
    } else {
        on_failures_recorded(attempt, PH_OK);
    }
}

/* A journal copy never bounces or expires. */
static void hold_journal_copy(struct ph_attempt *attempt)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_queue_message held = *attempt->message;
    held.hold = PH_HOLD_JOURNAL;
    held.origin.hold_text = held.recipients[0].result.reply;
    ph_queue_update(options->queue, attempt->item, 0, held.hold);
    ph_deliveries_report_hold(options->deliveries, &held);
    on_failures_recorded(attempt, PH_OK);
}

/* If the DSN cannot be stored, the recipients stay pending, and a later attempt reports them. */
static void conclude(struct ph_job *job)
{
    struct ph_attempt *attempt = PH_OWNER(job, struct ph_attempt, job);
    const struct ph_runner *runner = attempt->runner;
    const bool is_late = is_warning_due(attempt);
    const bool may_send = !runner->is_ended && ph_queue_may_send(runner->options.queue, attempt->item);
    if (may_send && attempt->message->origin.entry == PH_ENTRY_JOURNAL) {
        hold_journal_copy(attempt);
    } else if (may_send && store_notice(attempt, is_late)) {
        attempt->has_warned |= is_late;
        record_failures(attempt);
    } else {
        on_failures_recorded(attempt, PH_OK);
    }
}

static bool needs_conclusion(const struct ph_attempt *attempt)
{
    const bool is_late = is_warning_due(attempt);
    for (unsigned i = 0; i < attempt->message->recipient_count; i++) {
        enum ph_dsn_action action;
        if (find_action(attempt, i, is_late, &action)) {
            return true;
        }
    }
    return false;
}

void ph_attempt_release(struct ph_attempt *attempt)
{
    if (--attempt->parts > 0) {
        return;
    }
    struct ph_runner *runner = attempt->runner;
    runner->references++;
    if (!ph_runner_begin_write(runner)) {
        free_attempt(attempt);
    } else {
        attempt->job.run = conclude;
        if (!needs_conclusion(attempt) || !ph_runner_submit(runner, &attempt->job, attempt->is_fresh)) {
            finish(attempt);
        }
        ph_runner_end_write(runner);
    }
    ph_runner_unref(runner);
}
