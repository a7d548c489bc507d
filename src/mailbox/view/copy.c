/* SPDX-License-Identifier: Apache-2.0 */
/*
 * COPY and MOVE of a session: the view says which ids its UIDs mean, and mailbox/message/copy_imap.h does the rest.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/history.h"
#include "mailbox/message/copy_imap.h"
#include "mailbox/message/observer.h"
#include "mailbox/user/quota.h"
#include "mailbox/view/session.h"

struct picking {
    struct ph_view_message *list; /* of what is there */
    size_t count;
    size_t expunged_count;
};

static int pick_present(const struct ph_view_message *seen, const struct ph_view_message *now, void *ctx)
{
    (void)seen;
    struct picking *picking = ctx;
    if (now != NULL) {
        if ((picking->count & (picking->count - 1)) == 0) {
            size_t capacity = picking->count == 0 ? 1 : picking->count * 2;
            picking->list = ph_realloc(picking->list, capacity * sizeof picking->list[0]);
        }
        picking->list[picking->count++] = *now;
    } else {
        picking->expunged_count++;
    }
    return PH_OK;
}

static int check_arrived(struct ph_view_session *session, const struct picking *picking, struct ph_error *err)
{
    struct ph_news_item *items = ph_alloc((picking->count + 1) * sizeof *items);
    for (size_t i = 0; i < picking->count; i++) {
        items[i] = (struct ph_news_item){.id = picking->list[i].id, .uid = picking->list[i].key};
    }
    int result = ph_check_arrived(session->mailboxes, &session->view->mailbox, items, picking->count, err);
    free(items);
    return result;
}

int ph_view_check_arrived(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                          struct ph_error *err)
{
    struct picking picking = {0};
    (void)ph_view_pick(session, uids, count, pick_present, &picking);
    int result = check_arrived(session, &picking, err);
    free(picking.list);
    return result;
}

/* Of several plans none is to be done where the last would be refused. */
static int look_for_room(struct ph_view_session *session, const struct picking *picking,
                         const struct ph_mailbox *to, struct ph_error *err)
{
    struct ph_usage usage = {picking->count, 0};
    for (size_t i = 0; i < picking->count; i++) {
        usage.octets += picking->list[i].size == PH_VIEW_UNKNOWN ? 0 : picking->list[i].size;
    }
    return ph_quota_look(session->mailboxes, to->user, &usage, err);
}

static int fail_expunged(struct ph_error *err)
{
    return ph_fail(err, PH_ENOTFOUND, "another session expunged some of the messages");
}

/* Pick the messages, and refuse before the first write what is known to fail. */
static int prepare(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                   struct ph_transfer *transfer, bool needs_all, struct picking *picking,
                   struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = session->mailboxes;
    int result = transfer->is_move ? ph_view_write_check(session, PH_RIGHT_EXPUNGE, err) : PH_OK;
    if (result == PH_OK) {
        result = ph_message_check_transfer(mailboxes, &session->access, transfer->from, transfer->to,
                                           transfer->is_move, &transfer->to_rights, err);
    }
    if (result == PH_OK) {
        result = ph_view_check_numbers(mailboxes, &transfer->to->id, err);
    }
    if (result == PH_OK && needs_all) {
        result = ph_views_refresh(mailboxes, session->view, PH_VIEWS_LOOK_NOW, err);
    }
    if (result != PH_OK) {
        return result;
    }
    (void)ph_view_pick(session, uids, count, pick_present, picking);
    if (needs_all && picking->expunged_count > 0) {
        return fail_expunged(err);
    }
    result = check_arrived(session, picking, err);
    const bool is_within = transfer->is_move && ph_id_eq(transfer->to->user, transfer->from->user);
    const bool is_one_plan = mailboxes->caps.has_transactions && picking->count <= PH_EXPUNGE_CHUNK;
    return result == PH_OK && !is_within && !is_one_plan ? look_for_room(session, picking, transfer->to, err)
                                                         : result;
}

