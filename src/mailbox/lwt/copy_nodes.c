/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In passes: each reads what is where, and does for every message what is left to do. A condition that is not met says that somebody
 * else was at the message meanwhile; the next pass sees what he left.
 */
#include "mailbox/lwt/copy_nodes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/changes/intent.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/email/email_index.h"
#include "mailbox/listener.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/name.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"
#include "net/pool.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/id.h"
#include "store/message/state.h"

enum { PASSES_MAX = 16, SIDE_BY_SIDE = 32, SECOND_LOOK_US = 500 * 1000 };

/* Each copy waits for its UID and MODSEQ, and the plan of a new message expires after as little as half of PH_POP3_LATE_MS. */
enum { BUILDING_MAX_MS = PH_POP3_LATE_MS / 6 };

/* One of the ids. */
struct crossing {
    struct ph_message_state source;
    struct ph_message_state target;
    bool is_over;
};

struct transferring {
    struct ph_transfer *transfer;
    struct ph_arena arena; /* of what a pass reads */
    struct crossing *all;
    bool has_added; /* in this pass */
};

/* A row that is to go, because the message has another: OTHER_UID in OTHER. */
struct spare {
    size_t index;
    struct ph_news_item item;
    const struct ph_uuid *other;
    uint64_t other_uid;
    uint64_t size;
    const struct ph_message_row *row; /* only of a message that leaves its mailbox */
};

static int read_targets(struct transferring *t, struct ph_message_state *states, struct ph_error *err)
{
    const struct ph_transfer *transfer = t->transfer;
    return ph_store_message_state_get(transfer->mailboxes->db, &transfer->to->id, transfer->ids,
                                      transfer->count, &t->arena, states, err);
}

static int remove_unusable(struct transferring *t, const struct ph_message_state *sources,
                           struct ph_message_state *targets, struct ph_error *err);

static int read_all(struct transferring *t, bool is_first_pass, struct ph_error *err)
{
    const struct ph_transfer *transfer = t->transfer;
    size_t count = transfer->count;
    struct ph_message_state *states = ph_zalloc(2 * count * sizeof *states);
    ph_arena_reset(&t->arena);
    bool has_revived = false;
    /* The holder of a claim has just found the target free. */
    const bool is_target_known = is_first_pass && transfer->copy_ids != NULL;
    int result = ph_store_message_state_get_exact(transfer->mailboxes->db, &transfer->from->id, transfer->ids,
                                                  transfer->keys, count, &t->arena, states, err);
    if (result == PH_OK && !is_target_known) {
        result = read_targets(t, states + count, err);
    }
    if (result == PH_OK && !ph_uuid_eq(&t->transfer->from->id, &t->transfer->to->id)) {
        result = remove_unusable(t, states, states + count, err);
    }
    if (result == PH_OK) {
        result = ph_transfer_revive(t->transfer, states, states + count, &has_revived, err);
    }
    if (result == PH_OK && has_revived) {
        result = read_targets(t, states + count, err);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        t->all[i].source = states[i];
        t->all[i].target = states[count + i];
    }
    free(states);
    return result;
}

/* ---- Copies ---- */

struct adding {
    struct ph_plan plans[SIDE_BY_SIDE];
    struct ph_arena arenas[SIDE_BY_SIDE];
    size_t indexes[SIDE_BY_SIDE];
    int results[SIDE_BY_SIDE];
    size_t count;
    uint64_t begun_ms; /* monotonic; when the first plan was begun */
};

