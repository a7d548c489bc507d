/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies and moves without transactions or conditions: write the copies, read the sources again, then remove the sources.
 */
#include "base/local.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/hidden.h"
#include "mailbox/message/copy-private.h"
#include "mailbox/message/expunge-private.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/name.h"
#include "mailbox/tree/catalog.h"
#include "store/cluster/deletion.h"
#include "store/message/id.h"

/* Choose the messages that get a new row in the target even if it has one. Two sessions may move a message
 * in opposite directions at the same time; each finds it in both mailboxes and removes it from one. A move
 * therefore always writes its own row, and removes only the rows that it has read. Two such rows cannot
 * both be removed, because each would have to be older than the other. A copy writes its own row only if
 * the existing one is not listed, which means that an interrupted copy left it. */
static int choose_own_rows(struct ph_copying *c, bool is_move, struct ph_error *err)
{
    for (size_t i = 0; i < c->count; i++) {
        c->makes_row[i] = is_move;
    }
    return is_move || ph_uuid_eq(&c->from->id, &c->to->id)
               ? PH_OK
               : ph_mend_find_unlisted(c->mailboxes, c->targets, c->count, c->makes_row, err);
}

/* Expunge exactly the rows in STATES from MAILBOX, for the messages that were copied. */
static int expunge_seen(struct ph_copying *c, const struct ph_mailbox *mailbox,
                        const struct ph_message_state *states, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_news_item *items = ph_arena_zalloc(&c->arena, (c->count + 1) * sizeof *items);
    size_t count = 0;
    size_t next = 0;
    for (size_t i = 0; i < c->count && next < c->done_count; i++) {
        if (ph_uuid_eq(&c->done[next], &c->ids[i])) {
            next++;
            if (states[i].exists) {
                items[count++] = (struct ph_news_item){.id = c->ids[i], .uid = states[i].row.uid};
            }
        }
    }
    size_t found;
    const struct ph_value *modseq;
    return count == 0 ? PH_OK
                      : ph_expunge_listed(c->mailboxes, &mailbox->id, items, count, false, plan, &found,
                                          &modseq, err);
}

/* Remove the rows of the target that the new rows replace. */
static void replace_targets(struct ph_copying *c, struct ph_plan *plan)
{
    struct ph_news_item *items = ph_arena_zalloc(&c->arena, (c->count + 1) * sizeof *items);
    size_t count = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct ph_message_row *row = &c->targets[i].row;
        if (c->makes_row[i] && c->targets[i].exists && c->sources[i].exists && c->numbers[i].uid != 0) {
            struct ph_plan_entry **first = plan->last;
            ph_store_message_id_remove(plan, &c->to->id, row->uid, &row->message_id);
            ph_store_imap_uid_remove_one(plan, &row->message_id, &c->to->id, row->uid);
            ph_plan_date_behind(*first, row->written_us);
            items[count++] = (struct ph_news_item){.id = row->message_id, .uid = row->uid};
        }
    }
    if (count > 0) {
        ph_news_expunged(c->mailboxes, plan, &c->to->id, items, count, NULL);
        ph_unfinished_watch(c->mailboxes, &(struct ph_unfinished){c->to->id, items, count}, plan);
    }
}

/* Undo the copies whose source was expunged in the meantime: that expunge may have missed the copy and
 * removed the content. An expunge that has not yet removed the source row will see the copy.
 * A copy in a held vault stays: that expunge may have relied on it, and cannot have removed the content. So does the
 * vault copy for a deletion record, on which another server that finishes the same record may have relied.
 * A copy that another session has already moved or deleted counts as made, so that the caller does not repeat it. */