/* Log the copied ids, and the new ones: the history of a duplicate would otherwise have no beginning. */
static void log_history(struct ph_view_session *session, const struct ph_transfer *transfer)
{
    struct ph_uuid *ids = ph_alloc((transfer->count + 1) * sizeof *ids);
    size_t count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        if (transfer->numbers[i].uid != 0) {
            ids[count++] = transfer->ids[i];
        }
    }
    ph_message_tell_transfer(session->mailboxes, &session->access, transfer->from, ids, count, transfer->to,
                             transfer->is_move);
    count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        if (transfer->numbers[i].uid != 0 && !ph_uuid_eq(&transfer->copy_ids[i], &transfer->ids[i])) {
            ids[count++] = transfer->copy_ids[i];
        }
    }
    for (size_t at = 0; at < count; at += PH_EXPUNGE_CHUNK) {
        const struct ph_history_event stored = {
            .name = "stored",
            .user = transfer->to->user,
            .mailbox = transfer->to->name,
            .ids = {ids + at, sizeof ids[0], count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK},
        };
        ph_history_tell(session->mailboxes, &session->access, &stored, NULL);
    }
    free(ids);
}

static void notify_observer(struct ph_view_session *session, const struct ph_transfer *transfer)
{
    struct ph_uuid *ids = ph_alloc((transfer->count + 1) * sizeof *ids);
    size_t count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        if (transfer->numbers[i].uid != 0) {
            ids[count++] = transfer->copy_ids[i];
        }
    }
    ph_transfer_notify(session->mailboxes, &session->access, transfer->from, transfer->to, ids, count);
    free(ids);
}

/* Fill in WRITE's results, also for the part that was done before a failure. */
static void report(struct ph_view_session *session, const struct ph_transfer *transfer,
                   const struct picking *picking, struct ph_view_write *write)
{
    struct ph_mailboxes *mailboxes = session->mailboxes;
    bool is_source_current = true;
    write->count = transfer->done_count;
    log_history(session, transfer);
    notify_observer(session, transfer);
    if (mailboxes->backend->view_finish_copy != NULL) {
        is_source_current = mailboxes->backend->view_finish_copy(session, transfer);
    }
    if (transfer->is_move && is_source_current) {
        pthread_mutex_lock(&session->view->lock);
        write->modseq = session->view->highest_modseq;
        pthread_mutex_unlock(&session->view->lock);
    }
    struct ph_view_pair *pairs = ph_arena_alloc(write->arena, picking->count * sizeof *pairs);
    for (size_t i = 0; i < picking->count; i++) {
        const uint64_t uid = transfer->numbers[i].uid;
        if (uid != 0 && uid <= UINT32_MAX) {
            pairs[write->pair_count++] = (struct ph_view_pair){picking->list[i].uid, (uint32_t)uid};
        }
    }
    write->pairs = pairs;
}

static int copy_picked(struct ph_view_session *session, struct ph_transfer transfer,
                       const struct picking *picking, struct ph_view_write *write)
{
    struct ph_uuid *ids = ph_alloc(picking->count * sizeof *ids);
    uint64_t *keys = ph_alloc(picking->count * sizeof *keys);
    for (size_t i = 0; i < picking->count; i++) {
        ids[i] = picking->list[i].id;
        keys[i] = picking->list[i].key;
    }
    transfer.ids = ids;
    transfer.keys = keys;
    transfer.count = picking->count;
    transfer.numbers = ph_zalloc(picking->count * sizeof *transfer.numbers);
    transfer.copy_ids = ph_alloc(picking->count * sizeof *transfer.copy_ids);
    int result = ph_transfer_imap(&transfer, &write->error);
    if (transfer.done_count > 0) {
        report(session, &transfer, picking, write);
    }
    /* A failed COPY must leave the target unchanged. So a source that vanishes now is skipped, unless all have. */
    if (result == PH_OK && write->needs_all && transfer.done_count == 0) {
        result = fail_expunged(&write->error);
    }
    free(transfer.copy_ids);
    free(transfer.numbers);
    free(keys);
    free(ids);
    return result;
}

void ph_view_copy(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                  const struct ph_mailbox *to, bool is_move, struct ph_view_write *write)
{
    struct ph_transfer transfer = {
        .mailboxes = session->mailboxes, .from = &session->mailbox, .to = to, .is_move = is_move};
    struct picking picking = {0};
    ph_view_write_begin(write);
    int result = prepare(session, uids, count, &transfer, write->needs_all, &picking, &write->error);
    if (result == PH_OK && picking.count > 0) {
        result = copy_picked(session, transfer, &picking, write);
    }
    free(picking.list);
    write->error.code = result;
    write->done(write, result);
}
