/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/segment/reindex.h"

#include <sys/stat.h>

#include "base/local.h"
#include "blob/segment/scan.h"
#include "db/statement_ids.h"

enum { PLAN_RECORDS = 512 };

struct indexing {
    struct ph_db *db;
    struct ph_arena *arena;
    struct ph_plan plan;
    unsigned planned;
    int result; /* of the database, in contrast to that of a file */
};

int ph_segment_reindex_files(struct ph_db *db, const char *directory, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ph_segment_files_close) struct ph_segment_files *files = NULL;
    PH_LOCAL_HEAP uint32_t *numbers = NULL;
    size_t count = 0;
    PH_TRY(ph_segment_files_open(directory, NULL, 0, &files, err));
    PH_TRY(ph_segment_files_list(files, &numbers, &count, err));
    for (size_t i = 0; i < count; i++) {
        struct ph_segment_row row;
        struct stat info;
        const int result = ph_segment_get(db, numbers[i], &row, err);
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
        if (result != PH_OK &&
            stat(ph_arena_printf(&arena, "%s/%08u.seg", directory, numbers[i]), &info) == 0) {
            PH_TRY(ph_segment_apply_one(db, err, PH_STMT_SEGMENT_INSERT, ph_i64(numbers[i]),
                                        ph_i64(PH_SEGMENT_SEALED), ph_i64(info.st_size)));
        }
    }
    return PH_OK;
}

static int apply(struct indexing *x, struct ph_error *err)
{
    const int result = x->planned > 0 ? ph_db_apply(x->db, &x->plan, err) : PH_OK;
    ph_arena_reset(x->arena);
    ph_plan_init(&x->plan, x->arena);
    x->planned = 0;
    return result;
}

static int add_record(const struct ph_record *record, const struct ph_blob_place *place, void *ctx,
                      struct ph_error *err)
{
    struct indexing *x = ctx;
    struct ph_blob_place known;
    x->result = ph_blob_place_get(x->db, &record->id, &known, err);
    if (x->result == PH_ENOTFOUND) {
        ph_plan_add(&x->plan, PH_STAGE_CONTENT, PH_STMT_BLOB_INSERT, ph_uuid_value(&record->id),
                    ph_i64(place->segment), ph_i64((int64_t)place->offset), ph_i64((int64_t)place->length),
                    ph_i64((int64_t)place->size), ph_i64((int64_t)place->check), ph_i64(1));
        x->result = ++x->planned == PLAN_RECORDS ? apply(x, err) : PH_OK;
    }
    return x->result;
}

static void add_records(struct indexing *x, struct ph_segment_files *files, uint32_t number,
                        struct ph_error *err)
{
    struct ph_segment_file *file = NULL;
    if (ph_segment_hold(files, number, &file, err) == PH_OK) {
        (void)!ph_segment_scan(file, PH_SEGMENT_HEADER_BYTES, add_record, x, err);
    }
    ph_segment_release(files, &file);
}

int ph_segment_reindex_records(struct ph_db *db, const char *directory, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_ARENA(plan_arena);
    PH_LOCAL(ph_segment_files_close) struct ph_segment_files *files = NULL;
    struct ph_segment_list list;
    struct indexing x = {.db = db, .arena = &plan_arena};
    ph_plan_init(&x.plan, x.arena);
    PH_TRY(ph_segment_files_open(directory, NULL, 0, &files, err));
    PH_TRY(ph_segment_list(db, &arena, &list, err));
    for (size_t i = 0; x.result == PH_OK && i < list.count; i++) {
        if (list.rows[i].state != PH_SEGMENT_DEAD) {
            add_records(&x, files, list.rows[i].number, err);
        }
    }
    return x.result == PH_OK ? apply(&x, err) : x.result;
}
