/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding content that has lost its row: each record carries its id and its lengths, so a walk over the segments says
 * where it lies. Only what messages refer to gets a row again, and only a record that is whole: what was deleted stays
 * garbage.
 *
 * Meanwhile nothing is compacted. What the compactor has thrown away before, since no row pointed to it, is gone.
 */
#include <stdlib.h>

#include "blob/segment/scan.h"
#include "blob/segment/store-private.h"
#include "db/statement_ids.h"

struct salvage {
    struct ph_segment_store *store;
    struct ph_segment_lost *lost; /* by content, then by message */
    size_t count;
    struct ph_segment_file *file;
};

static int compare(const void *a, const void *b)
{
    return memcmp(&((const struct ph_segment_lost *)a)->content,
                  &((const struct ph_segment_lost *)b)->content, sizeof(struct ph_uuid));
}

/* The first of those with this id, or NULL. */
static struct ph_segment_lost *find(const struct salvage *s, const struct ph_uuid *id)
{
    const struct ph_segment_lost key = {.content = *id};
    struct ph_segment_lost *found = bsearch(&key, s->lost, s->count, sizeof *s->lost, compare);
    while (found != NULL && found > s->lost && compare(found - 1, &key) == 0) {
        found--;
    }
    return found;
}

static int compare_with_message(const void *a, const void *b)
{
    int order = compare(a, b);
    return order != 0 ? order
                      : memcmp(&((const struct ph_segment_lost *)a)->message,
                               &((const struct ph_segment_lost *)b)->message, sizeof(struct ph_uuid));
}

/* Restores the row of the content that the entries from FIRST to END share, with one reference per message. */
static int restore_row(struct ph_db *db, const struct ph_segment_lost *first,
                       const struct ph_segment_lost *end, const struct ph_blob_place *place,
                       struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_value id = ph_uuid_value(&first->content);
    int64_t references = 0;
    for (const struct ph_segment_lost *lost = first; lost < end; lost++) {
        references += lost == first || compare_with_message(lost - 1, lost) != 0;
    }
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    /* Any of the messages may have been deleted in the meantime; the first that still exists restores the row. */
    for (const struct ph_segment_lost *lost = first; lost < end; lost++) {
        ph_plan_add(&plan, PH_STAGE_CONTENT, PH_STMT_BLOB_RESTORE, id, ph_i64(place->segment),
                    ph_i64((int64_t)place->offset), ph_i64((int64_t)place->length),
                    ph_i64((int64_t)place->size), ph_i64((int64_t)place->check), ph_i64(references),
                    ph_uuid_value(&lost->message));
    }
    ph_plan_add(&plan, PH_STAGE_CONTENT, PH_STMT_BLOB_MOVE, id, ph_i64(0), ph_i64((int64_t)place->offset),
                ph_i64(place->segment), ph_i64((int64_t)place->offset));
    int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

static int restore(const struct ph_record *record, const struct ph_blob_place *place, void *ctx,
                   struct ph_error *err)
{
    struct salvage *s = ctx;
    struct ph_segment_lost *first = find(s, &record->id);
    if (first == NULL || first->is_found) {
        return PH_OK;
    }
    struct ph_error reason = {0};
    int result = ph_segment_verify(s->store, s->file, &record->id, place, &reason);
    if (result == PH_ECORRUPT) {
        return PH_OK;
    }
    if (result != PH_OK) {
        return ph_fail(err, result, "%s", reason.text);
    }
    struct ph_segment_lost *end = first;
    while (end < s->lost + s->count && compare(end, first) == 0) {
        end++;
    }
    result = restore_row(s->store->db, first, end, place, err);
    struct ph_blob_place now;
    if (result == PH_OK && ph_blob_place_get(s->store->db, &record->id, &now, &reason) == PH_OK) {
        for (struct ph_segment_lost *lost = first; lost < end; lost++) {
            lost->is_found = true;
        }
        first->segment = place->segment;
        first->length = place->length;
    }
    return result;
}

static int look_at_segment(struct salvage *s, uint32_t number, struct ph_error *err)
{
    int result = ph_segment_hold(s->store->files, number, &s->file, err);
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    if (result == PH_OK) {
        result = ph_segment_scan(s->file, PH_SEGMENT_HEADER_BYTES, restore, s, err);
    }
    ph_segment_release(s->store->files, &s->file);
    return result;
}

int ph_segment_store_salvage(struct ph_blob_store *base, struct ph_segment_lost *lost, size_t count,
                             struct ph_error *err)
{
    struct salvage s = {.store = (struct ph_segment_store *)base, .lost = lost, .count = count};
    struct ph_arena arena;
    struct ph_segment_list list = {0};
    if (count == 0) {
        return PH_OK;
    }
    qsort(lost, count, sizeof *lost, compare_with_message);
    ph_arena_init(&arena, 0);
    ph_segment_store_hold(base);
    int result = ph_segment_list(s.store->db, &arena, &list, err);
    for (size_t i = 0; i < list.count && result == PH_OK; i++) {
        /* No row may point into the others. */
        if (list.rows[i].state <= PH_SEGMENT_SEALED) {
            result = look_at_segment(&s, list.rows[i].number, err);
        }
    }
    ph_segment_store_unhold(base);
    ph_arena_fini(&arena);
    return result;
}