static int build_copy(struct transferring *t, struct adding *adding, size_t index, struct ph_error *err)
{
    struct ph_transfer *transfer = t->transfer;
    struct ph_mailboxes *mailboxes = transfer->mailboxes;
    struct ph_message_state *source = &t->all[index].source;
    int result = ph_message_row_complete(mailboxes, &source->row, err);
    if (result != PH_OK) {
        t->all[index].is_over = result == PH_ENOTFOUND;
        return t->all[index].is_over ? PH_OK : result;
    }
    adding->begun_ms = adding->count == 0 ? ph_mono_ms(mailboxes->clock) : adding->begun_ms;
    struct ph_plan *plan = &adding->plans[adding->count];
    const struct ph_message_kept kept = ph_rights_kept(transfer->to_rights, &source->kept);
    const struct ph_usage usage = {1, source->row.full_content_octets};
    bool is_within = transfer->is_move && ph_id_eq(transfer->from->user, transfer->to->user);
    ph_arena_init(&adding->arenas[adding->count], 4096);
    ph_plan_init(plan, &adding->arenas[adding->count]);
    adding->indexes[adding->count++] = index;
    ph_james_usage_add(mailboxes, transfer->to->user, &usage, plan);
    result =
        is_within ? PH_OK : ph_quota_take(mailboxes, transfer->to->user, &usage, PH_QUOTA_KEEP, plan, err);
    return result == PH_OK ? ph_append_copy(mailboxes, &source->row, NULL, &kept, &transfer->to->id,
                                            &transfer->numbers[index], plan, err)
                           : result;
}

/* UIDs that were given and are no message's: other nodes would wait for them. */
static void log_unused(struct transferring *t, const struct adding *adding, bool was_wanted)
{
    uint32_t uids[SIDE_BY_SIDE];
    size_t count = 0;
    uint64_t modseq = 0;
    for (size_t i = 0; i < adding->count; i++) {
        const struct ph_plan_entry *entry = adding->plans[i].first;
        while (entry != NULL && entry->stmt != PH_STMT_IMAP_UID_COPY) {
            entry = entry->next;
        }
        bool is_unused = !was_wanted || adding->results[i] == PH_ECONFLICT;
        if (is_unused && entry != NULL && entry->params[2].type == PH_VALUE_I64) {
            uids[count++] = (uint32_t)entry->params[2].i64;
            modseq = (uint64_t)entry->params[3].i64;
        }
    }
    if (count > 0) {
        struct ph_error ignored = {0};
        struct ph_arena arena;
        struct ph_plan plan;
        ph_arena_init(&arena, 1024);
        ph_plan_init(&plan, &arena);
        ph_expunge_log_add_unused(t->transfer->mailboxes, &t->transfer->to->id, uids, count, modseq, &plan);
        (void)!ph_db_apply(t->transfer->mailboxes->db, &plan, &ignored);
        ph_arena_fini(&arena);
    }
}

/* All that were built, or none of them. */
static int add(struct transferring *t, struct adding *adding, bool is_wanted, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = t->transfer->mailboxes;
    struct ph_change_intent intent;
    struct ph_uuid ids[SIDE_BY_SIDE];
    for (size_t i = 0; i < adding->count; i++) {
        ids[i] = t->transfer->ids[adding->indexes[i]];
    }
    int result = ph_change_intent_begin(mailboxes, &t->transfer->to->id, ids, is_wanted ? adding->count : 0,
                                        &intent, err);
    is_wanted = is_wanted && result == PH_OK;
    if (is_wanted) {
        ph_db_apply_each(mailboxes->db, adding->plans, adding->count, adding->results);
    }
    log_unused(t, adding, is_wanted);
    for (size_t i = 0; i < adding->count; i++) {
        if (!is_wanted) {
            ph_quota_give_back(&adding->plans[i]);
        } else if (adding->results[i] == PH_OK) {
            t->has_added = true;
            t->all[adding->indexes[i]].is_over = !t->transfer->is_move;
        } else if (adding->results[i] != PH_ECONFLICT && result == PH_OK) {
            result = adding->results[i];
            *err = adding->plans[i].error;
        }
        ph_arena_fini(&adding->arenas[i]);
    }
    ph_change_intent_end(mailboxes, &intent, result);
    adding->count = 0;
    return result;
}

