/* SPDX-License-Identifier: Apache-2.0 */
/* `queue retry`, `hold`, `release` and `delete`, for messages named by id or selected by a filter. Each page is one batch. */
#include "admin/core/queue_rights.h"
#include "admin/core/rights.h"
#include "admin/operations/queue/queue-private.h"
#include "base/future.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/expand/queued_names.h"
#include "delivery/outgoing/sending.h"
#include "delivery/resume.h"
#include "jmap/account/submission_track.h"
#include "mailbox/history.h"

struct chosen {
    bool is_submission; /* by JMAP */
    struct ph_uuid submission;
    bool is_undelivered; /* a quarantined message or a journal copy that is released by delivering it */
    uint64_t epoch;      /* in which a release lets it be sent; 0: as before */
    struct ph_queue_message *returned; /* in a lockdown: it goes to the user, who was passing it on */
    const char **only;                 /* the recipients to delete, if others stay */
    unsigned only_count;
    /* For the history. */
    struct ph_id account;
    struct ph_bytes sender;
    const char *trace;
};

struct run {
    struct ph_operation *op;
    enum ph_queue_action action;
    struct ph_op_queue_filter filter;
    bool has_ids;
    bool is_dry_run;
    /* The batch. */
    struct ph_arena arena;
    struct ph_uuid ids[PH_OP_QUEUE_PAGE];
    struct chosen chosen[PH_OP_QUEUE_PAGE];
    int results[PH_OP_QUEUE_PAGE];
    size_t count;
    /* The totals. */
    uint64_t changed;
    uint64_t refused;
    uint64_t left_in_quarantine;
    struct ph_error refusal; /* of the first such message */
    uint64_t left_locked_down;
    uint64_t returned;
};

/* Notes a message that cannot be changed. The others still are. */
static void refuse(struct run *run, const struct ph_uuid *id, int result, const char *reason)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    if (run->refused++ == 0) {
        (void)ph_fail(&run->refusal, result, "%s: %s", text, reason);
    }
}

/* Released mail that fails again is held again, as a new message. One command must not release that too. */
static bool was_held_meanwhile(const struct run *run, const struct ph_queue_message *message)
{
    const uint64_t held_us = ph_uuid_unix_us(&message->id);
    return !run->has_ids && message->hold == PH_HOLD_UNDELIVERABLE && held_us > run->filter.now_us &&
           !ph_is_future((int64_t)(held_us / 1000), ph_real_ms(run->op->admin->clock));
}

static bool is_site(const struct run *run)
{
    return ph_op_author(run->op->request) == PH_AUTHOR_SITE;
}

/* A hold records whether the site has placed it. */
static enum ph_queue_action action_of(const struct run *run)
{
    if (is_site(run) || (run->action != PH_QUEUE_HOLD && run->action != PH_QUEUE_HOLD_ACCOUNT)) {
        return run->action;
    }
    return run->action == PH_QUEUE_HOLD ? PH_QUEUE_HOLD_DELEGATED : PH_QUEUE_HOLD_ACCOUNT_DELEGATED;
}

static bool has_effect(const struct run *run, const struct ph_queue_message *message)
{
    switch (run->action) {
    case PH_QUEUE_RETRY: return !message->is_held && message->not_before_us <= run->filter.now_us;
    case PH_QUEUE_HOLD:
    case PH_QUEUE_HOLD_ACCOUNT:
        return !message->is_held || (is_site(run) && (message->marks & PH_QUEUE_DELEGATED) != 0);
    case PH_QUEUE_RELEASE: return message->is_held && !was_held_meanwhile(run, message);
    default: return true;
    }
}

