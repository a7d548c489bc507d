/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sums the usage of an account over its mailboxes, which are read in parallel. A maildrop
 * is read from its floor on, so that what was deleted long ago costs nothing; one that has rows below it is listed.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/user/quotas.h"
#include "store/cluster/pop3_floor.h"

struct summing {
    struct ph_mailboxes *mailboxes;
    struct ph_uuid *ids;
    struct ph_arena arena; /* of the floors */
    struct ph_pop3_floor *floors;
    size_t count;
    struct ph_usage usage;
};

static int note_mailbox(const struct ph_mailbox_row *row, void *ctx)
{
    struct summing *summing = ctx;
    if ((summing->count & (summing->count - 1)) == 0) {
        size_t capacity = summing->count == 0 ? 1 : summing->count * 2;
        summing->ids = ph_realloc(summing->ids, capacity * sizeof summing->ids[0]);
    }
    summing->ids[summing->count++] = row->id;
    return 0;
}

static int take_floor(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct summing *summing = ctx;
    return ph_store_pop3_floor_take(rows, &summing->arena, &summing->floors[index], err);
}

static int take_usage(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_usage_take(rows, &((struct summing *)ctx)->usage, err);
}

static int read_floors(struct summing *summing, struct ph_db_read *reads, struct ph_value (*params)[2],
                       struct ph_error *err)
{
    summing->floors = ph_zalloc((summing->count + 1) * sizeof summing->floors[0]);
    for (size_t i = 0; i < summing->count; i++) {
        reads[i] = ph_store_pop3_floor_read(&summing->ids[i], params[i]);
    }
    return ph_db_query_each(summing->mailboxes->db, reads, summing->count, NULL, take_floor, summing, err);
}

/* Rows below the floor are in a table of their own, and some of them in both. */
static int add_listed(struct summing *summing, const struct ph_uuid *mailbox, struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    size_t count;
    int result = ph_listing_read(summing->mailboxes, mailbox, SIZE_MAX, &entries, &count, NULL, NULL, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        summing->usage.octets += entries[i].size;
    }
    summing->usage.messages += result == PH_OK ? count : 0;
    free(entries);
    return result;
}

static int sum(struct summing *summing, struct ph_error *err)
{
    struct ph_db_read *reads = ph_alloc((summing->count + 1) * sizeof *reads);
    struct ph_value(*params)[2] = ph_alloc((summing->count + 1) * sizeof *params);
    bool has_floors = summing->mailboxes->caps.has_floors;
    size_t count = 0;
    int result = has_floors ? read_floors(summing, reads, params, err) : PH_OK;
    for (size_t i = 0; result == PH_OK && i < summing->count; i++) {
        if (has_floors && (summing->floors[i].has_late || !ph_pop3_floor_is_all(&summing->floors[i]))) {
            result = add_listed(summing, &summing->ids[i], err);
        } else {
            reads[count] = ph_store_usage_read(&summing->ids[i],
                                               has_floors ? &summing->floors[i].floor : NULL, params[count]);
            count++;
        }
    }
    if (result == PH_OK) {
        result = ph_db_query_each(summing->mailboxes->db, reads, count, NULL, take_usage, summing, err);
    }
    free(params);
    free(reads);
    return result;
}

int ph_cluster_read_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                          struct ph_error *err)
{
    struct summing summing = {.mailboxes = mailboxes};
    ph_arena_init(&summing.arena, 0);
    int result = ph_catalog_list(mailboxes, user, note_mailbox, &summing, err);
    if (result == PH_OK && summing.count > 0) {
        result = sum(&summing, err);
    }
    *out_usage = summing.usage;
    ph_arena_fini(&summing.arena);
    free(summing.floors);
    free(summing.ids);
    return result;
}
