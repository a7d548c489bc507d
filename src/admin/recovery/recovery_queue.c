/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovers queued mail. Its ids (queue/message.h) are those of the old store, and the live one may have others for the same people.
 * The message gets those, or is refused if one of them has no account. What the old store has done with a copied message
 * is repeated here, so that no recipient gets it twice.
 */
#include <stdlib.h>

#include "account/domain_settings.h"
#include "admin/recovery/recovery-private.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/expand/holders.h"
#include "jmap/account/submission_track.h"
#include "migrate/store/queued.h"
#include "queue/record.h"
#include "store/account/submission.h"
#include "store/account/user.h"

/* An error is too short for a whole command. */
static int fail_with_advice(struct ph_recovery_run *run, const char *advice)
{
    run->advice = advice;
    return ph_fail(run->err, PH_ECONFLICT, "%s", advice);
}

/* ---- Ids ---- */

static int add_target(const struct ph_mapping *mapping, void *ctx)
{
    return json_array_append_new(ctx, ph_json_string(mapping->target));
}

/* *ID is no account in the old store. Its address may have one here only if it led to that person, as after a rename. */
static int follow_mapping(struct ph_recovery_run *run, struct ph_id *id)
{
    const char *name = ph_arena_strdup(run->arena, ph_id_address(run->states, *id));
    struct ph_recovery_account account;
    json_auto_t *targets = json_array();
    json_auto_t *live = NULL;
    PH_TRY(ph_recovery_locate(run, *id, &account));
    if (account.is_removed) {
        return PH_OK;
    }
    PH_TRY(ph_mapping_list(run->recovery->old->accounts, ph_bytes_str(name), add_target, targets, run->err));
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s, s:s}", "step", "holder", "name", name), NULL, NULL, &live));
    bool is_safe = !ph_json_flag(live, "is_user");
    for (size_t i = 0; !is_safe && i < json_array_size(targets); i++) {
        PH_TRY(ph_recovery_locate(run, ph_id_of(run->states, ph_json_bytes_of(json_array_get(targets, i))),
                                  &account));
        is_safe = account.user != NULL && strcmp(account.user, name) == 0;
    }
    *id = ph_id_stored(ph_bytes_str(ph_recovery_text(run, live, "key")));
    return is_safe
               ? PH_OK
               : fail_with_advice(
                     run,
                     ph_arena_printf(
                         run->arena,
                         "%s is a user here, but was none in the old store; rename or remove that user, and run `%s`",
                         name, run->recovery->command));
}

/* Sets *FIELD if the live store has another id than ID for the same holder. An id that both stores have ended stays. */
static int follow_id(struct ph_recovery_run *run, struct ph_id id, struct ph_id *field)
{
    struct ph_recovery_account account = {.id = id};
    const struct ph_bytes domain = ph_domain_of(ph_id_address(run->states, id));
    const bool is_current = ph_id_is_current(run->states, id);
    const int result = is_current ? ph_store_user_check(run->old.db, id, run->err) : PH_OK;
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    if (result == PH_OK) {
        PH_TRY(ph_recovery_locate(run, id, &account));
        if (account.user == NULL) {
            return account.is_removed || (!is_current && account.is_ended)
                       ? PH_OK
                       : fail_with_advice(run, ph_recovery_advice(run, &account));
        }
    } else if (domain.len > 0 &&
               json_object_getn(run->mapped, (const char *)id.text.ptr, id.text.len) == NULL &&
               ph_domain_check(run->recovery->old->accounts, domain, NULL) != PH_ENOTFOUND) {
        PH_TRY(follow_mapping(run, &account.id));
    }
    *field = ph_id_eq(account.id, id) ? *field : account.id;
    return PH_OK;
}

static int follow_address(struct ph_recovery_run *run, const char *address, struct ph_id *holder)
{
    const struct ph_admin *old = run->recovery->old;
    const struct ph_holder_path path =
        ph_holder_path(old->accounts, old->subaddress_separator, ph_bytes_str(address), run->arena);
    if (path.count == 0) {
        return PH_OK;
    }
    const struct ph_id id = ph_id_is_set(*holder) ? *holder : ph_holder_first(old->accounts, &path);
    return follow_id(run, ph_id_is_set(id) ? id : ph_id_of(run->states, path.list[path.count - 1]), holder);
}