/* Copies what ph_delivery_return reads. */
static struct ph_queue_message *copy_to_return(struct run *run, const struct ph_queue_message *message)
{
    struct ph_arena *arena = &run->arena;
    const struct ph_id owner = ph_id_copy(arena, ph_queue_owner_id(message));
    struct ph_queue_message copy = {.id = message->id,
                                    .sender = ph_arena_strdup(arena, ph_bytes_str(message->sender)),
                                    .user = ph_arena_strdup(arena, ph_bytes_str(ph_queue_owner(message))),
                                    .user_id = owner,
                                    .envelope_id = "",
                                    .needs_utf8 = message->needs_utf8,
                                    .marks = message->marks};
    memcpy(copy.origin.trace, message->origin.trace, sizeof copy.origin.trace);
    return ph_arena_copy(arena, &copy, sizeof copy);
}

static bool is_of_subject(const struct run *run, const struct ph_queue_message *message)
{
    return run->filter.user.len > 0 &&
           ph_op_subject_had(&run->filter.subject, ph_bytes_str(ph_queue_owner(message)),
                             ph_queue_owner_id(message), message->queued_us);
}

/* Returns what ph_queue_delete_recipients takes, or nothing if the filter names no recipients. */
static struct ph_bytes recipient_pattern(struct run *run)
{
    const struct ph_op_queue_filter *filter = &run->filter;
    return filter->recipient.len > 0 || filter->domain.len == 0
               ? filter->recipient
               : ph_bytes_str(
                     ph_arena_printf(&run->arena, "@%s", ph_arena_strdup(&run->arena, filter->domain)));
}

/* A deletion by recipient or domain must leave the copies of the other recipients. */
static void choose_recipients(struct run *run, const struct ph_queue_message *message, struct chosen *chosen)
{
    const struct ph_bytes pattern = recipient_pattern(run);
    if (run->action != PH_QUEUE_DELETE || pattern.len == 0) {
        return;
    }
    bool has_others = false;
    chosen->only =
        (const char **)ph_arena_alloc(&run->arena, message->recipient_count * sizeof(const char *));
    for (unsigned i = 0; i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        if (ph_queue_recipient_is_selected(recipient, pattern)) {
            chosen->only[chosen->only_count++] =
                ph_arena_strdup(&run->arena, ph_bytes_str(recipient->address));
        } else {
            has_others = has_others || recipient->result.state == PH_QUEUE_PENDING;
        }
    }
    chosen->only_count = has_others ? chosen->only_count : 0;
}

static int choose(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    struct run *run = ctx;
    (void)owner;
    (void)err;
    if (run->has_ids && !ph_op_queue_is_visible(run->filter.grant, run->filter.accounts, message)) {
        return PH_ENOTFOUND;
    }
    if (!ph_op_queue_matches(&run->filter, message)) {
        return PH_OK;
    }
    const bool is_returned = run->action == PH_QUEUE_HOLD_ACCOUNT && run->filter.state.len == 0 &&
                             ph_queue_is_passed_on(message) && is_of_subject(run, message);
    const uint64_t epoch =
        run->action == PH_QUEUE_RELEASE ? ph_queued_missed_epoch(run->op->admin->accounts, message) : 0;
    const char *refusal = ph_op_queue_closure(run->op, message);
    refusal = refusal != NULL ? refusal : ph_op_queue_refusal(run->op, &run->filter, message, run->action);
    if (refusal != NULL) {
        if (has_effect(run, message) || epoch != 0) {
            refuse(run, &message->id, PH_EDENIED, refusal);
        }
        return PH_OK;
    }
    const bool ends_quarantine = run->action == PH_QUEUE_RELEASE && message->hold == PH_HOLD_QUARANTINE;
    if (ends_quarantine && !run->has_ids && !ph_bytes_ieq(run->filter.state, PH_BYTES("quarantined"))) {
        run->left_in_quarantine++;
    } else if (epoch != 0 && !run->has_ids && !is_of_subject(run, message)) {
        run->left_locked_down++;
    } else if (has_effect(run, message) || is_returned || epoch != 0) {
        struct chosen *chosen = &run->chosen[run->count];
        struct ph_id user = {0};
        const bool has_user = ph_queued_user(run->op->admin->accounts, message, &user);
        *chosen =
            (struct chosen){.is_undelivered = run->action == PH_QUEUE_RELEASE &&
                                              (ends_quarantine || message->hold == PH_HOLD_JOURNAL) &&
                                              (message->marks & PH_QUEUE_UNEXPANDED) != 0 &&
                                              !ph_deliveries_can_send(run->op->admin->deliveries),
                            .account = has_user ? ph_id_copy(&run->arena, user) : PH_NO_ID,
                            .sender = ph_arena_bytes(&run->arena, ph_bytes_str(message->sender)),
                            .trace = message->origin.trace[0] == '\0'
                                         ? NULL
                                         : ph_arena_strdup(&run->arena, ph_bytes_str(message->origin.trace))};
        chosen->is_submission =
            run->action == PH_QUEUE_DELETE && has_user && ph_submission_of(message, &chosen->submission);
        chosen->epoch = run->has_ids || !ph_queue_is_passed_on(message) ? epoch : 0;
        chosen->returned = is_returned ? copy_to_return(run, message) : NULL;
        choose_recipients(run, message, chosen);
        run->ids[run->count++] = message->id;
    } else if (run->has_ids && run->action == PH_QUEUE_RETRY) {
        refuse(run, &message->id, PH_ECONFLICT,
               message->is_held ? "the message is on hold; use `queue release`"
                                : "its sender has scheduled the message for later");
    }
    return PH_OK;
}

