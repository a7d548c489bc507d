/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client's part of a deletion. The keys of the listing rows come from one read of the mailbox's partition. IMAP knows them; for POP3
 * and JMAP they follow from the id of a delivered message. Only the other messages cost a read each.
 */
#include <stdlib.h>

#include "base/local.h"
#include "db/cluster.h"
#include "mailbox/deleter/deleter-private.h"
#include "mailbox/email/email_index.h"
#include "mailbox/email/threads.h"
#include "mailbox/hidden.h"
#include "mailbox/listener.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/news.h"
#include "store/cluster/allotment.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/id.h"

enum {
    DELAY_MS = 5000,        /* lets a burst of deletions end, and the record replicate */
    KEY_LEEWAY_US = 100000, /* between the clocks of ids and of keys */
    ROWS_PER_MESSAGE = 4,   /* a range with more is not worth reading */
};

struct candidate {
    struct ph_news_item item; /* `uid` is the key; 0: not known yet */
    size_t index;             /* in the caller's list */
    uint64_t written_us;
    struct ph_message_row row;
    bool is_found;
    bool is_taken;
    bool is_late;
};

struct taking {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *from;
    struct ph_plan *plan;
    struct candidate *list; /* by message id */
    size_t count;
    bool only_marked;
    bool has_late;
};

static int compare_candidates(const void *a, const void *b)
{
    return memcmp(&((const struct candidate *)a)->item.id, &((const struct candidate *)b)->item.id,
                  sizeof(struct ph_uuid));
}

/* ---- Finding the rows ---- */

static void note_row(const struct ph_message_row *row, bool is_marked_deleted, void *ctx)
{
    struct taking *taking = ctx;
    const struct candidate wanted = {.item.id = row->message_id};
    struct candidate *one = bsearch(&wanted, taking->list, taking->count, sizeof wanted, compare_candidates);
    if (one == NULL || (!one->is_found && one->item.uid != 0 && one->item.uid != row->uid)) {
        return;
    }
    /* A message with two rows is left to the caller, which removes both. */
    one->is_taken = !one->is_found && !row->has_twin && row->uid > UINT32_MAX && row->written_us != 0 &&
                    (is_marked_deleted || !taking->only_marked);
    one->is_found = true;
    one->item.uid = row->uid;
    one->item.has_thread = taking->mailboxes->change_log != NULL && ph_thread_of_row(row, &one->item.thread);
    one->written_us = row->written_us > one->written_us ? row->written_us : one->written_us;
    one->row = *row;
    one->row.envelope =
        row->envelope.len == 0 ? row->envelope : ph_arena_bytes(taking->plan->arena, row->envelope);
    one->is_late = taking->has_late || ph_pop3_is_late(row);
}

static int note_primary_row(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                            struct ph_error *err)
{
    (void)id;
    (void)err;
    if (row != NULL) {
        note_row(row, false, ctx);
    }
    return PH_OK;
}

static const uint64_t *keys_of(const struct taking *taking)
{
    uint64_t *keys = ph_arena_alloc(taking->plan->arena, taking->count * sizeof *keys);
    for (size_t i = 0; i < taking->count; i++) {
        const struct ph_news_item *item = &taking->list[i].item;
        keys[i] = item->uid != 0 ? item->uid : ph_uid_of_delivery(&item->id);
    }
    return keys;
}

/* The key of a delivered message is a time within a minute after that of its id. An id from elsewhere can have any time. */
static void set_range(const struct taking *taking, struct ph_deletion_search *search)
{
    const uint64_t now_us = ph_real_us(taking->mailboxes->clock) + (PH_POP3_LATE_MS * UINT64_C(1000));
    uint64_t first_us = now_us;
    uint64_t last_us = 0;
    for (size_t i = 0; i < taking->count; i++) {
        const uint64_t id_us = ph_uuid_unix_us(&taking->list[i].item.id);
        first_us = id_us < first_us ? id_us : first_us;
        last_us = id_us > last_us ? id_us : last_us;
    }
    search->first = ph_allotment_key(first_us < KEY_LEEWAY_US ? 0 : first_us - KEY_LEEWAY_US);
    search->last =
        ph_allotment_key((last_us < now_us ? last_us : now_us) + (PH_POP3_LATE_MS * UINT64_C(1000)));
    search->limit = taking->count * ROWS_PER_MESSAGE;
}

