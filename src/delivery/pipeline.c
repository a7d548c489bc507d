/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one path of every message, whatever its origin. Recipients were expanded as they were added; this is the rest:
 *
 *     admit    check the author, clean up the header, apply access lists and forwarding rules, build the outside copy
 *     sign     on a thread of the signer
 *     plan     run scripts (long ones on a script thread), take quota, add local copies, queued messages, reports and journal copies to one plan
 *     end      record the outcomes, and send notices
 *
 * A delayed or quarantined message is only queued, with its recipients as they were named. It passes here again later (resume.h).
 */
#include "base/local.h"
#include "base/wait.h"
#include "blob/leftovers.h"
#include "db/reserve.h"
#include "delivery/counting.h"
#include "delivery/filing/filing.h"
#include "delivery/filing/script_threads.h"
#include "delivery/filter/run.h"
#include "delivery/intake/intake.h"
#include "delivery/notice/notice.h"
#include "delivery/notice/vacation.h"
#include "delivery/outgoing/crossing.h"
#include "delivery/outgoing/sending_limits.h"
#include "delivery/trace.h"
#include "mailbox/user/quota.h"

/* The store's LIMIT is none of the message, and its NOTFOUND and CONFLICT are races with an administrator: none may become a bounce. */
static int as_temporary(struct ph_delivery *delivery, int rc)
{
    if (!delivery->is_rejected &&
        (rc == PH_ELIMIT || rc == PH_ENOTFOUND || rc == PH_ECONFLICT || rc == PH_EDENIED)) {
        rc = PH_EUNAVAILABLE;
    }
    delivery->error.code = rc;
    return rc;
}

/* A rule can make a user the target of a message that was only to be queued. */
static int apply_policy(struct ph_delivery *delivery)
{
    const bool was_only_queued = ph_delivery_is_only_queued(delivery);
    int rc = ph_access_apply(delivery);
    rc = rc == PH_OK ? ph_crossings_apply(delivery) : rc;
    rc = rc == PH_OK ? ph_forwarding_apply(delivery) : rc;
    if (rc != PH_OK) {
        return rc;
    }
    return was_only_queued && delivery->targets.count > 0 ? ph_delivery_summarize_again(delivery, NULL)
                                                          : PH_OK;
}

static int postpone(struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        PH_TRY(ph_delivery_check_address(delivery, &delivery->recipients[i]));
    }
    ph_remotes_postpone(delivery);
    return PH_OK;
}

static int admit(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    if (delivery->failure != PH_OK) {
        return delivery->failure;
    }
    if (delivery->recipient_count == 0) {
        return ph_fail(&delivery->error, PH_EBUG, "the delivery has no recipient");
    }
    int rc = as_temporary(delivery, ph_intake_refresh(delivery));
    rc = rc == PH_OK ? ph_intake_accept_header(delivery) : rc;
    rc = rc == PH_OK ? ph_intake_check_bounce(delivery) : rc;
    if (rc != PH_OK) {
        return rc;
    }
    rc = as_temporary(delivery,
                      ph_delivery_is_postponed(delivery) ? postpone(delivery) : apply_policy(delivery));
    rc = rc == PH_OK ? ph_queued_copy_build(delivery, trace) : rc;
    return rc == PH_OK ? ph_intake_check_loops(delivery) : rc;
}

static int plan(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    struct ph_trace hidden = *trace;
    hidden.helo = (struct ph_bytes){0};
    hidden.peer = NULL;
    trace = ph_crossings_leave_sender(delivery)
                ? &hidden
                : trace; /* as in the outside copy, without the user's device */
    int rc = ph_filing_store(delivery, trace);
    rc = rc == PH_OK ? ph_enqueue(delivery) : rc;
    rc = rc == PH_OK ? ph_filing_add_to_plan(delivery, trace) : rc;
    if (rc == PH_OK && !ph_delivery_is_postponed(delivery)) {
        ph_vacations_prepare(delivery);
        ph_report_prepare(delivery);
        rc = ph_reports_join(delivery);
        rc = rc == PH_OK ? ph_journal_copies_add(delivery) : rc;
    }
    return as_temporary(delivery, rc);
}

struct ph_delivery *ph_pipeline_add(struct ph_delivery *delivery, const struct ph_origin *origin)
{
    struct ph_delivery *added = ph_delivery_new(delivery->shared, origin, PH_BYTES(""));
    added->is_dry_run = delivery->is_dry_run;
    added->next = delivery->joined;
    delivery->joined = added;
    return added;
}