static int take_back_orphans(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err)
{
    /* Keep c->sources unchanged: a move removes only the rows that it read first. */
    struct ph_message_state *now = ph_arena_alloc(&c->arena, (c->count + 1) * sizeof *now);
    int result =
        ph_store_message_state_get(c->mailboxes->db, &c->from->id, c->ids, c->count, &c->arena, now, err);
    bool is_held = false;
    if (result == PH_OK && ph_hidden_is(c->to->user)) {
        result = ph_removal_find_hold(c->mailboxes, c->to, &is_held, err);
    }
    const bool is_needed = is_held || ph_store_deletions_are_revealed(&c->from->id);
    size_t kept = 0;
    size_t next = 0;
    for (size_t i = 0; result == PH_OK && i < c->count && next < c->done_count; i++) {
        if (!ph_uuid_eq(&c->done[next], &c->ids[i])) {
            continue;
        }
        next++;
        /* An unlisted row may have been partly expunged, so it does not keep the content alive. */
        size_t undone = 0;
        if (!now[i].exists && !is_needed && !(c->targets[i].exists && (is_move || !c->makes_row[i]))) {
            struct ph_news_item *item = ph_arena_zalloc(&c->arena, sizeof *item);
            const struct ph_value *modseq;
            *item = (struct ph_news_item){.id = c->ids[i], .uid = c->numbers[i].uid};
            ph_quota_free_up(c->mailboxes, c->to->user, plan);
            result = ph_expunge_listed(c->mailboxes, &c->to->id, item, 1, false, plan, &undone, &modseq, err);
        }
        if (undone == 0) {
            c->done[kept++] = c->ids[i];
        } else {
            c->numbers[i] = (struct ph_numbers){0, 0};
        }
    }
    c->done_count = result == PH_OK ? kept : 0;
    return result == PH_OK ? ph_copying_apply(c, plan, err) : result;
}

/* Read the mailbox's row by its id into OUT_ROW, and check that its name leads back to it. PH_ENOTFOUND: a
 * row is missing. */
static int find_named(struct ph_mailboxes *mailboxes, struct ph_arena *arena, struct ph_mailbox_row *out_row,
                      struct ph_error *err)
{
    PH_TRY(ph_store_mailbox_get_by_id(mailboxes->db, arena, out_row, err));
    struct ph_mailbox_row named = *out_row;
    PH_TRY(ph_store_mailbox_get(mailboxes->db, &named, err));
    return !ph_uuid_eq(&named.id, &out_row->id)
               ? ph_fail(err, PH_ENOTFOUND, "the name now refers to a different mailbox")
               : PH_OK;
}

int ph_transfer_keep_target(struct ph_mailboxes *mailboxes, const struct ph_mailbox *to,
                            struct ph_arena *arena, struct ph_error *err)
{
    enum { LOOKS = 3 };
    int result = ph_mailbox_name_is_inbox(to->name) ? PH_OK : PH_ENOTFOUND;
    /* It may be renamed between the two reads. */
    for (unsigned i = 0; i < LOOKS && result == PH_ENOTFOUND; i++) {
        struct ph_mailbox_row now = {.id = to->id};
        result = i == LOOKS - 1 ? ph_catalog_settle(mailboxes, to->user, &to->id, err) : PH_OK;
        result = result == PH_OK ? find_named(mailboxes, arena, &now, err) : result;
    }
    return result == PH_ENOTFOUND ? ph_fail(err, PH_EBUSY, "the target mailbox has just been deleted")
                                  : result;
}

/* Another datacenter may add and delete the same message before it sees these rows, which would hide them from POP3. */
static void check_maildrop_later(struct ph_copying *c)
{
    if (!ph_mailbox_name_is_inbox(c->to->name) || ph_hidden_is(c->to->user) ||
        !ph_db_may_lag(c->mailboxes->db)) {
        return;
    }
    struct ph_news_item *items = ph_arena_zalloc(&c->arena, c->count * sizeof *items);
    struct ph_unfinished write = {.mailbox = c->to->id, .items = items, .needs_all_datacenters = true};
    for (size_t i = 0; i < c->count; i++) {
        if (c->numbers[i].uid != 0) {
            items[write.count++] = (struct ph_news_item){.id = c->ids[i], .uid = c->numbers[i].uid};
        }
    }
    ph_unfinished_queue(c->mailboxes, &write, PH_UNFINISHED_DELAY_MS);
}

static int secure_copies(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err)
{
    PH_TRY(ph_copying_apply(c, plan, err));
    PH_TRY(take_back_orphans(c, is_move, plan, err));
    int result = PH_OK;
    if (c->done_count > 0) {
        result = ph_transfer_keep_target(c->mailboxes, c->to, &c->arena, err);
        replace_targets(c, plan);
        check_maildrop_later(c);
    }
    return result;
}

static int expunge_sources(struct ph_copying *c, struct ph_plan *plan, struct ph_error *err)
{
    return expunge_seen(c, c->from, c->sources, plan, err);
}

int ph_cluster_transfer_chunk(struct ph_transfer *transfer, struct ph_error *err)
{
    static const struct ph_copy_steps steps = {
        .has_claims = true,
        .choose_own_rows = choose_own_rows,
        .secure_copies = secure_copies,
        .expunge_sources = expunge_sources,
    };
    return ph_copying_run(transfer, &steps, err);
}
