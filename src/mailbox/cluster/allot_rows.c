/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/allot_rows.h"

#include <stdlib.h>

int ph_allot_rows_add(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct ph_allot_rows *rows = ctx;
    if (rows->count == rows->room) {
        size_t room = rows->room == 0 ? 64 : rows->room * 2;
        struct ph_allotment_row *list = ph_arena_alloc(rows->arena, room * sizeof *list);
        if (rows->count > 0) {
            memcpy(list, rows->list, rows->count * sizeof *list);
        }
        rows->list = list;
        rows->room = room;
    }
    struct ph_allotment_row *kept = &rows->list[rows->count++];
    *kept = *row;
    kept->changes = row->changes.len == 0 ? PH_BYTES("") : ph_arena_bytes(rows->arena, row->changes);
    kept->message.keywords =
        row->message.keywords.len == 0 ? PH_BYTES("") : ph_arena_bytes(rows->arena, row->message.keywords);
    rows->new_count += !row->is_mark && row->uid == 0 ? 1 : 0;
    return rows->new_max != 0 && rows->new_count == rows->new_max ? PH_ELIMIT : PH_OK;
}

static int compare_rows(const void *a, const void *b)
{
    uint64_t left = ((const struct ph_allotment_row *)a)->message.uid;
    uint64_t right = ((const struct ph_allotment_row *)b)->message.uid;
    return left < right ? -1 : left > right;
}

void ph_allot_rows_sort(struct ph_allot_rows *rows)
{
    size_t kept = 0;
    if (rows->count > 1) {
        qsort(rows->list, rows->count, sizeof *rows->list, compare_rows);
    }
    for (size_t i = 0; i < rows->count; i++) {
        if (kept == 0 || rows->list[kept - 1].message.uid != rows->list[i].message.uid) {
            rows->list[kept++] = rows->list[i];
        }
    }
    rows->count = kept;
}

const struct ph_allotment_row *ph_allot_rows_find(const struct ph_allot_rows *rows, uint64_t key)
{
    const struct ph_allotment_row wanted = {.message.uid = key};
    return rows->count == 0 ? NULL
                            : bsearch(&wanted, rows->list, rows->count, sizeof *rows->list, compare_rows);
}

int ph_allot_compare_coming(const struct ph_allotment_row *left, const struct ph_allotment_row *right)
{
    if (left->message.save_date_ms != right->message.save_date_ms) {
        return left->message.save_date_ms < right->message.save_date_ms ? -1 : 1;
    }
    return ph_uuid_compare(&left->message.message_id, &right->message.message_id);
}