/* What is in the source and not in the target. */
static int add_missing(struct transferring *t, struct ph_error *err)
{
    struct ph_transfer *transfer = t->transfer;
    struct adding *adding = ph_alloc(sizeof *adding);
    int result = PH_OK;
    adding->count = 0;
    for (size_t i = 0; result == PH_OK && i < transfer->count; i++) {
        struct crossing *crossing = &t->all[i];
        if (crossing->is_over) {
            continue;
        }
        if (!crossing->source.exists) {
            crossing->is_over = true; /* somebody took it, and may have taken our copy on */
        } else if (crossing->target.exists) {
            transfer->numbers[i] = (struct ph_numbers){crossing->target.row.uid, crossing->target.row.modseq};
            crossing->is_over = !transfer->is_move;
        } else {
            result = build_copy(t, adding, i, err);
        }
        const bool is_due =
            adding->count > 0 && ph_mono_ms(transfer->mailboxes->clock) - adding->begun_ms > BUILDING_MAX_MS;
        if (result == PH_OK && (adding->count == SIDE_BY_SIDE || is_due)) {
            result = add(t, adding, true, err);
        }
    }
    int added = add(t, adding, result == PH_OK, err);
    free(adding);
    return result == PH_OK ? added : result;
}

/* ---- Rows that are not needed any more ---- */

/* Those that went are at the front of SPARES then, *COUNT of them. */
static int remove_rows(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct spare *spares,
                       size_t *count, struct ph_error *err)
{
    struct ph_plan plans[SIDE_BY_SIDE];
    int results[SIDE_BY_SIDE];
    size_t gone = 0;
    int result = PH_OK;
    struct ph_arena arena;
    ph_arena_init(&arena, 4096);
    struct ph_news_item *tried = ph_alloc((*count + 1) * sizeof *tried);
    size_t tried_count = 0;
    for (size_t at = 0; result == PH_OK && at < *count; at += SIDE_BY_SIDE) {
        size_t size = *count - at < SIDE_BY_SIDE ? *count - at : SIDE_BY_SIDE;
        for (size_t i = 0; i < size; i++) {
            const struct spare *spare = &spares[at + i];
            tried[tried_count++] = spare->item;
            ph_plan_init(&plans[i], &arena);
            ph_store_imap_uid_remove_spare(&plans[i], &spare->item.id, mailbox, spare->item.uid, spare->other,
                                           spare->other_uid);
        }
        ph_db_apply_each(mailboxes->db, plans, size, results);
        for (size_t i = 0; i < size; i++) {
            if (results[i] == PH_OK) {
                spares[gone++] = spares[at + i];
            } else if (results[i] != PH_ECONFLICT && result == PH_OK) {
                result = results[i];
                *err = plans[i].error;
            }
        }
        ph_arena_reset(&arena);
    }
    if (result != PH_OK) {
        ph_unfinished_queue(mailboxes, &(struct ph_unfinished){*mailbox, tried, tried_count},
                            PH_UNFINISHED_DELAY_MS);
    }
    free(tried);
    ph_arena_fini(&arena);
    *count = gone;
    return result;
}