/* A maildrop row that is newer than the listing row was written again, maybe with a second row of the message. Its primary rows tell. */
static void note_maildrop_row(const struct ph_uuid *message, uint64_t written_us, void *ctx)
{
    const struct taking *taking = ctx;
    const struct candidate wanted = {.item.id = *message};
    struct candidate *one = bsearch(&wanted, taking->list, taking->count, sizeof wanted, compare_candidates);
    if (one != NULL && written_us > one->written_us) {
        *one = (struct candidate){.item.id = *message, .index = one->index, .written_us = written_us};
    }
}

static int find_rows(struct taking *taking, bool are_selected, struct ph_error *err)
{
    struct ph_uuid *ids = ph_arena_alloc(taking->plan->arena, taking->count * sizeof *ids);
    for (size_t i = 0; i < taking->count; i++) {
        ids[i] = taking->list[i].item.id;
    }
    struct ph_deletion_search search = {.mailbox = &taking->from->id,
                                        .count = taking->count,
                                        .ids = are_selected ? NULL : ids,
                                        .listed = note_row,
                                        .in_maildrop = note_maildrop_row,
                                        .ctx = taking};
    if (are_selected || !taking->mailboxes->caps.assigns_uids_on_read) {
        search.keys = keys_of(taking);
    } else {
        set_range(taking, &search);
    }
    const int result = ph_store_deletion_find(taking->mailboxes->db, &search, err);
    size_t count = 0;
    for (size_t i = 0; i < taking->count; i++) {
        if (!taking->list[i].is_found) {
            ids[count++] = taking->list[i].item.id;
        }
    }
    return result != PH_OK || are_selected || count < PH_DELETER_MESSAGES_MIN
               ? result
               : ph_store_imap_uid_get_each(taking->mailboxes->db, &taking->from->id, ids, count,
                                            note_primary_row, taking, err);
}

/* ---- The plan ---- */

struct watch {
    struct ph_plan_hook hook;
    struct ph_deleter *deleter;
    struct ph_deletion deletion;
};

static void on_done(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    const struct watch *watch = (const struct watch *)hook;
    (void)plan;
    if (result == PH_OK || result == PH_EUNKNOWN_OUTCOME) {
        ph_deleter_queue(watch->deleter, &watch->deletion,
                         result == PH_OK ? DELAY_MS : PH_UNFINISHED_LATE_WRITE_MS);
    }
}

/* A row with a later timestamp than the deletion needs statements with a timestamp of their own. */
static void unlist_one(const struct taking *taking, const struct candidate *one)
{
    struct ph_plan_entry **first = taking->plan->last;
    const struct ph_message_row row = {
        .message_id = one->item.id, .mailbox_id = taking->from->id, .is_late = one->is_late};
    ph_listeners_expunged(taking->plan, &row);
    ph_store_message_id_remove(taking->plan, &row.mailbox_id, one->item.uid, &row.message_id);
    ph_plan_date_behind(*first, one->written_us);
}

static void unlist(const struct taking *taking, uint64_t time_us)
{
    struct ph_deletion_item *items = ph_arena_alloc(taking->plan->arena, taking->count * sizeof *items);
    struct ph_uuid *late = ph_arena_alloc(taking->plan->arena, taking->count * sizeof *late);
    size_t count = 0;
    size_t late_count = 0;
    for (const struct candidate *one = taking->list; one < taking->list + taking->count; one++) {
        if (!one->is_taken) {
            continue;
        }
        struct ph_plan_entry **first = taking->plan->last;
        ph_email_index_remove(taking->mailboxes, taking->plan, &one->row);
        ph_plan_date_behind(*first, one->written_us);
        if (one->written_us >= time_us) {
            unlist_one(taking, one);
        } else {
            items[count++] = (struct ph_deletion_item){one->item.id, one->item.uid};
            late[late_count] = one->item.id;
            late_count += one->is_late ? 1 : 0;
        }
    }
    if (count > 0) {
        ph_store_deletion_unlist(taking->plan, &taking->from->id, items, count, late, late_count, time_us);
    }
}

