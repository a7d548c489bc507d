/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/deferred/list_floor.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/deferred/allot.h"
#include "mailbox/deferred/backend.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/pop3_floor.h"

enum { NAMES_MAX = 1000 /* in one read */, MARKED_MAX = 5000 /* in one mark */ };

struct keys {
    uint64_t *list; /* the heap's */
    size_t count;
    size_t room;
};

static void add_key(struct keys *keys, uint64_t key)
{
    if (keys->count == keys->room) {
        keys->room = keys->room == 0 ? 64 : keys->room * 2;
        keys->list = ph_realloc(keys->list, keys->room * sizeof *keys->list);
    }
    keys->list[keys->count++] = key;
}

/* In order, and each once. */
static void sort_keys(struct keys *keys)
{
    size_t kept = 0;
    if (keys->count > 1) {
        qsort(keys->list, keys->count, sizeof *keys->list, ph_allotment_key_compare);
    }
    for (size_t i = 0; i < keys->count; i++) {
        if (kept == 0 || keys->list[kept - 1] != keys->list[i]) {
            keys->list[kept++] = keys->list[i];
        }
    }
    keys->count = kept;
}

/* ---- Reading ---- */

struct reads {
    struct ph_mailboxes *mailboxes;
    const struct ph_list_reading *list;
    struct ph_arena *arena;
    struct ph_db_read *reads;
    size_t *owners; /* of each read, its place in LIST */
    size_t taken;   /* so many reads have ended well */
    size_t count;
    size_t room;
    struct keys *late; /* of each list; NULL in the round that reads them */
};

static struct ph_db_read *make_room(struct reads *reads, size_t owner, size_t count)
{
    if (reads->count + count > reads->room) {
        reads->room = 2 * (reads->count + count);
        reads->reads = ph_realloc(reads->reads, reads->room * sizeof *reads->reads);
        reads->owners = ph_realloc(reads->owners, reads->room * sizeof *reads->owners);
    }
    for (size_t i = 0; i < count; i++) {
        reads->owners[reads->count + i] = owner;
    }
    return reads->reads + reads->count;
}

struct taking {
    const struct ph_list_reading *reading;
    struct ph_arena *arena;
    struct keys *late;
};

static int take_row(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    const struct taking *taking = ctx;
    struct ph_allotted *named;
    size_t count =
        row->is_mark && taking->late != NULL ? ph_allotted_decode(row->changes, taking->arena, &named) : 0;
    for (size_t i = 0; i < count; i++) {
        if (!named[i].is_gone && ph_list_floor_hides(&taking->reading->floor, named[i].key)) {
            add_key(taking->late, named[i].key);
        }
    }
    return taking->reading->each(row, taking->reading->ctx, err);
}

static void ask_for_floor(const struct reads *reads, size_t index)
{
    const struct ph_list_reading *reading = &reads->list[reads->owners[index]];
    if (reads->mailboxes->caps.has_floors && !reading->is_everywhere) {
        ph_known_floors_forget(ph_deferred_of(reads->mailboxes)->known_floors, reading->mailbox);
        ph_cluster_note_slow_listing(reads->mailboxes, reading->mailbox);
    }
}

static int take_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct reads *reads = ctx;
    const size_t owner = reads->owners[index];
    struct taking taking = {&reads->list[owner], reads->arena,
                            reads->late == NULL ? NULL : &reads->late[owner]};
    int result = ph_store_allotment_list_take(rows, take_row, &taking, err);
    if (ph_rows_were_sliced(rows)) {
        ask_for_floor(reads, index);
    }
    reads->taken += result == PH_OK ? 1 : 0;
    return result;
}

static int run(struct reads *reads, struct ph_error *err)
{
    int result = reads->count == 0 ? PH_OK
                                   : ph_db_query_each(reads->mailboxes->db, reads->reads, reads->count, NULL,
                                                      take_rows, reads, err);
    if (result == PH_EUNAVAILABLE) {
        ask_for_floor(reads, reads->taken);
    }
    reads->taken = 0;
    reads->count = 0;
    return result;
}

static void read_late(struct reads *reads, size_t owner, struct keys *late)
{
    const struct ph_list_reading *reading = &reads->list[owner];
    sort_keys(late);
    for (size_t at = 0; at < late->count; at += NAMES_MAX) {
        size_t count = late->count - at < NAMES_MAX ? late->count - at : NAMES_MAX;
        *make_room(reads, owner, 1) = ph_store_allotment_list_of(reading->mailbox, late->list + at, count,
                                                                 reading->is_everywhere, reads->arena);
        reads->count++;
    }
}