/* What lists them, and the news of it. LEAVES: the message is not in the mailbox under another UID. */
static int remove_listings(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                           const struct spare *spares, size_t count, bool leaves, struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    struct ph_usage removed = {.messages = count};
    struct ph_arena arena;
    struct ph_plan plan;
    const struct ph_value *modseq;
    ph_arena_init(&arena, 16U << 10);
    ph_plan_init(&plan, &arena);
    struct ph_news_item *gone = ph_arena_alloc(&arena, count * sizeof *gone);
    for (size_t i = 0; i < count; i++) {
        gone[i] = spares[i].item;
        removed.octets += spares[i].size;
        ph_store_message_id_remove(&plan, &mailbox->id, gone[i].uid, &gone[i].id);
        if (leaves) {
            ph_email_index_remove(mailboxes, &plan, spares[i].row);
            /* Whether it came late, its row would have said. */
            ph_expunge_stale(mailboxes, &mailbox->id, &gone[i].id, &plan);
        }
    }
    ph_quota_free_up(mailboxes, mailbox->user, &plan);
    ph_james_usage_remove(mailboxes, mailbox->user, &removed, &plan);
    int result = ph_expunge_log_add(mailboxes, &mailbox->id, gone, count, true, &plan, &modseq, err);
    if (result == PH_OK) {
        ph_news_expunged(mailboxes, &plan, &mailbox->id, gone, count, modseq);
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    if (result != PH_OK) {
        ph_unfinished_queue(mailboxes, &(struct ph_unfinished){mailbox->id, gone, count},
                            PH_UNFINISHED_DELAY_MS);
    }
    ph_arena_fini(&arena);
    return result;
}

/* Removes the primary rows of SPARES, and then their listings. The arguments are those of the two functions above. */
static int remove_spares(struct transferring *t, const struct ph_mailbox *mailbox, struct spare *spares,
                         size_t *count, bool leaves, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = t->transfer->mailboxes;
    struct ph_uuid *ids = ph_arena_alloc(&t->arena, (*count + 1) * sizeof *ids);
    struct ph_change_intent intent;
    for (size_t i = 0; i < *count; i++) {
        ids[i] = spares[i].item.id;
    }
    int result = ph_change_intent_begin(mailboxes, &mailbox->id, ids, *count, &intent, err);
    result = result == PH_OK ? remove_rows(mailboxes, &mailbox->id, spares, count, err) : result;
    result = result == PH_OK ? remove_listings(mailboxes, mailbox, spares, *count, leaves, err) : result;
    ph_change_intent_end(mailboxes, &intent, result);
    return result;
}

/* Find the TARGETS that the transfer cannot rely on:
 *   - rows that no list has, left by an interrupted copy or expunge. A running one leaves them so for a moment, hence the recheck;
 *   - in a move, rows marked \Deleted: a concurrent EXPUNGE may have read the flag already, and would remove the last copy. */
static int find_unusable(const struct ph_transfer *transfer, const struct ph_message_state *targets,
                         bool *out_is_unusable, struct ph_error *err)
{
    int result = ph_mend_find_unlisted(transfer->mailboxes, targets, transfer->count, out_is_unusable, err);
    if (result == PH_OK && memchr(out_is_unusable, true, transfer->count) != NULL) {
        ph_pool_pause(SECOND_LOOK_US);
        result = ph_mend_find_unlisted(transfer->mailboxes, targets, transfer->count, out_is_unusable, err);
    }
    for (size_t i = 0; result == PH_OK && transfer->is_move && i < transfer->count; i++) {
        const bool is_own_copy = transfer->numbers[i].uid != 0;
        out_is_unusable[i] |=
            targets[i].exists && !is_own_copy && (targets[i].kept.flags & PH_FLAG_DELETED) != 0;
    }
    return result;
}

/* Remove the TARGETS that find_unusable reports, so that their copies are made from scratch. */
static int remove_unusable(struct transferring *t, const struct ph_message_state *sources,
                           struct ph_message_state *targets, struct ph_error *err)
{
    const struct ph_transfer *transfer = t->transfer;
    bool *is_unusable = ph_arena_alloc(&t->arena, transfer->count * sizeof *is_unusable);
    int result = find_unusable(transfer, targets, is_unusable, err);
    if (result != PH_OK || memchr(is_unusable, true, transfer->count) == NULL) {
        return result;
    }
    struct spare *spares = ph_arena_alloc(&t->arena, transfer->count * sizeof *spares);
    size_t count = 0;
    for (size_t i = 0; result == PH_OK && i < transfer->count; i++) {
        if (is_unusable[i] && sources[i].exists) {
            spares[count++] = (struct spare){.index = i,
                                             .item = {.id = transfer->ids[i], .uid = targets[i].row.uid},
                                             .other = &transfer->from->id,
                                             .other_uid = sources[i].row.uid,
                                             .size = targets[i].row.full_content_octets};
        }
    }
    result = remove_spares(t, transfer->to, spares, &count, false, err);
    return result == PH_OK ? read_targets(t, targets, err) : result;
}

/* ---- Two who put the same message there at once ---- */

struct doubles {
    struct ph_transfer *transfer;
    const struct crossing *all;
    uint64_t *lowest; /* of each id; 0: none yet */
    struct spare *spares;
    size_t count;
};

static void note_uid(size_t index, uint64_t uid, void *ctx)
{
    struct doubles *doubles = ctx;
    const struct ph_transfer *transfer = doubles->transfer;
    if (doubles->lowest[index] == 0) {
        doubles->lowest[index] = uid;
        return;
    }
    if ((doubles->count & (doubles->count - 1)) == 0) {
        size_t capacity = doubles->count == 0 ? 1 : doubles->count * 2;
        doubles->spares = ph_realloc(doubles->spares, capacity * sizeof doubles->spares[0]);
    }
    doubles->spares[doubles->count++] =
        (struct spare){.index = index,
                       .item = {.id = transfer->ids[index], .uid = uid},
                       .other = &transfer->to->id,
                       .other_uid = doubles->lowest[index],
                       .size = doubles->all[index].source.row.full_content_octets};
}

/* Both find that it is not there, and each looks again when he has written: the later sees both rows, and both would keep the lowest. */
static int remove_doubles(struct transferring *t, struct ph_error *err)
{
    struct ph_transfer *transfer = t->transfer;
    struct ph_mailboxes *mailboxes = transfer->mailboxes;
    struct doubles doubles = {
        .transfer = transfer, .all = t->all, .lowest = ph_zalloc(transfer->count * sizeof *doubles.lowest)};
    int result = ph_store_imap_uids_get(mailboxes->db, &transfer->to->id, transfer->ids, transfer->count,
                                        note_uid, &doubles, err);
    if (result == PH_OK && doubles.count > 0) {
        result = remove_rows(mailboxes, &transfer->to->id, doubles.spares, &doubles.count, err);
    }
    for (size_t i = 0; i < doubles.count; i++) {
        struct ph_numbers *numbers = &transfer->numbers[doubles.spares[i].index];
        if (numbers->uid == doubles.spares[i].item.uid) {
            numbers->uid = doubles.spares[i].other_uid;
        }
    }
    if (result == PH_OK) {
        result = remove_listings(mailboxes, transfer->to, doubles.spares, doubles.count, false, err);
    }
    free(doubles.spares);
    free(doubles.lowest);
    return result;
}

/* ---- Moves ---- */

static int remove_sources(struct transferring *t, struct ph_error *err)
{
    struct ph_transfer *transfer = t->transfer;
    struct spare *spares = ph_alloc(transfer->count * sizeof *spares);
    size_t count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        const struct ph_message_row *row = &t->all[i].source.row;
        if (!t->all[i].is_over && transfer->numbers[i].uid != 0) {
            spares[count++] = (struct spare){.index = i,
                                             .item = {.id = row->message_id, .uid = row->uid},
                                             .other = &transfer->to->id,
                                             .other_uid = transfer->numbers[i].uid,
                                             .size = row->full_content_octets,
                                             .row = row};
        }
    }
    const int result = remove_spares(t, transfer->from, spares, &count, true, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        t->all[spares[i].index].is_over = true;
    }
    free(spares);
    return result;
}