static void add_deletion(const struct taking *taking)
{
    struct ph_mailboxes *mailboxes = taking->mailboxes;
    struct ph_plan *plan = taking->plan;
    struct ph_deletion_item *items = ph_arena_alloc(plan->arena, taking->count * sizeof *items);
    struct ph_news_item *gone = ph_arena_alloc(plan->arena, taking->count * sizeof *gone);
    size_t count = 0;
    for (const struct candidate *one = taking->list; one < taking->list + taking->count; one++) {
        if (one->is_taken) {
            items[count] = (struct ph_deletion_item){one->item.id, one->item.uid};
            gone[count++] = one->item;
        }
    }
    if (count == 0) {
        return;
    }
    struct watch *watch = ph_arena_alloc(plan->arena, sizeof *watch);
    *watch = (struct watch){
        .hook.done = on_done,
        .deleter = mailboxes->deleter,
        .deletion = {.mailbox = taking->from->id,
                     .id = ph_uuid_gen_next(mailboxes->ids),
                     .state = mailboxes->has_vault ? PH_DELETION_NEEDS_VAULT : PH_DELETION_NEEDS_REMOVAL,
                     .count = count,
                     .owner = taking->from->user,
                     .name = taking->from->name,
                     .items = ph_deletion_encode(items, count, plan->arena)},
    };
    struct ph_plan_entry **first = plan->last;
    ph_store_deletion_put(plan, &watch->deletion);
    unlist(taking, ph_db_message_time_us(mailboxes->db));
    ph_plan_keep_together(*first);
    ph_plan_hook_add(plan, &watch->hook);
    ph_news_expunged(mailboxes, plan, &taking->from->id, gone, count, NULL);
}

/* Sets IS_TAKEN for the COUNT messages of ITEMS, which have their keys if ARE_SELECTED. */
static int take(struct taking taking, const struct ph_news_item *items, bool are_selected, bool *is_taken,
                struct ph_error *err)
{
    bool is_held;
    if (!ph_deleter_wants(taking.mailboxes, taking.count) || ph_hidden_is(taking.from->user)) {
        return PH_OK;
    }
    PH_TRY(ph_removal_find_hold(taking.mailboxes, taking.from, &is_held, err));
    if (is_held) {
        return PH_OK;
    }
    taking.list = ph_arena_alloc(taking.plan->arena, taking.count * sizeof *taking.list);
    for (size_t i = 0; i < taking.count; i++) {
        taking.list[i] = (struct candidate){.item = {.id = items[i].id, .uid = items[i].uid}, .index = i};
    }
    qsort(taking.list, taking.count, sizeof *taking.list, compare_candidates);
    PH_TRY(find_rows(&taking, are_selected, err));
    add_deletion(&taking);
    for (size_t i = 0; i < taking.count; i++) {
        is_taken[taking.list[i].index] = taking.list[i].is_taken;
    }
    return PH_OK;
}

int ph_deleter_take(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, struct ph_uuid *ids,
                    size_t *count, bool has_late, struct ph_plan *plan, struct ph_error *err)
{
    if (!ph_deleter_wants(mailboxes, *count)) {
        return PH_OK;
    }
    struct ph_news_item *items = ph_arena_zalloc(plan->arena, PH_EXPUNGE_CHUNK * sizeof *items);
    bool *is_taken = ph_arena_zalloc(plan->arena, *count);
    struct taking taking = {.mailboxes = mailboxes, .from = from, .plan = plan, .has_late = has_late};
    size_t left = 0;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < *count; at += taking.count) {
        taking.count = *count - at < PH_EXPUNGE_CHUNK ? *count - at : PH_EXPUNGE_CHUNK;
        for (size_t i = 0; i < taking.count; i++) {
            items[i].id = ids[at + i];
        }
        result = take(taking, items, false, is_taken + at, err);
    }
    for (size_t i = 0; i < *count; i++) {
        ids[left] = ids[i];
        left += is_taken[i] ? 0 : 1;
    }
    *count = left;
    return result;
}

int ph_deleter_take_selected(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                             struct ph_news_item *items, size_t *count, bool only_marked,
                             struct ph_plan *plan, struct ph_error *err)
{
    bool *is_taken = ph_arena_zalloc(plan->arena, *count + 1);
    const struct taking taking = {.mailboxes = mailboxes,
                                  .from = from,
                                  .plan = plan,
                                  .count = *count,
                                  .only_marked = only_marked,
                                  .has_late = true};
    const int result = take(taking, items, true, is_taken, err);
    size_t left = 0;
    for (size_t i = 0; i < *count; i++) {
        items[left] = items[i];
        left += is_taken[i] ? 0 : 1;
    }
    *count = left;
    return result;
}
