/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes messages from a mailbox. The statements are in the order that plan.h requires: the listeners' tables and
 * messageIdTable, then imapUidTable, then messageV3 and the content if this was the message's last mailbox.
 */
#include "mailbox/message/expunge.h"

#include "base/local.h"
#include "blob/james/sharing.h"
#include "mailbox/changes/log.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/email/email_index.h"
#include "mailbox/email/threads.h"
#include "mailbox/history.h"
#include "mailbox/listener.h"
#include "mailbox/message/expunge-private.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/message/vault.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"
#include "store/cluster/catch_up.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/id.h"
#include "store/message/message.h"
#include "store/message/state.h"

void ph_expunge_stale(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                      struct ph_plan *plan)
{
    /* Only the missing row could tell whether the message is in pop3late. */
    const struct ph_message_row stale = {
        .message_id = *id, .mailbox_id = *mailbox, .is_late = mailboxes->caps.has_floors};
    ph_listeners_expunged(plan, &stale);
}

struct expunging {
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    struct ph_plan *plan;
    bool has_late;
    bool is_exact; /* that row alone, not all that the message has in the mailbox */
    size_t found;
    struct ph_news_item *gone; /* as many as found */
    struct ph_usage removed;
    struct ph_uuid *from_james; /* messages whose content is yet to be removed; NULL while there are none */
    size_t from_james_count;
    size_t count_max;
    bool
        is_unlisted; /* an earlier plan has removed the listing rows, and has changed James's counters with them */
    bool keeps_twin; /* another row of the current message stays in the mailbox */
    struct ph_news_item
        *unsure; /* messages that may have rows that this plan does not know; NULL while there are none */
    size_t unsure_count;
};

static void note_unsure(struct expunging *expunging, const struct ph_uuid *id)
{
    if (expunging->unsure == NULL) {
        expunging->unsure =
            ph_arena_zalloc(expunging->plan->arena, expunging->count_max * sizeof *expunging->unsure);
    }
    expunging->unsure[expunging->unsure_count++].id = *id;
}

static void settle_unsure(const struct expunging *expunging)
{
    const struct ph_unfinished write = {*expunging->mailbox, expunging->unsure, expunging->unsure_count,
                                        .needs_all_datacenters = true};
    ph_unfinished_watch(expunging->mailboxes, &write, expunging->plan);
}

static void remove_content(struct expunging *expunging, const struct ph_uuid *id,
                           const struct ph_message_row *row)
{
    struct ph_blob_store *blobs = expunging->mailboxes->blobs;
    const struct ph_blob_id *header = row->has_header_content ? &row->header_content : NULL;
    const struct ph_blob_id *body = row->has_body_content ? &row->body_content : NULL;
    if (!ph_james_may_have_written(blobs, body == NULL ? NULL : header)) {
        ph_blob_remove(blobs, expunging->plan, id, header, body);
        return;
    }
    if (expunging->from_james == NULL) {
        expunging->from_james = ph_arena_alloc(expunging->plan->arena, expunging->count_max * sizeof *id);
    }
    expunging->from_james[expunging->from_james_count++] = *id;
}

static int remove_james_content(const struct expunging *expunging, struct ph_error *err)
{
    return ph_james_remove(expunging->mailboxes->blobs, expunging->plan, expunging->from_james,
                           expunging->from_james_count, err);
}

/* Return whether to delete only the row with this UID. A tombstone over all UIDs would also hide a row
 * that is written a moment later by a node with a slower clock, or in a datacenter that has not seen the
 * deletion. After a move that is the message's last row. */
static bool goes_by_uid(const struct expunging *expunging, const struct ph_message_row *row)
{
    return expunging->is_exact ||
           (row->written_us != 0 && !row->has_twin && !expunging->mailboxes->caps.assigns_uids_on_write);
}