static void add_to_history(const struct run *run, size_t at)
{
    static const char *const events[] = {[PH_QUEUE_HOLD] = "held",
                                         [PH_QUEUE_HOLD_ACCOUNT] = "held",
                                         [PH_QUEUE_RELEASE] = "released",
                                         [PH_QUEUE_DELETE] = "canceled"};
    const struct chosen *chosen = &run->chosen[at];
    const struct ph_by by = {.protocol = "admin", .trace = chosen->trace};
    struct ph_history_event event = {.name = events[run->action],
                                     .user = chosen->account,
                                     .has_sender = true,
                                     .sender = chosen->sender,
                                     .reason = "by an administrator",
                                     .remote_host = "",
                                     .ids = {&run->ids[at], 0, 1}};
    for (unsigned i = 0; event.name != NULL && (i == 0 || i < chosen->only_count); i++) {
        event.recipient = chosen->only_count == 0 ? NULL : chosen->only[i];
        ph_history_tell(run->op->admin->mailboxes, &(struct ph_access){.is_administrator = true, .by = &by},
                        &event, NULL);
    }
}

/* Releases the quarantined messages of the batch one by one, and leaves the others. */
static void release_undelivered(struct run *run)
{
    size_t kept = 0;
    for (size_t i = 0; i < run->count; i++) {
        struct ph_error failure = {0};
        if (!run->chosen[i].is_undelivered) {
            run->chosen[kept] = run->chosen[i];
            run->ids[kept++] = run->ids[i];
        } else if ((failure.code = ph_op_queue_release_quarantined(run->op, &run->ids[i], &failure)) ==
                   PH_OK) {
            add_to_history(run, i);
            run->changed++;
        } else {
            refuse(run, &run->ids[i], failure.code, failure.text);
        }
    }
    run->count = kept;
}

static int take_result(struct run *run, size_t at, const struct ph_error *failure)
{
    const struct ph_admin *admin = run->op->admin;
    const struct ph_submission_store store = {.db = admin->db, .ids = ph_mailboxes_ids(admin->mailboxes)};
    const struct chosen *chosen = &run->chosen[at];
    const int result = run->results[at];
    if (result == PH_OK && chosen->returned != NULL && admin->deliveries != NULL &&
        ph_delivery_return(admin->deliveries, chosen->returned, &(struct ph_error){0}) == PH_OK) {
        run->returned++;
        return PH_OK;
    }
    if (result == PH_OK) {
        run->changed++;
        add_to_history(run, at);
        return !chosen->is_submission
                   ? PH_OK
                   : ph_submission_track_deletion(&store, chosen->account, &chosen->submission, chosen->only,
                                                  chosen->only_count, run->op->err);
    }
    if (result == PH_EBUSY) {
        refuse(run, &run->ids[at], result, "the message is being sent right now; try again");
    } else if (result != PH_ENOTFOUND) {
        return ph_fail(run->op->err, result, "%s", failure->text);
    } else if (run->has_ids) {
        refuse(run, &run->ids[at], result, "no such message in the queue");
    }
    return PH_OK;
}