int ph_lists_read(struct ph_mailboxes *mailboxes, const struct ph_list_reading *list, size_t count,
                  struct ph_arena *arena, struct ph_error *err)
{
    struct keys *late = ph_zalloc((count + 1) * sizeof *late);
    struct reads reads = {.mailboxes = mailboxes, .list = list, .arena = arena, .late = late};
    for (size_t i = 0; i < count; i++) {
        reads.count +=
            ph_store_list_reads(list[i].mailbox, &list[i].floor, 1, list[i].last, list[i].is_everywhere,
                                arena, make_room(&reads, i, PH_LIST_FLOOR_READS));
        if (list[i].is_everywhere) {
            reads.reads[reads.count - 1].stmt = PH_STMT_LIST_FLOOR_CHECK; /* the range above the floor */
        }
    }
    int result = run(&reads, err);
    reads.late = NULL;
    for (size_t i = 0; i < count; i++) {
        if (result == PH_OK) {
            read_late(&reads, i, &late[i]);
        }
        free(late[i].list);
    }
    result = result == PH_OK ? run(&reads, err) : result;
    free(reads.reads);
    free(reads.owners);
    free(late);
    return result;
}

struct getting {
    struct ph_list_reading *list;
    struct ph_arena *arena;
    uint64_t now_us;
};

static int take_floor(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct getting *getting = ctx;
    return ph_store_list_floor_take(rows, getting->now_us, getting->arena, &getting->list[index].floor, err);
}

int ph_list_floors_get(struct ph_mailboxes *mailboxes, struct ph_list_reading *list, size_t count,
                       struct ph_arena *arena, struct ph_error *err)
{
    struct getting getting = {list, arena, ph_real_us(mailboxes->clock)};
    struct ph_value(*params)[1] = ph_alloc((count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_list_floor_read(list[i].mailbox, list[i].is_everywhere, params[i]);
    }
    int result =
        count == 0 ? PH_OK : ph_db_query_each(mailboxes->db, reads, count, NULL, take_floor, &getting, err);
    free(reads);
    free(params);
    return result;
}

int ph_list_floors_recall(struct ph_mailboxes *mailboxes, struct ph_list_reading *list, size_t count,
                          struct ph_arena *arena, struct ph_error *err)
{
    struct ph_list_reading *unknown = ph_arena_zalloc(arena, (count + 1) * sizeof *unknown);
    size_t *places = ph_arena_alloc(arena, (count + 1) * sizeof *places);
    size_t unknown_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!ph_known_floors_get(ph_deferred_of(mailboxes)->known_floors, list[i].mailbox, arena,
                                 &list[i].floor)) {
            unknown[unknown_count] = list[i];
            places[unknown_count++] = i;
        }
    }
    int result = ph_list_floors_get(mailboxes, unknown, unknown_count, arena, err);
    for (size_t i = 0; result == PH_OK && i < unknown_count; i++) {
        list[places[i]].floor = unknown[i].floor;
        ph_known_floors_put(ph_deferred_of(mailboxes)->known_floors, unknown[i].mailbox, &unknown[i].floor);
    }
    return result;
}

/* ---- Raising ---- */

struct raising {
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    struct ph_arena arena;
    struct ph_list_floor floor; /* the one before */
    struct ph_allotment own;    /* the mailbox's row */
    uint64_t now_us;
    uint64_t oldest;     /* the first row that is left of the oldest range; 0: none */
    uint64_t known_last; /* what came behind that key is in no view */
    uint64_t ahead;      /* nothing has come yet with that key */
    struct keys left;
    struct ph_news_item *marked; /* that no batch has counted; the heap's */
    size_t marked_count;
    size_t marked_room;
};

static void add_marked(struct raising *raising, const struct ph_allotted *named)
{
    if (raising->marked_count == raising->marked_room) {
        raising->marked_room = raising->marked_room == 0 ? 64 : raising->marked_room * 2;
        raising->marked = ph_realloc(raising->marked, raising->marked_room * sizeof *raising->marked);
    }
    raising->marked[raising->marked_count++] =
        (struct ph_news_item){.uid = named->key, .imap_uid = named->uid};
}

static int take_left(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    struct raising *raising = ctx;
    struct ph_allotted *named;
    (void)err;
    if (!row->is_mark) {
        add_key(&raising->left, row->message.uid);
        return PH_OK;
    }
    size_t count = row->is_counted ? 0 : ph_allotted_decode(row->changes, &raising->arena, &named);
    for (size_t i = 0; i < count; i++) {
        /* Keys of profile lwt-free may be any. */
        if (named[i].key <= raising->known_last || named[i].key > raising->ahead ||
            ph_deferred_of(raising->mailboxes)->since_ms != 0) {
            add_marked(raising, &named[i]);
        }
    }
    return PH_OK;
}

static int take_before(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct raising *raising = ctx;
    return index == 0 ? ph_store_list_floor_take(rows, raising->now_us, &raising->arena, &raising->floor, err)
                      : ph_store_allotment_take(rows, &raising->arena, &raising->own, err);
}

static int take_oldest(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct raising *raising = ctx;
    int64_t key;
    (void)index;
    int result = ph_rows_next(rows, err);
    raising->oldest = result == 1 && ph_row_i64(rows, 0, &key) ? (uint64_t)key : 0;
    return result < 0 ? result : PH_OK;
}