static int expunge_one(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                       struct ph_error *err)
{
    struct expunging *expunging = ctx;
    struct ph_plan *plan = expunging->plan;
    struct ph_mailboxes *mailboxes = expunging->mailboxes;
    if (row == NULL) {
        ph_expunge_stale(mailboxes, expunging->mailbox, id, plan);
        if (mailboxes->caps.writes_arrive_late && !mailboxes->has_vault) {
            /* The datacenter that has the row has counted the message, and reported it to JMAP clients. */
            const struct ph_change change = {
                .kind = PH_CHANGE_EXPUNGED, .mailbox = *expunging->mailbox, .message = *id};
            ph_store_imap_uid_remove_coming(plan, id, expunging->mailbox);
            ph_change_log_add(mailboxes, plan, &change);
            note_unsure(expunging, id); /* only the primary row has the key of its listing row */
        }
        return PH_OK;
    }
    struct ph_plan_entry **first = plan->last;
    struct ph_message_row gone = *row;
    gone.is_late = mailboxes->caps.has_floors && (expunging->has_late || ph_pop3_is_late(row));
    if (row->has_twin) {
        note_unsure(expunging, id);
    }
    if (!expunging->keeps_twin) {
        ph_email_index_remove(mailboxes, plan, row);
    }
    if (!expunging->is_unlisted && !expunging->keeps_twin) {
        ph_listeners_expunged(plan, &gone);
    }
    if (row->has_uid && !expunging->is_unlisted) {
        ph_store_message_id_remove(plan, expunging->mailbox, row->uid, id);
    }
    ph_plan_keep_together(*first);
    if (goes_by_uid(expunging, row)) {
        ph_store_imap_uid_remove_one(plan, id, expunging->mailbox, row->uid);
    } else {
        ph_store_imap_uid_remove(plan, id, expunging->mailbox);
    }
    ph_plan_date_behind(*first, row->written_us);
    if (mailboxes->caps.has_message_rows) {
        ph_store_message_remove_unreferenced(plan, id);
    }
    remove_content(expunging, id, row);
    struct ph_news_item *item = &expunging->gone[expunging->found++];
    *item = (struct ph_news_item){.id = *id, .uid = row->has_uid ? row->uid : 0};
    item->has_thread = mailboxes->change_log != NULL && ph_thread_of_row(row, &item->thread);
    return ph_james_usage_tally(mailboxes, row, &expunging->removed, err);
}

static int announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                    const struct ph_news_item *gone, size_t count, bool has_uids, struct ph_plan *plan,
                    const struct ph_value **out_modseq, struct ph_error *err)
{
    *out_modseq = NULL;
    if (count == 0) {
        return PH_OK;
    }
    int result = ph_expunge_log_add(mailboxes, mailbox, gone, count, has_uids, plan, out_modseq, err);
    ph_news_expunged(mailboxes, plan, mailbox, gone, count, *out_modseq);
    return result;
}

int ph_expunge_announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                        const struct ph_news_item *gone, size_t count, bool has_uids, struct ph_plan *plan,
                        const struct ph_value **out_modseq, struct ph_error *err)
{
    const struct ph_unfinished write = {*mailbox, gone, count, ph_real_us(mailboxes->clock)};
    ph_unfinished_watch(mailboxes, &write, plan);
    return announce(mailboxes, mailbox, gone, count, has_uids, plan, out_modseq, err);
}

int ph_expunge_unlisted(struct ph_mailboxes *mailboxes, const struct ph_message_row *rows, size_t count,
                        struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_uuid *mailbox = &rows[0].mailbox_id;
    struct expunging expunging = {mailboxes, mailbox, plan, true, true, 0, NULL, {0}, NULL, 0, count, true};
    const struct ph_value *modseq;
    expunging.gone = ph_arena_zalloc(plan->arena, count * sizeof *expunging.gone);
    for (size_t i = 0; i < count; i++) {
        const struct ph_uuid id = rows[i].message_id;
        PH_TRY(expunge_one(&id, &rows[i], &expunging, err));
    }
    PH_TRY(remove_james_content(&expunging, err));
    return announce(mailboxes, mailbox, expunging.gone, count, true, plan, &modseq, err);
}

int ph_expunge_with(ph_expunge_reader *read, struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                    const struct ph_uuid *ids, size_t count, bool has_late, struct ph_plan *plan,
                    size_t *out_found, struct ph_error *err)
{
    struct expunging expunging = {mailboxes, mailbox, plan, has_late, false, 0,
                                  NULL,      {0},     NULL, 0,        count, false};
    const struct ph_value *modseq;
    expunging.gone = ph_arena_zalloc(plan->arena, count * sizeof *expunging.gone);
    int result = read(mailboxes->db, mailbox, ids, count, expunge_one, &expunging, err);
    result = result == PH_OK ? remove_james_content(&expunging, err) : result;
    if (result == PH_OK) {
        result = ph_james_usage_remove_from(mailboxes, mailbox, &expunging.removed, plan, err);
    }
    settle_unsure(&expunging);
    if (out_found != NULL) {
        *out_found = expunging.found;
    }
    return result == PH_OK ? ph_expunge_announce(mailboxes, mailbox, expunging.gone, expunging.found, true,
                                                 plan, &modseq, err)
                           : result;
}

int ph_expunge_by_rows(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                       const struct ph_uuid *ids, size_t count, bool has_late, struct ph_plan *plan,
                       size_t *out_found, struct ph_error *err)
{
    /* With a vault, the other datacenters were already read when the messages were put into it. */
    ph_expunge_reader *read = mailboxes->has_vault ? ph_store_imap_uid_get_each : ph_store_catch_up_each;
    return ph_expunge_with(read, mailboxes, mailbox, ids, count, has_late, plan, out_found, err);
}