int ph_pipeline_join(struct ph_delivery *delivery, struct ph_delivery *added)
{
    static const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    added->plan = delivery->plan;
    int rc = admit(added, &trace);
    rc = rc == PH_OK ? ph_queued_copy_sign_now(added) : rc;
    rc = rc == PH_OK ? plan(added, &trace) : rc;
    while (added->joined != NULL) { /* the journal copies of a report */
        struct ph_delivery *copy = added->joined;
        added->joined = copy->next;
        copy->next = delivery->joined;
        delivery->joined = copy;
    }
    delivery->outgoing.has_queued = delivery->outgoing.has_queued || added->outgoing.has_queued;
    return rc;
}

static void end(struct ph_delivery *delivery, int result)
{
    const bool is_stored = result == PH_OK && !delivery->is_dry_run;
    if (result != PH_OK && !delivery->outcomes.has_refusal) {
        ph_delivery_note(delivery, "refused", PH_BYTES(""), delivery->error.text);
    }
    if (is_stored) {
        ph_counting_stored(delivery);
    }
    ph_outcomes_write(delivery, is_stored);
    for (struct ph_delivery *copy = delivery->joined; copy != NULL; copy = copy->next) {
        ph_outcomes_write(copy, is_stored);
    }
    ph_vacations_end(delivery, is_stored);
    ph_notices_end(delivery, is_stored || (delivery->is_rejected && !delivery->is_dry_run));
    delivery->done(delivery->done_ctx, result);
}

static void on_stored(struct ph_plan *stored, int result, void *ctx)
{
    struct ph_delivery *delivery = ctx;
    if (result != PH_OK) {
        delivery->error = stored->error;
    }
    end(delivery, as_temporary(delivery, result == PH_OK ? ph_enqueue_confirm(delivery) : result));
}

/* A delivery that waits for a script thread, in its own arena. */
struct script_job {
    struct ph_job job;
    struct ph_delivery *delivery;
    struct ph_trace trace;
};

static void store(struct ph_delivery *delivery, const struct ph_trace *trace, int rc);

static void store_on_script_thread(struct ph_job *job)
{
    const struct script_job *waiting = (struct script_job *)job;
    struct ph_delivery *delivery = waiting->delivery;
    const int rc = ph_script_threads_check(delivery->shared, &delivery->error);
    store(delivery, &waiting->trace, rc == PH_OK ? as_temporary(delivery, ph_intake_refresh(delivery)) : rc);
}

static int move_to_script_thread(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    struct script_job *waiting = ph_arena_alloc(&delivery->arena, sizeof *waiting);
    *waiting = (struct script_job){
        {.run = store_on_script_thread}, delivery, ph_trace_copy(trace, &delivery->arena)};
    delivery->awaits_script_thread = false;
    return ph_script_threads_submit(delivery->shared, &waiting->job,
                                    delivery->targets.list[delivery->long_target - 1].target.user,
                                    delivery->origin.by.peer, &delivery->error);
}

/* Builds and submits the plan, unless RC says that the delivery has failed. */
static void store(struct ph_delivery *delivery, const struct ph_trace *trace, int rc)
{
    delivery->script_work = PH_SCRIPT_SHORT_WORK;
    rc = rc == PH_OK ? plan(delivery, trace) : rc;
    if (delivery->awaits_script_thread) {
        rc = move_to_script_thread(delivery, trace);
        if (rc == PH_OK) {
            return;
        }
    }
    if (rc != PH_OK || delivery->is_dry_run) {
        ph_quota_give_back(delivery->plan);
        ph_leftovers_give_back(delivery->plan);
        ph_sending_limits_give_back(delivery->plan);
        end(delivery, rc);
        return;
    }
    ph_db_submit(ph_mailboxes_db(delivery->shared->options.mailboxes), delivery->plan, on_stored, delivery);
}

void ph_delivery_submit(struct ph_delivery *delivery, const struct ph_trace *trace,
                        void (*done)(void *ctx, int result), void *ctx)
{
    delivery->done = done;
    delivery->done_ctx = ctx;
    delivery->plan = &delivery->own_plan;
    delivery->origin.by.protocol = ph_arena_strdup(&delivery->arena, ph_bytes_str(trace->protocol));
    ph_plan_init(delivery->plan, &delivery->arena);
    if (delivery->origin.entry == PH_ENTRY_PROBLEM) {
        ph_reserve_allow(delivery->plan);
    }
    const int rc = admit(delivery, trace);
    if (rc != PH_OK || !ph_queued_copy_sign(delivery, store)) {
        store(delivery, trace, rc);
    }
}

static void wake(void *ctx, int result)
{
    ph_wait_done(ctx, result);
}

int ph_delivery_finish(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    const int filtered = ph_filters_run(delivery, trace);
    if (filtered != PH_OK) {
        return filtered == PH_FILTERS_DISCARDED ? PH_OK : filtered;
    }
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_delivery_submit(delivery, trace, wake, &wait);
    return ph_wait_end(&wait);
}
