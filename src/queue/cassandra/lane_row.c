/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Table outboundLane. All rows are in one partition, so one read returns every heartbeat and claim. No column is ever set
 * to null, which would leave a tombstone.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/tables.h"

static void read_name(const struct ph_rows *rows, unsigned column, char out[PH_LANE_NAME_MAX])
{
    struct ph_bytes text;
    if (ph_row_bytes(rows, column, &text)) {
        snprintf(out, PH_LANE_NAME_MAX, "%.*s", (int)text.len, (const char *)text.ptr);
    }
}

static struct ph_lane read_lane(const struct ph_rows *rows)
{
    struct ph_lane lane = {0};
    unsigned column = 0;
    (void)ph_row_uuid(rows, column++, &lane.id);
    read_name(rows, column++, lane.host);
    (void)ph_row_uuid(rows, column++, &lane.instance);
    (void)ph_row_i64(rows, column++, &lane.heartbeat);
    (void)ph_row_i64(rows, column++, &lane.heartbeat_us);
    (void)ph_row_i64(rows, column++, &lane.messages);
    (void)ph_row_i64(rows, column++, &lane.oldest_segment);
    (void)ph_row_i64(rows, column++, &lane.replicated_segment);
    (void)ph_row_i64(rows, column++, &lane.first_segment);
    (void)ph_row_i64(rows, column++, &lane.last_segment);
    (void)ph_row_i64(rows, column++, &lane.replicated_us);
    (void)ph_row_uuid(rows, column++, &lane.claim);
    (void)ph_row_uuid(rows, column++, &lane.released);
    (void)ph_row_uuid(rows, column++, &lane.closed);
    (void)ph_row_i64(rows, column++, &lane.closed_us);
    read_name(rows, column++, lane.assigned_to);
    (void)ph_row_uuid(rows, column++, &lane.assignment);
    (void)ph_row_uuid(rows, column++, &lane.fetched);
    read_name(rows, column, lane.datacenter);
    return lane;
}

int ph_lanes_read(struct ph_db *db, struct ph_lanes *lanes, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    lanes->all.count = 0;
    int result = ph_db_query_values(db, PH_STMT_LANE_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        ph_array_push(&lanes->all, read_lane(rows));
    }
    ph_rows_end(&rows);
    return result;
}

const struct ph_lane *ph_lanes_find(const struct ph_lanes *lanes, const struct ph_uuid *id)
{
    for (size_t i = 0; i < lanes->all.count; i++) {
        if (ph_uuid_eq(&lanes->all.items[i].id, id)) {
            return &lanes->all.items[i];
        }
    }
    return NULL;
}

int ph_lane_write_values(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned count,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_plan_add_values(&plan, PH_STAGE_TRUTH, stmt, 0, params, count);
    return ph_db_apply(db, &plan, err);
}

static struct ph_value optional(const struct ph_uuid *id)
{
    return id == NULL ? ph_null() : ph_uuid_value(id);
}

int ph_lane_mark(struct ph_db *db, const struct ph_uuid *lane, const struct ph_lane_marks *marks,
                 struct ph_error *err)
{
    return ph_lane_write(db, err, PH_STMT_LANE_MARK, ph_uuid_value(lane), optional(marks->claim),
                         optional(marks->released), optional(marks->closed), optional(marks->assignment),
                         optional(marks->fetched),
                         marks->assigned_to == NULL ? ph_null() : ph_text_str(marks->assigned_to));
}
