/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of an attempt that may block: a delayed message, or one for routed addresses, passes through the delivery layer again.
 */
#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "delivery/resume.h"
#include "outbound/runner/runner-private.h"

static void skip(struct ph_attempt *attempt)
{
    ph_runner_lock(attempt->runner);
    attempt->is_skipped = true;
    ph_runner_unlock(attempt->runner);
}

/* Records the outcomes of the local recipients, and removes those from PENDING. Returns how many are left. */
static size_t resume(struct ph_attempt *attempt, unsigned *pending, size_t count)
{
    struct ph_runner *runner = attempt->runner;
    PH_LOCAL_ARENA(arena);
    struct ph_resumption done = {.arena = &arena};
    size_t left = 0;
    if (!ph_delivery_resume(runner->options.deliveries, attempt->item, &done) ||
        (done.count > 0 && !ph_runner_begin_write(runner))) {
        skip(attempt);
        count = 0;
        done.count = 0;
    }
    for (size_t i = 0, next = 0; i < count; i++) { /* both are in ascending order */
        if (next < done.count && done.outcomes[next].recipient == pending[i]) {
            ph_report_outcome(attempt, &done.outcomes[next++], false, NULL);
        } else {
            pending[left++] = pending[i];
        }
    }
    if (done.count > 0) {
        ph_batch_record(ph_batch_new(attempt), done.outcomes, done.count, false);
    }
    return left;
}

/* Holds a scheduled message whose user has lost the right to send it, unless an administrator has released it. */
static bool hold_if_refused(struct ph_attempt *attempt)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_error reason = {0};
    struct ph_error err = {0};
    if (!attempt->is_fresh || attempt->message->not_before_us == 0 ||
        ph_queue_item_is_forced(attempt->item)) {
        return false;
    }
    int checked = ph_queued_check_user(options->accounts, attempt->message, &reason);
    checked = checked == PH_OK
                  ? ph_delivery_check_queued_sender(options->deliveries, attempt->message, &reason)
                  : checked;
    if (checked == PH_OK) {
        return false;
    }
    if (checked == PH_EDENIED) {
        const int result =
            ph_queue_act(options->queue, &attempt->message->id, PH_QUEUE_HOLD_ACCOUNT_DELEGATED, &err);
        ph_report_error(attempt, "scheduled-mail-held", result == PH_OK ? &reason : &err);
    }
    skip(attempt);
    return true;
}

/* Mail from before a lockdown is held. What the user was passing on goes to them instead. */
static bool stop_if_locked_down(struct ph_attempt *attempt)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    const struct ph_queue_message *message = attempt->message;
    struct ph_error err = {0};
    if (ph_queued_missed_epoch(options->accounts, message) == 0) {
        return false;
    }
    if (ph_queue_may_send(options->queue, attempt->item)) {
        struct ph_id owner;
        int result = ph_queue_is_passed_on(message) && ph_queued_owner(options->accounts, message, &owner)
                         ? ph_delivery_return(options->deliveries, message, &err)
                         : PH_ECONFLICT;
        if (result == PH_ECONFLICT) {
            result = ph_queue_act(options->queue, &message->id, PH_QUEUE_HOLD_ACCOUNT_DELEGATED, &err);
        }
        if (result != PH_OK) {
            ph_report_error(attempt, "scheduled-mail-held", &err);
        }
    }
    skip(attempt);
    return true;
}

void ph_attempt_deliver_local(struct ph_job *job)
{
    struct ph_attempt *attempt = PH_OWNER(job, struct ph_attempt, job);
    struct ph_runner *runner = attempt->runner;
    size_t count;
    PH_LOCAL_HEAP unsigned *pending = ph_attempt_list_pending(attempt, &count);
    count = runner->is_ended || stop_if_locked_down(attempt) || hold_if_refused(attempt) ? 0 : count;
    if (count > 0 && ph_delivery_needs_resuming(attempt->message)) {
        count = resume(attempt, pending, count);
    }
    if (count > 0 && !ph_queue_may_send(runner->options.queue, attempt->item)) {
        skip(attempt);
        count = 0;
    }
    ph_attempt_route(attempt, pending, count);
    ph_runner_end_write(runner);
}