/* ---- All of it ---- */

static bool is_over(const struct transferring *t)
{
    for (size_t i = 0; i < t->transfer->count; i++) {
        if (!t->all[i].is_over) {
            return false;
        }
    }
    return true;
}

int ph_transfer_between_nodes(struct ph_transfer *transfer, struct ph_error *err)
{
    struct transferring t = {.transfer = transfer, .all = ph_zalloc((transfer->count + 1) * sizeof *t.all)};
    int result = PH_OK;
    ph_arena_init(&t.arena, 16U << 10);
    for (unsigned pass = 0; result == PH_OK && !is_over(&t); pass++) {
        if (pass == PASSES_MAX) {
            result = ph_fail(err, PH_EBUSY, "the messages keep being moved by other sessions");
            break;
        }
        t.has_added = false;
        result = read_all(&t, pass == 0, err);
        if (result == PH_OK) {
            result = add_missing(&t, err);
        }
        if (result == PH_OK && t.has_added) {
            result = remove_doubles(&t, err);
        }
        if (result == PH_OK && t.has_added) {
            result = ph_transfer_keep_target(transfer->mailboxes, transfer->to, &t.arena, err);
        }
        if (result == PH_OK && transfer->is_move) {
            result = remove_sources(&t, err);
        }
    }
    transfer->done_count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        transfer->done_count += transfer->numbers[i].uid != 0 ? 1 : 0;
    }
    ph_arena_fini(&t.arena);
    free(t.all);
    return result;
}
