/* SPDX-License-Identifier: Apache-2.0 */
/*
 * COPY and MOVE of a session: the view says which ids its UIDs mean, and mailbox/copy.c does the rest.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/mend.h"
#include "mailbox/quota.h"
#include "mailbox/rights.h"
#include "mailbox/view_session.h"

struct picking {
    struct ph_view_message *list; /* of what is there */
    size_t count;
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
    struct picking picking = {NULL, 0};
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

/* The UIDs that messages have in TO now, if anybody can give some; a move is shown in its source, unless this is false. */
static bool find_numbers(struct ph_view_session *session, bool is_move, const struct ph_mailbox *to,
                         const struct ph_uuid *ids, size_t count, struct ph_numbers *numbers)
{
    struct ph_error ignored = {0};
    if (ph_view_numbers_find(session->mailboxes, &to->id, ids, count, numbers, &ignored) != PH_OK) {
        memset(numbers, 0, count * sizeof *numbers);
    }
    return !is_move ||
           ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_AGAIN, &ignored) == PH_OK;
}

void ph_view_copy(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                  const struct ph_mailbox *to, bool is_move, struct ph_view_write *write)
{
    ph_view_write_begin(write);
    unsigned to_rights = 0;
    int result = is_move ? ph_view_write_check(session, PH_RIGHT_EXPUNGE, &write->error) : PH_OK;
    if (result == PH_OK) {
        result = ph_message_check_transfer(session->mailboxes, &session->access, &session->mailbox, to,
                                           is_move, &to_rights, &write->error);
    }
    if (result == PH_OK) {
        result = ph_view_check_numbers(session->mailboxes, &to->id, &write->error);
    }
    if (result != PH_OK) {
        ph_view_write_refuse(write, result);
        return;
    }
    struct picking picking = {NULL, 0};
    (void)ph_view_pick(session, uids, count, pick_present, &picking);
    result = check_arrived(session, &picking, &write->error);
    bool is_within = is_move && ph_bytes_eq(to->user, session->mailbox.user);
    if (result == PH_OK && picking.count > PH_EXPUNGE_CHUNK && !is_within) {
        result = look_for_room(session, &picking, to, &write->error);
    }
    struct ph_uuid *ids = ph_alloc((picking.count + 1) * sizeof *ids);
    struct ph_numbers *numbers = ph_zalloc((picking.count + 1) * sizeof *numbers);
    for (size_t i = 0; i < picking.count; i++) {
        ids[i] = picking.list[i].id;
    }
    if (result == PH_OK) {
        result = ph_message_transfer(session->mailboxes, &session->mailbox, ids, picking.count, to, to_rights,
                                     is_move, numbers, &write->count, &write->error);
    }
    if (result == PH_OK) {
        ph_message_tell_transfer(session->mailboxes, &session->access, &session->mailbox, ids, picking.count,
                                 to, is_move);
    }
    const bool is_shown =
        result == PH_OK &&
        (!session->mailboxes->is_deferred || find_numbers(session, is_move, to, ids, picking.count, numbers));
    if (is_shown && is_move && write->count > 0) {
        pthread_mutex_lock(&session->view->lock);
        write->modseq = session->view->highest_modseq;
        pthread_mutex_unlock(&session->view->lock);
    }
    struct ph_view_pair *pairs = ph_arena_alloc(write->arena, (picking.count + 1) * sizeof *pairs);
    for (size_t i = 0; i < picking.count; i++) {
        if (numbers[i].uid != 0 && numbers[i].uid <= UINT32_MAX) {
            pairs[write->pair_count++] = (struct ph_view_pair){picking.list[i].uid, (uint32_t)numbers[i].uid};
        }
    }
    write->pairs = pairs;
    free(numbers);
    free(ids);
    free(picking.list);
    write->error.code = result;
    write->done(write, result);
}