/* Deletes single recipients, message by message, and leaves the other messages in the batch. */
static int delete_recipients(struct run *run)
{
    const struct ph_bytes pattern = recipient_pattern(run);
    size_t kept = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < run->count; i++) {
        struct ph_error failure = {0};
        if (run->chosen[i].only_count == 0) {
            run->chosen[kept] = run->chosen[i];
            run->ids[kept++] = run->ids[i];
        } else {
            run->results[i] =
                ph_queue_delete_recipients(run->op->admin->queue, &run->ids[i], pattern, &failure);
            result = take_result(run, i, &failure);
        }
    }
    run->count = kept;
    return result;
}

static struct ph_op_progress progress_of(const struct run *run)
{
    return (struct ph_op_progress){.done = run->changed,
                                   .figures = json_pack("{s:I}", "messages", (json_int_t)run->changed)};
}

static void release_batch(struct run *run, struct ph_error *failure)
{
    for (size_t at = 0, end = 0; at < run->count; at = end) {
        while (end < run->count && run->chosen[end].epoch == run->chosen[at].epoch) {
            end++;
        }
        ph_queue_release_each(run->op->admin->queue, run->ids + at, end - at, run->chosen[at].epoch,
                              run->results + at, failure);
    }
}

static int apply_batch(struct run *run)
{
    struct ph_error failure = {0};
    int result = PH_OK;
    if (run->count > 0 && run->action == PH_QUEUE_RETRY &&
        !ph_deliveries_can_send(run->op->admin->deliveries)) {
        return ph_fail(run->op->err, PH_EUNAVAILABLE,
                       "queued mail cannot be sent, because outbound.mode is off");
    }
    if (run->is_dry_run) {
        for (size_t i = 0; i < run->count; i++) {
            *(run->chosen[i].returned != NULL ? &run->returned : &run->changed) += 1;
        }
        run->count = 0;
    }
    release_undelivered(run);
    result = delete_recipients(run);
    if (run->action == PH_QUEUE_RELEASE) {
        release_batch(run, &failure);
    } else if (run->count > 0) {
        ph_queue_act_each(run->op->admin->queue, run->ids, run->count, action_of(run), run->results,
                          &failure);
    }
    for (size_t i = 0; i < run->count; i++) {
        int one = take_result(run, i, &failure);
        result = result == PH_OK ? one : result;
    }
    run->count = 0;
    ph_arena_reset(&run->arena);
    if (result == PH_OK && ph_op_is_time_to_tell(run->op)) {
        const struct ph_op_progress progress = progress_of(run);
        result = ph_op_went_on(run->op, &progress);
    }
    return result;
}

static int apply_to_ids(struct run *run, const struct ph_uuid *ids, size_t count)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_error failure = {0};
        result = ph_queue_get(run->op->admin->queue, &ids[i], choose, run, &failure);
        if (result == PH_ENOTFOUND) {
            refuse(run, &ids[i], result, "no such message in the queue");
            result = PH_OK;
        } else if (result != PH_OK) {
            *run->op->err = failure;
        }
        if (result == PH_OK && (run->count == PH_OP_QUEUE_PAGE || i + 1 == count)) {
            result = apply_batch(run);
        }
    }
    return result;
}

static int apply_to_matches(struct run *run)
{
    struct ph_op_queue_cursor cursor = {0};
    while (!cursor.is_at_end) {
        PH_TRY(ph_op_queue_next_page(run->op, &run->filter, &cursor, choose, run));
        PH_TRY(apply_batch(run));
    }
    return PH_OK;
}

