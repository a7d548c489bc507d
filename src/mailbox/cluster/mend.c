/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/mend.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/message/expunge_log.h"
#include "store/message/id.h"

struct mending {
    const struct ph_news_item *listed;
    bool *is_there;
    struct ph_news_item *gone; /* what is to be taken away */
    size_t gone_count;
    size_t gone_room;
};

static void take_away(struct mending *mending, const struct ph_uuid *id, uint64_t uid)
{
    if (mending->gone_count == mending->gone_room) {
        mending->gone_room = mending->gone_room == 0 ? 8 : mending->gone_room * 2;
        mending->gone = ph_realloc(mending->gone, mending->gone_room * sizeof mending->gone[0]);
    }
    mending->gone[mending->gone_count++] = (struct ph_news_item){.id = *id, .uid = uid};
}

int ph_mend_plan_unlist(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                        const struct ph_news_item *listed, size_t count, struct ph_plan *plan,
                        struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    const struct ph_value *modseq;
    struct ph_news_item *gone = ph_arena_copy(plan->arena, listed, count * sizeof *gone);
    for (size_t i = 0; i < count; i++) {
        ph_store_message_id_remove(plan, mailbox, gone[i].uid, &gone[i].id);
    }
    const int result = ph_expunge_log_add(mailboxes, mailbox, gone, count, true, plan, &modseq, err);
    if (result == PH_OK) {
        ph_news_expunged(mailboxes, plan, mailbox, gone, count, modseq);
    }
    return result;
}

int ph_mend_unlist(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                   const struct ph_news_item *listed, size_t count, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    int result = ph_mend_plan_unlist(mailboxes, mailbox, listed, count, &plan, err);
    result = result == PH_OK && count > 0 ? ph_db_apply(mailboxes->db, &plan, err) : result;
    ph_arena_fini(&arena);
    return result;
}

static void note_there(size_t index, uint64_t uid, void *ctx)
{
    struct mending *mending = ctx;
    mending->is_there[index] |= uid == mending->listed[index].uid;
}

static int find_truth(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, size_t count,
                      struct mending *mending, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc((count + 1) * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = mending->listed[i].id;
    }
    int result = ph_store_imap_uids_get(mailboxes->db, mailbox, ids, count, note_there, mending, err);
    free(ids);
    return result;
}

static int has_row(struct ph_db *db, ph_stmt_id stmt, struct ph_value one, struct ph_value other,
                   struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, stmt, one, other);
    if (result == PH_OK) {
        result = ph_rows_next(rows, err);
        ph_rows_end(&rows);
    }
    return result;
}

/* Return 1 if any datacenter has ITEM's row of imapUidTable, even an incomplete one; else 0 or an error. */
static int has_key_anywhere(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_news_item *item,
                            struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_IMAP_UID_GET_ANYWHERE, ph_uuid_value(&item->id),
                             ph_uuid_value(mailbox));
    if (result != PH_OK) {
        return result;
    }
    int64_t key;
    do {
        result = ph_rows_next(rows, err);
    } while (result == 1 && !(ph_row_i64(rows, 0, &key) && (uint64_t)key == item->uid));
    ph_rows_end(&rows);
    return result;
}

/* Of one without a truth here. Who deletes begins with the row that lists it: then no other datacenter is asked. */
static int check_gone(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_news_item *item,
                      struct ph_error *err)
{
    int result = has_row(db, PH_STMT_MESSAGE_ID_GET, ph_uuid_value(mailbox), ph_i64((int64_t)item->uid), err);
    if (result == 1) {
        result = has_key_anywhere(db, mailbox, item, err);
    }
    return result == 1 ? ph_fail(err, PH_EUNAVAILABLE, "a message has not been fully replicated here yet")
                       : result;
}

int ph_mend_check_arrived(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          const struct ph_news_item *listed, size_t count, struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    struct mending mending = {.listed = listed, .is_there = ph_zalloc(count * sizeof(bool))};
    int result = find_truth(mailboxes, mailbox, count, &mending, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = mending.is_there[i] ? PH_OK : check_gone(mailboxes->db, mailbox, &listed[i], err);
    }
    free(mending.is_there);
    return result;
}

int ph_mend_listed(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                   const struct ph_news_item *listed, size_t count, struct ph_error *err)
{
    struct mending mending = {.listed = listed, .is_there = ph_zalloc((count + 1) * sizeof(bool))};
    int result = ph_check_arrived(mailboxes, mailbox, listed, count, err);
    result = result == PH_OK ? find_truth(mailboxes, mailbox, count, &mending, err) : result;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (!mending.is_there[i]) {
            take_away(&mending, &listed[i].id, listed[i].uid);
        }
    }
    if (result == PH_OK) {
        result = ph_mend_unlist(mailboxes, mailbox, mending.gone, mending.gone_count, err);
    }
    free(mending.gone);
    free(mending.is_there);
    return result;
}

struct list_read {
    struct ph_value params[2];
    bool *out_is_unlisted;
};

static int note_unlisted(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct list_read *looks = ctx;
    int result = ph_rows_next(rows, err);
    *looks[index].out_is_unlisted = result == 0;
    return result < 0 ? result : PH_OK;
}

int ph_mend_find_unlisted(struct ph_mailboxes *mailboxes, const struct ph_message_state *states, size_t count,
                          bool *out_is_unlisted, struct ph_error *err)
{
    struct list_read *looks = ph_alloc((count + 1) * sizeof *looks);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        out_is_unlisted[i] = false;
        if (states[i].exists) {
            looks[at].out_is_unlisted = &out_is_unlisted[i];
            reads[at] =
                ph_store_message_id_read(&states[i].row.mailbox_id, states[i].row.uid, looks[at].params);
            at++;
        }
    }
    int result =
        at == 0 ? PH_OK : ph_db_query_each(mailboxes->db, reads, at, NULL, note_unlisted, looks, err);
    free(reads);
    free(looks);
    return result;
}

int ph_mend_announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     const struct ph_news_item *changed, size_t count, struct ph_plan *plan,
                     struct ph_error *err)
{
    ph_news_repaired(mailboxes, plan, mailbox, changed, count);
    if (mailboxes->caps.assigns_uids_on_read || count == 0) {
        ph_record_change(mailboxes, mailbox, changed, count, false, plan);
        return PH_OK;
    }
    const struct ph_number_slots slots = {.modseq = ph_arena_zalloc(plan->arena, sizeof *slots.modseq)};
    return mailboxes->uids->number(mailboxes->uids, plan, mailbox, NULL, &slots, 1, err);
}