/* The floor before, the mailbox's row with its last batch, then what is left up to TO. */
static int look(struct raising *raising, uint64_t to, struct ph_error *err)
{
    struct ph_db *db = raising->mailboxes->db;
    struct ph_value params[3];
    struct ph_value own_params[2];
    const struct ph_db_read before[] = {
        ph_store_list_floor_read(raising->mailbox, true, params),
        ph_store_allotment_read_last(raising->mailbox, true, own_params),
    };
    int result = ph_db_query_each(db, before, 2, NULL, take_before, raising, err);
    if (result != PH_OK || raising->floor.floor >= to) {
        return result;
    }
    raising->known_last = ph_allotment_key(raising->own.made_ms * 1000 + (uint64_t)PH_POP3_FLOOR_MS * 1000);
    raising->ahead = ph_allotment_key(raising->now_us + (uint64_t)PH_POP3_FLOOR_MS * 1000);
    if (raising->floor.oldest_last != 0) {
        const struct ph_db_read oldest = ph_store_list_oldest_read(raising->mailbox, &raising->floor, params);
        result = ph_db_query_each(db, &oldest, 1, NULL, take_oldest, raising, err);
    }
    struct ph_list_reading rest = {.mailbox = raising->mailbox,
                                   .floor = raising->floor,
                                   .last = to - 1,
                                   .is_everywhere = true,
                                   .each = take_left,
                                   .ctx = raising};
    rest.floor.oldest_last = 0;
    return result == PH_OK ? ph_lists_read(raising->mailboxes, &rest, 1, &raising->arena, err) : result;
}

static struct ph_list_floor settle(struct raising *raising, uint64_t to)
{
    struct keys *left = &raising->left;
    sort_keys(left);
    const size_t over = left->count > PH_LIST_KEPT_MAX ? left->count - PH_LIST_KEPT_MAX : 0;
    struct ph_list_floor next = {.made_ms = raising->now_us / 1000, .floor = to};
    if (raising->oldest != 0) {
        next.oldest_first = raising->oldest;
        next.oldest_last = raising->floor.oldest_last;
    }
    if (over > 0) {
        uint64_t first = left->list[0];
        uint64_t last = left->list[over - 1];
        next.oldest_first = raising->oldest != 0 && raising->oldest < first ? raising->oldest : first;
        next.oldest_last = next.oldest_last > last ? next.oldest_last : last;
    }
    next.kept = ph_arena_alloc(&raising->arena, (left->count - over + 1) * sizeof *next.kept);
    for (size_t i = over; i < left->count; i++) {
        if (left->list[i] < next.oldest_first || left->list[i] > next.oldest_last) {
            next.kept[next.kept_count++] = left->list[i];
        }
    }
    return next;
}

/* Of one message first the one that knows its UID. */
static int compare_items(const void *a, const void *b)
{
    const struct ph_news_item *left = a;
    const struct ph_news_item *right = b;
    return left->uid != right->uid ? (left->uid < right->uid ? -1 : 1)
                                   : (left->imap_uid < right->imap_uid) - (left->imap_uid > right->imap_uid);
}

/* What is not below NEXT is not there any more. */
static void mark_again(struct raising *raising, const struct ph_list_floor *next, struct ph_plan *plan)
{
    struct ph_news_item *items = raising->marked;
    if (raising->marked_count > 1) {
        qsort(items, raising->marked_count, sizeof *items, compare_items);
    }
    for (unsigned are_gone = 0; are_gone < 2; are_gone++) {
        struct ph_news_item *chosen =
            ph_arena_alloc(&raising->arena, (raising->marked_count + 1) * sizeof *chosen);
        size_t count = 0;
        for (size_t i = 0; i < raising->marked_count; i++) {
            if ((i == 0 || items[i - 1].uid != items[i].uid) &&
                ph_list_floor_hides(next, items[i].uid) == (are_gone == 1)) {
                chosen[count++] = items[i];
            }
        }
        for (size_t at = 0; at < count; at += MARKED_MAX) {
            ph_allot_mark(raising->mailboxes, raising->mailbox, chosen + at,
                          count - at < MARKED_MAX ? count - at : MARKED_MAX, are_gone == 1, plan);
        }
    }
}

int ph_list_floor_raise(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t to,
                        struct ph_error *err)
{
    struct raising *raising = ph_zalloc(sizeof *raising);
    raising->mailboxes = mailboxes;
    raising->mailbox = mailbox;
    raising->now_us = ph_real_us(mailboxes->clock);
    ph_arena_init(&raising->arena, 0);
    int result = look(raising, to, err);
    if (result == PH_OK && raising->floor.floor < to) {
        struct ph_plan plan;
        const struct ph_list_floor next = settle(raising, to);
        ph_plan_init(&plan, &raising->arena);
        mark_again(raising, &next, &plan);
        ph_store_list_floor_raise(&plan, mailbox, &next);
        result = ph_db_apply(mailboxes->db, &plan, err);
        ph_known_floors_forget(ph_deferred_of(mailboxes)->known_floors, mailbox);
    }
    ph_arena_fini(&raising->arena);
    free(raising->left.list);
    free(raising->marked);
    free(raising);
    return result;
}