static int read_selection(struct run *run, struct ph_uuid **out_ids, size_t *out_count)
{
    enum { IDS_MAX = 4096 };
    struct ph_operation *op = run->op;
    const bool has_all = json_is_true(json_object_get(op->request->arguments, "all"));
    run->has_ids = json_object_get(op->request->arguments, "id") != NULL;
    PH_TRY(ph_op_queue_filter(op, &run->filter));
    if (run->has_ids ? has_all : !has_all && !run->filter.has_conditions) {
        return ph_fail(
            op->err, PH_EINVALID,
            "%s: expected either message ids, or --all, --user, --sender, --recipient, --domain or --state",
            op->request->operation);
    }
    return run->has_ids ? ph_op_ids(op, "id", IDS_MAX, out_ids, out_count) : PH_OK;
}

static int act(struct ph_operation *op, enum ph_queue_action action)
{
    struct run *run = ph_arena_zalloc(&op->arena, sizeof *run);
    struct ph_uuid *ids = NULL;
    size_t count = 0;
    run->op = op;
    run->action = action;
    int result = ph_op_queue_check(op);
    result = result == PH_OK ? read_selection(run, &ids, &count) : result;
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    ph_arena_init(&run->arena, 0);
    result = run->has_ids ? apply_to_ids(run, ids, count) : apply_to_matches(run);
    ph_arena_fini(&run->arena);
    const struct ph_op_progress progress = progress_of(run);
    ph_op_arrived(op, &progress);
    json_object_set_new(op->result, "messages", json_integer((json_int_t)run->changed));
    if (run->left_in_quarantine > 0) {
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "quarantined messages not released: %llu; give their ids, or --state quarantined",
                           (unsigned long long)run->left_in_quarantine));
    }
    if (run->left_locked_down > 0) {
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "messages from before a lockdown not released: %llu; give their ids, or --user",
                           (unsigned long long)run->left_locked_down));
    }
    if (result == PH_OK && run->refused > 0) {
        result =
            ph_fail(op->err, run->refusal.code, "%s (messages changed: %llu, not changed: %llu)",
                    run->refusal.text, (unsigned long long)run->changed, (unsigned long long)run->refused);
    }
    return result;
}

/* A message that is being handed over right now can no longer be held. */
int ph_op_queue_hold_user(struct ph_operation *op, struct ph_id user, const char *state, bool is_dry_run,
                          uint64_t *out_count)
{
    struct run *run = ph_arena_zalloc(&op->arena, sizeof *run);
    run->op = op;
    run->action = PH_QUEUE_HOLD_ACCOUNT;
    run->is_dry_run = is_dry_run;
    const struct ph_bytes address = ph_op_address(op, user);
    const struct ph_address_row row = ph_address_row(ph_accounts_states(op->admin->accounts), address);
    const bool is_reused = ph_id_eq(row.previous, user) && ph_id_eq(row.id, user); /* as in ph_id_survives */
    run->filter = (struct ph_op_queue_filter){.user = address,
                                              .subject = {.name = address,
                                                          .id = ph_id_uuid(user),
                                                          .user = user,
                                                          .since_us = is_reused ? row.since_us : 0},
                                              .state = ph_bytes_str(state),
                                              .now_us = ph_real_us(op->admin->clock)};
    ph_arena_init(&run->arena, 0);
    const int result = op->admin->queue == NULL ? PH_OK : apply_to_matches(run);
    ph_arena_fini(&run->arena);
    *out_count = run->changed;
    if (run->returned > 0) {
        json_object_set_new(op->result, "returned_messages", json_integer((json_int_t)run->returned));
    }
    return result;
}

int ph_op_queue_retry(struct ph_operation *op)
{
    return act(op, PH_QUEUE_RETRY);
}

int ph_op_queue_hold(struct ph_operation *op)
{
    return act(op, PH_QUEUE_HOLD);
}

int ph_op_queue_release(struct ph_operation *op)
{
    return act(op, PH_QUEUE_RELEASE);
}

int ph_op_queue_delete(struct ph_operation *op)
{
    return act(op, PH_QUEUE_DELETE);
}
