/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Table outboundLog. A row lists the message in its key, and those packed in `ids`. `done` says that the message in the key
 * is finished, and wins over every row that lists it. Rows are never deleted singly, only with their segment.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/tables.h"

enum { PACKED_IDS = 1024, PACKS_PER_PLAN = 16 };

struct ph_uuid ph_lane_segment(const struct ph_uuid *lane, int64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%lld", (long long)number);
    return ph_uuid_from_name(PH_BYTES("outbound"), ph_bytes_of(lane->b, sizeof lane->b), ph_bytes_str(text));
}

/* ---- Writing ---- */

int ph_lane_log_write(struct ph_db *db, const struct ph_uuid *segment, const struct ph_uuid *ids,
                      size_t count, bool is_everywhere, struct ph_error *err)
{
    const ph_stmt_id stmt = is_everywhere ? PH_STMT_LANE_LOG_REPLICATE : PH_STMT_LANE_LOG_PUT;
    PH_LOCAL_ARENA(arena);
    for (size_t at = 0; at < count;) {
        struct ph_plan plan;
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        while (at < count && plan.count < PACKS_PER_PLAN) {
            size_t packed = count - at < PACKED_IDS ? count - at : PACKED_IDS;
            ph_plan_add(&plan, PH_STAGE_TRUTH, stmt, ph_uuid_value(segment), ph_uuid_value(&ids[at]),
                        ph_null(), ph_blob(ph_bytes_of(&ids[at], packed * sizeof *ids)));
            at += packed;
        }
        PH_TRY(ph_db_apply(db, &plan, err));
    }
    return PH_OK;
}

int ph_lane_log_delete(struct ph_db *db, const struct ph_uuid *lane, int64_t from, int64_t to,
                       struct ph_error *err)
{
    for (int64_t number = from; number <= to; number++) {
        const struct ph_uuid segment = ph_lane_segment(lane, number);
        PH_TRY(ph_lane_write(db, err, PH_STMT_LANE_LOG_DELETE, ph_uuid_value(&segment)));
    }
    return PH_OK;
}

/* ---- Reading ---- */

static int compare_ids(const void *one, const void *other)
{
    return ph_uuid_compare(one, other);
}

void ph_lane_ids_sort(struct ph_lane_ids *ids)
{
    if (ids->all.count == 0) {
        return;
    }
    struct ph_uuid *items = ids->all.items;
    qsort(items, ids->all.count, sizeof *items, compare_ids);
    size_t kept = 1;
    for (size_t i = 1; i < ids->all.count; i++) {
        if (!ph_uuid_eq(&items[i], &items[kept - 1])) {
            items[kept++] = items[i];
        }
    }
    ids->all.count = kept;
}

static void take_row(const struct ph_rows *rows, struct ph_lane_ids *listed, struct ph_lane_ids *done)
{
    bool is_done = false;
    struct ph_bytes packed = {0};
    struct ph_uuid id;
    (void)ph_row_bool(rows, 0, &is_done);
    (void)ph_row_bytes(rows, 1, &packed);
    if (ph_row_uuid(rows, 2, &id)) {
        ph_array_push(&(is_done ? done : listed)->all, id);
    }
    for (size_t at = 0; at + sizeof id.b <= packed.len; at += sizeof id.b) {
        memcpy(id.b, packed.ptr + at, sizeof id.b);
        ph_array_push(&listed->all, id);
    }
}

static int read_segment(struct ph_db *db, const struct ph_uuid *segment, struct ph_lane_ids *listed,
                        struct ph_lane_ids *done, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, PH_STMT_LANE_LOG_READ, ph_uuid_value(segment));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        take_row(rows, listed, done);
    }
    ph_rows_end(&rows);
    return result;
}

int ph_lane_log_read(struct ph_db *db, const struct ph_lane *lane, bool is_local, struct ph_lane_ids *pending,
                     struct ph_lane_ids *done, struct ph_error *err)
{
    struct ph_lane_ids listed = {0};
    struct ph_lane_ids finished = {0};
    /* Another datacenter may receive a new segment before the row that announces it. */
    const int64_t last = lane->last_segment + (is_local ? 0 : 1);
    int result = PH_OK;
    for (int64_t number = is_local ? lane->first_segment : lane->replicated_segment;
         number <= last && result == PH_OK; number++) {
        const struct ph_uuid segment = ph_lane_segment(&lane->id, number);
        result = read_segment(db, &segment, &listed, &finished, err);
    }
    ph_lane_ids_sort(&listed);
    ph_lane_ids_sort(&finished);
    for (size_t i = 0; i < listed.all.count; i++) {
        const struct ph_uuid *id = &listed.all.items[i];
        if (finished.all.count == 0 ||
            bsearch(id, finished.all.items, finished.all.count, sizeof *id, compare_ids) == NULL) {
            ph_array_push(&pending->all, *id);
        }
    }
    for (size_t i = 0; done != NULL && i < finished.all.count; i++) {
        ph_array_push(&done->all, finished.all.items[i]);
    }
    ph_array_fini(&listed.all);
    ph_array_fini(&finished.all);
    return result;
}