static bool is_due(const struct ph_message_state *state, bool only_marked)
{
    return state->exists && (!only_marked || (state->kept.flags & PH_FLAG_DELETED) != 0);
}

/* Reports whether the expunge of STATES removes a second row of the message at INDEX. */
static bool removes_twin(const struct ph_message_state *states, size_t count, size_t index, bool only_marked)
{
    for (size_t i = 0; i < count; i++) {
        if (i != index && is_due(&states[i], only_marked) &&
            ph_uuid_eq(&states[i].row.message_id, &states[index].row.message_id)) {
            return true;
        }
    }
    return false;
}

int ph_expunge_listed(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                      const struct ph_news_item *items, size_t count, bool only_marked, struct ph_plan *plan,
                      size_t *out_found, const struct ph_value **out_modseq, struct ph_error *err)
{
    struct expunging expunging = {mailboxes, mailbox, plan, true, true, 0, NULL, {0}, NULL, 0, count, false};
    *out_modseq = NULL;
    struct ph_uuid *ids = ph_arena_alloc(plan->arena, count * sizeof *ids);
    uint64_t *uids = ph_arena_alloc(plan->arena, count * sizeof *uids);
    struct ph_message_state *states = ph_arena_alloc(plan->arena, count * sizeof *states);
    expunging.gone = ph_arena_zalloc(plan->arena, count * sizeof *expunging.gone);
    for (size_t i = 0; i < count; i++) {
        ids[i] = items[i].id;
        uids[i] = items[i].uid;
    }
    int result =
        ph_store_message_state_get_exact(mailboxes->db, mailbox, ids, uids, count, plan->arena, states, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (is_due(&states[i], only_marked)) {
            expunging.keeps_twin = states[i].row.has_twin && !removes_twin(states, count, i, only_marked);
            result = expunge_one(&ids[i], &states[i].row, &expunging, err);
        }
    }
    result = result == PH_OK ? remove_james_content(&expunging, err) : result;
    if (result == PH_OK) {
        result = ph_james_usage_remove_from(mailboxes, mailbox, &expunging.removed, plan, err);
    }
    settle_unsure(&expunging);
    *out_found = expunging.found;
    return result == PH_OK ? ph_expunge_announce(mailboxes, mailbox, expunging.gone, expunging.found, true,
                                                 plan, out_modseq, err)
                           : result;
}

int ph_message_expunge(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                       const struct ph_mailbox *mailbox, const struct ph_uuid *ids, size_t count,
                       struct ph_plan *plan, size_t *out_found, struct ph_error *err)
{
    return ph_message_expunge_because(mailboxes, access, mailbox, ids, count, NULL, plan, out_found, err);
}

int ph_message_expunge_because(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                               const struct ph_mailbox *mailbox, const struct ph_uuid *ids, size_t count,
                               const char *reason, struct ph_plan *plan, size_t *out_found,
                               struct ph_error *err)
{
    *out_found = 0;
    struct ph_pop3_floor floor = {0};
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_EXPUNGE, err);
    if (result == PH_OK && mailboxes->caps.has_floors) {
        result = ph_store_pop3_floor_get(mailboxes->db, &mailbox->id, plan->arena, &floor, err);
    }
    ph_quota_free_up(mailboxes, mailbox->user, plan);
    /* What an administrator or a rule deletes is removed before the command reports it. */
    const bool is_client = !access->is_administrator && reason == NULL;
    for (size_t at = 0; result == PH_OK && at < count; at += PH_EXPUNGE_CHUNK) {
        const size_t size = count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK;
        struct ph_uuid *rest = ph_arena_copy(plan->arena, ids + at, size * sizeof *ids);
        size_t left = size;
        size_t found = 0;
        const struct ph_history_event deleted = {
            .name = "deleted",
            .user = mailbox->user,
            .mailbox = mailbox->name,
            .reason = reason,
            .ids = {ids + at, sizeof ids[0], size},
        };
        result =
            is_client ? ph_deleter_take(mailboxes, mailbox, rest, &left, floor.has_late, plan, err) : PH_OK;
        if (result == PH_OK) {
            result =
                (reason == NULL ? ph_vault_keep : ph_vault_keep_or_fail)(mailboxes, mailbox, rest, left, err);
        }
        result = result == PH_OK
                     ? ph_expunge(mailboxes, mailbox, rest, left, floor.has_late, plan, &found, err)
                     : result;
        found += size - left;
        if (found > 0) {
            ph_history_tell(mailboxes, access, &deleted, plan);
        }
        *out_found += found;
    }
    return result;
}
