/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/long_gone.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/cluster/allotment.h"
#include "store/cluster/walk.h"
#include "store/mailbox/expunged.h"

struct finding {
    struct ph_long_gone *gone;
    uint64_t old_us; /* what went before has no tombstone any more */
};

static void add(struct ph_long_gone *gone, uint64_t first, uint64_t last)
{
    if (gone->count == gone->room) {
        gone->room = gone->room == 0 ? 64 : gone->room * 2;
        gone->ranges = ph_realloc(gone->ranges, gone->room * sizeof gone->ranges[0]);
    }
    gone->ranges[gone->count++] = (struct ph_gone_range){first, last};
}

static bool note_gone(const struct ph_expunged *row, void *ctx)
{
    const struct finding *finding = ctx;
    struct ph_bytes uids = row->uids;
    uint32_t first;
    uint32_t last;
    bool is_old = row->written_us != 0 && row->written_us < finding->old_us;
    while (is_old && ph_expunged_next(&uids, &first, &last)) {
        add(finding->gone, first, last);
    }
    return true;
}

static int note_marked(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    const struct finding *finding = ctx;
    struct ph_arena arena;
    struct ph_allotted *list;
    (void)err;
    ph_arena_init(&arena, 0);
    size_t count = row->is_mark ? ph_allotted_decode(row->changes, &arena, &list) : 0;
    for (size_t i = 0; i < count; i++) {
        if (list[i].is_gone) {
            add(finding->gone, list[i].key, list[i].key);
        }
    }
    ph_arena_fini(&arena);
    return PH_OK;
}

static int take_marked(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_allotment_list_take(rows, note_marked, ctx, err);
}

/* Marks have keys by their time, and what was deleted is in them for as long as they live. */
static int find_marked(struct finding *finding, struct ph_db *db, const struct ph_uuid *mailbox,
                       struct ph_error *err)
{
    struct ph_value params[3];
    const uint64_t first = ph_allotment_key(finding->old_us - PH_ALLOTMENT_DAYS * UINT64_C(86400) * 1000000);
    const struct ph_db_read read =
        ph_store_allotment_list(mailbox, first, ph_allotment_key(finding->old_us), false, params);
    return ph_db_query_each(db, &read, 1, NULL, take_marked, finding, err);
}

static int by_first(const void *a, const void *b)
{
    const struct ph_gone_range *left = a;
    const struct ph_gone_range *right = b;
    return left->first < right->first ? -1 : left->first > right->first;
}

/* Of ranges that have nothing in common. */
static int compare_ranges(const void *a, const void *b)
{
    const struct ph_gone_range *left = a;
    const struct ph_gone_range *right = b;
    return left->last < right->first ? -1 : left->first > right->last;
}

int ph_long_gone_find(struct ph_long_gone *gone, struct ph_db *db, const struct ph_clock *clock,
                      const struct ph_uuid *mailbox, struct ph_error *err)
{
    const struct ph_db_traits *traits = ph_db_traits(db);
    struct finding finding = {gone, ph_real_us(clock) - PH_GRACE_US};
    gone->count = 0;
    int result = PH_OK;
    if (traits->is_deferred) {
        result = find_marked(&finding, db, mailbox, err);
    } else if (traits->has_conditions && !traits->is_shared) {
        result = ph_store_expunged_list(db, mailbox, note_gone, &finding, err);
    }
    size_t joined = gone->count > 0 ? 1 : 0;
    if (gone->count > 1) {
        qsort(gone->ranges, gone->count, sizeof gone->ranges[0], by_first);
    }
    for (size_t i = 1; i < gone->count; i++) {
        struct ph_gone_range *last = &gone->ranges[joined - 1];
        if (gone->ranges[i].first > last->last) {
            gone->ranges[joined++] = gone->ranges[i];
        } else if (gone->ranges[i].last > last->last) {
            last->last = gone->ranges[i].last;
        }
    }
    gone->count = joined;
    return result;
}

bool ph_long_gone_has(const struct ph_long_gone *gone, uint64_t uid)
{
    const struct ph_gone_range one = {uid, uid};
    return gone->count > 0 &&
           bsearch(&one, gone->ranges, gone->count, sizeof gone->ranges[0], compare_ranges) != NULL;
}

void ph_long_gone_fini(struct ph_long_gone *gone)
{
    free(gone->ranges);
    *gone = (struct ph_long_gone){NULL, 0, 0};
}