/* PH_ECONFLICT: the message could reach, or count as that of, another person. */
static int follow_parties(struct ph_recovery_run *run, struct ph_queue_message *message)
{
    const struct ph_id user = ph_queue_user_id(message);
    const struct ph_id owner = ph_queue_account_id(message);
    PH_TRY(ph_id_is_set(user) ? follow_id(run, user, &message->user_id) : PH_OK);
    PH_TRY(ph_id_is_set(owner) ? follow_id(run, owner, &message->origin.owner_id) : PH_OK);
    PH_TRY(follow_address(run, message->sender, &message->sender_holder));
    for (unsigned i = 0; i < message->recipient_count; i++) {
        struct ph_queue_recipient *recipient = &message->recipients[i];
        if (recipient->result.state == PH_QUEUE_PENDING) {
            PH_TRY(follow_address(run, recipient->address, &recipient->holder));
        }
    }
    return PH_OK;
}

/* ---- The JMAP submission ---- */

static bool add_event(const struct ph_submission_event *event, void *ctx)
{
    json_array_append_new(ctx, json_loadb((const char *)event->data.ptr, event->data.len, 0, NULL));
    return true;
}

/* Reads the events (jmap/account/submission_log.h) with which the user can follow and cancel the message. */
static int read_events(struct ph_recovery_run *run, const struct ph_queue_message *message, json_t *out)
{
    const struct ph_uuid first = ph_uuid_first_of_us(0);
    const struct ph_id user = ph_queue_user_id(message);
    struct ph_uuid id;
    return ph_submission_of(message, &id) && ph_id_survives(run->states, user, message->queued_us)
               ? ph_store_submission_events(run->old.db, user, &id, &first, add_event, out, run->err)
               : PH_OK;
}

/* ---- The queue ---- */

static int copy_message(struct ph_recovery_run *run, const struct ph_uuid *id)
{
    PH_LOCAL_BUF(old, SIZE_MAX);
    PH_LOCAL_BUF(record, SIZE_MAX);
    json_auto_t *events = json_array();
    struct ph_queued queued = {0};
    int result = ph_queued_read(run->old.queue, id, &old, run->err);
    result = result == PH_OK ? ph_queued_decode(ph_buf_view(&old), &queued, run->err) : result;
    result = result == PH_OK ? read_events(run, &queued.message, events) : result;
    result = result == PH_OK ? follow_parties(run, &queued.message) : result;
    if (result == PH_OK && !run->recovery->is_dry) {
        ph_queued_encode(&queued, &record);
        result = ph_recovery_ask(run, json_pack("{s:s, s:O}", "step", "queue", "events", events), &record,
                                 NULL, NULL);
    }
    free(queued.message.recipients);
    return result;
}

static int recover_queued(struct ph_recovery_run *run, const struct ph_uuid *id)
{
    const struct ph_recovery *recovery = run->recovery;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    run->advice = NULL;
    const int result = copy_message(run, id);
    if (ph_recovery_is_local_error(result)) {
        recovery->problem(recovery->ctx, ph_arena_printf(run->arena, "queued message %s", text),
                          ph_arena_printf(run->arena, "not recovered: %s",
                                          run->advice != NULL ? run->advice : run->err->text));
        return PH_OK;
    }
    PH_TRY(result);
    recovery->queued(recovery->ctx, text);
    ph_baseline_put(&run->recovered, PH_BASELINE_QUEUED, ph_baseline_name(id));
    return ph_recovery_note(run);
}

static bool is_known(const struct ph_buf *keys, enum ph_baseline_kind kind, const struct ph_uuid *id)
{
    return ph_baseline_has(keys, kind, ph_baseline_name(id));
}

/* ---- The messages that both stores have had ---- */

/* Applies ACTION to the live message ID, or only to RECIPIENT if that is not NULL, and reports TEXT. */
static int act(struct ph_recovery_run *run, const struct ph_uuid *id, enum ph_queue_action action,
               const char *recipient, const char *text)
{
    char name[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, name);
    const int result = run->recovery->is_dry
                           ? PH_OK
                           : ph_recovery_ask(run,
                                             json_pack("{s:s, s:s, s:i, s:s*}", "step", "act", "id", name,
                                                       "at", (int)action, "key", recipient),
                                             NULL, NULL, NULL);
    const char *why = result == PH_EBUSY ? "it is being sent here" : NULL;
    PH_TRY(result == PH_EBUSY || result == PH_ENOTFOUND ? PH_OK : result);
    ph_recovery_report(run, &(struct ph_recovery_change){"queued message", name, text, why == NULL, why});
    return PH_OK;
}

/* A hold is repeated only once, so that a release here stays. */
static int hold(struct ph_recovery_run *run, const struct ph_uuid *id, enum ph_queue_action action,
                const char *text)
{
    if (is_known(&run->common, PH_BASELINE_APPLIED, id)) {
        return PH_OK;
    }
    PH_TRY(act(run, id, action, NULL, text));
    ph_baseline_put(&run->recovered, PH_BASELINE_APPLIED, ph_baseline_name(id));
    return PH_OK;
}

