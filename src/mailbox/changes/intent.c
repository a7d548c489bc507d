/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/changes/intent.h"

#include "base/local.h"
#include "db/derived.h"
#include "mailbox/background.h"
#include "mailbox/changes/log-private.h"
#include "mailbox/message/unfinished.h"

static bool is_needed(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->caps.has_conditional_copies && ph_change_log_is_written(mailboxes) &&
           !ph_db_is_derived_idle(mailboxes->db);
}

static int write_intent(struct ph_change_log *log, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                        size_t count, struct ph_change_intent *intent, struct ph_error *err)
{
    PH_LOCAL_BUF(items, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    struct ph_change *changes = ph_arena_alloc(&arena, count * sizeof *changes);
    for (size_t i = 0; i < count; i++) {
        changes[i] = (struct ph_change){
            .mailbox = *mailbox, .message = ids[i], .kind = PH_CHANGE_FLAGGED, .is_repeat = true};
    }
    ph_changes_encode(changes, count, &items);
    intent->time_us = ph_change_log_now_us(log);
    const struct ph_change_row row = {
        .time_us = intent->time_us, .writer = log->writer, .item_count = count, .items = ph_buf_view(&items)};
    ph_store_change_log_put(&plan, PH_STAGE_PROJECTION, &intent->account, log->local_lane, &row);
    return ph_db_apply(log->mailboxes->db, &plan, err);
}

int ph_change_intent_begin(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                           const struct ph_uuid *ids, size_t count, struct ph_change_intent *out_intent,
                           struct ph_error *err)
{
    struct ph_error cause = {0};
    *out_intent = (struct ph_change_intent){0};
    if (count == 0 || !is_needed(mailboxes)) {
        return PH_OK;
    }
    int result = ph_change_log_find_account(mailboxes->change_log, mailbox, &out_intent->account, &cause);
    result = result == PH_OK ? write_intent(mailboxes->change_log, mailbox, ids, count, out_intent, &cause)
                             : result;
    if (result == PH_OK || result == PH_ENOTFOUND) {
        return PH_OK;
    }
    /* No message has changed, whatever became of the intent. */
    ph_change_intent_end(mailboxes, out_intent, PH_OK);
    *out_intent = (struct ph_change_intent){0};
    return ph_fail(err, result == PH_EUNKNOWN_OUTCOME ? PH_EUNAVAILABLE : result, "%s", cause.text);
}

void ph_change_intent_end(struct ph_mailboxes *mailboxes, const struct ph_change_intent *intent, int result)
{
    /* An intent that is never marked as done is reported again when a late write can no longer take effect. */
    if (intent->time_us == 0 || result == PH_EUNKNOWN_OUTCOME) {
        return;
    }
    const struct ph_change_log *log = mailboxes->change_log;
    const struct ph_change_row empty = {.time_us = intent->time_us, .writer = log->writer, .is_done = true};
    struct ph_background *ending = ph_background_new(mailboxes->log, PH_LOG_DEBUG, "change-intent-ended");
    if (result == PH_OK) {
        ph_store_change_log_put(&ending->plan, PH_STAGE_PROJECTION, &intent->account, log->local_lane,
                                &empty);
    } else {
        ph_store_change_log_mark_done(&ending->plan, &intent->account, log->local_lane, &empty);
    }
    ph_background_submit(ending, mailboxes->db);
}

int ph_change_intent_apply(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_change_intent intent = {0};
    size_t count = 0;
    const struct ph_change *changes =
        plan->has_requirements && is_needed(mailboxes) ? ph_change_log_planned(plan, &count) : NULL;
    int result = PH_OK;
    if (count > 0) {
        struct ph_uuid *ids = ph_arena_alloc(plan->arena, count * sizeof *ids);
        for (size_t i = 0; i < count; i++) {
            ids[i] = changes[i].message;
        }
        result = ph_change_intent_begin(mailboxes, &changes[0].mailbox, ids, count, &intent, err);
    }
    result = result == PH_OK ? ph_db_apply(mailboxes->db, plan, err) : result;
    for (size_t i = 0; result == PH_EUNKNOWN_OUTCOME && i < count; i++) {
        const struct ph_news_item item = {.id = changes[i].message};
        ph_unfinished_queue(mailboxes, &(struct ph_unfinished){changes[i].mailbox, &item, 1},
                            PH_UNFINISHED_DELAY_MS);
    }
    /* If the one condition of a plan was not met, nothing has changed. */
    ph_change_intent_end(mailboxes, &intent, result == PH_ECONFLICT && count == 1 ? PH_OK : result);
    return result;
}
