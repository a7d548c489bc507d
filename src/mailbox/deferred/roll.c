/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the messages of mailboxes, including those that have no UID yet.
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/deferred/backend.h"
#include "mailbox/deferred/list_floor.h"
#include "mailbox/email/roll-private.h"

static int add_listed(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    return row->is_mark ? PH_OK : ph_roll_add_row(&row->message, ctx, err);
}

static int compare_uids(const void *a, const void *b)
{
    uint64_t left = ((const struct ph_roll_message *)a)->uid;
    uint64_t right = ((const struct ph_roll_message *)b)->uid;
    return left < right ? -1 : left > right;
}

/* Sort if needed: messages below the low watermark are read last. */
static void sort(struct ph_roll_reading *reading)
{
    for (size_t i = 1; i < reading->count; i++) {
        if (reading->list[i - 1].uid > reading->list[i].uid) {
            qsort(reading->list, reading->count, sizeof *reading->list, compare_uids);
            return;
        }
    }
}

int ph_deferred_read_rolls(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                           struct ph_roll_reading *readings, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_list_reading *lists = ph_arena_zalloc(&arena, (count + 1) * sizeof *lists);
    for (size_t i = 0; i < count; i++) {
        lists[i] = (struct ph_list_reading){
            .mailbox = &list[i].id, .last = INT64_MAX, .each = add_listed, .ctx = &readings[i]};
    }
    PH_TRY(ph_list_floors_recall(mailboxes, lists, count, &arena, err));
    PH_TRY(ph_lists_read(mailboxes, lists, count, &arena, err));
    for (size_t i = 0; i < count; i++) {
        sort(&readings[i]);
        readings[i].mark.modseq = ph_roll_hash(&readings[i]);
    }
    return PH_OK;
}