static int follow_message(struct ph_recovery_run *run, const struct ph_queue_message *old,
                          const struct ph_queue_message *live)
{
    if (old->is_held && old->hold != PH_HOLD_RECOVERY && (!live->is_held || live->hold == PH_HOLD_RECOVERY)) {
        PH_TRY(hold(run, &live->id, old->hold == PH_HOLD_ACCOUNT ? PH_QUEUE_HOLD_ACCOUNT : PH_QUEUE_HOLD,
                    "held"));
    }
    for (unsigned i = 0; i < old->recipient_count && old->recipient_count == live->recipient_count; i++) {
        const struct ph_queue_recipient *one = &live->recipients[i];
        if (old->recipients[i].result.state != PH_QUEUE_PENDING && one->result.state == PH_QUEUE_PENDING) {
            const char *text = ph_arena_printf(run->arena, "sent, bounced or deleted for %s", one->address);
            PH_TRY(run->recovery->scope == PH_RECOVER_NOTHING
                       ? act(run, &live->id, PH_QUEUE_HOLD_RECOVERY, NULL,
                             ph_arena_printf(run->arena, "%s; it is on hold", text))
                       : act(run, &live->id, PH_QUEUE_DELETE_RECIPIENTS, one->address, text));
        }
    }
    return PH_OK;
}

/* A damaged store may have lost the message. One that has gone back, which is recovered for its mail only, may never have had it. */
static int follow_absence(struct ph_recovery_run *run, const struct ph_uuid *id)
{
    const struct ph_recovery *recovery = run->recovery;
    if (!is_known(run->base, PH_BASELINE_QUEUED_COPY, id) ||
        (recovery->lacks_settings && recovery->scope == PH_RECOVER_MAIL)) {
        return PH_OK;
    }
    if (!run->has_absences || run->is_damaged) {
        return hold(run, id, PH_QUEUE_HOLD_RECOVERY, "perhaps sent, bounced or deleted; it is on hold");
    }
    return recovery->scope == PH_RECOVER_NOTHING
               ? act(run, id, PH_QUEUE_HOLD_RECOVERY, NULL, "sent, bounced or deleted; it is on hold")
               : act(run, id, PH_QUEUE_DELETE, NULL, "sent, bounced or deleted");
}

static int compare(void *ctx, const struct ph_flat_row *old, const struct ph_flat_row *live)
{
    struct ph_recovery_run *run = ctx;
    const struct ph_uuid *id = &(old != NULL ? old : live)->at[0].uuid;
    const struct ph_buf *present = run->recovery->present;
    if (present != NULL && (live == NULL || (run->recovery->scope != PH_RECOVER_NOTHING &&
                                             is_known(present, PH_BASELINE_QUEUED, id)))) {
        return PH_OK;
    }
    if (old == NULL) {
        return follow_absence(run, id);
    }
    if (!is_known(&run->baseline, PH_BASELINE_QUEUED, id) &&
        !is_known(&run->baseline, PH_BASELINE_QUEUED_COPY, id)) {
        return run->recovery->scope != PH_RECOVER_NOTHING || run->recovery->is_dry ? recover_queued(run, id)
                                                                                   : PH_OK;
    }
    if (live == NULL || !is_known(&run->common, PH_BASELINE_QUEUED_COPY, id)) {
        return PH_OK;
    }
    struct ph_queue_snapshot states[2] = {0};
    int result = ph_queue_record_decode(old->at[1].bytes, &states[0], run->err);
    result = result == PH_OK ? ph_queue_record_decode(live->at[1].bytes, &states[1], run->err) : result;
    result = result == PH_OK ? follow_message(run, &states[0].message, &states[1].message) : result;
    free(states[0].message.recipients);
    free(states[1].message.recipients);
    return result;
}

int ph_recovery_queue(struct ph_recovery_run *run)
{
    PH_LOCAL_BUF(old_list, SIZE_MAX);
    PH_LOCAL_BUF(live_list, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows old = {0};
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows live = {0};
    PH_TRY(ph_queued_list(run->old.queue, &old_list, run->err));
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s}", "step", "queued"), NULL, &live_list, NULL));
    PH_TRY(ph_flat_rows_index(&old, ph_buf_view(&old_list), PH_QUEUED_STATE_TYPES, 1, run->err));
    PH_TRY(ph_flat_rows_index(&live, ph_buf_view(&live_list), PH_QUEUED_STATE_TYPES, 1, run->err));
    PH_TRY(ph_flat_rows_compare(&old, &live, true, compare, run));
    return ph_recovery_note(run);
}
