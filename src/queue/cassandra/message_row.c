/* SPDX-License-Identifier: Apache-2.0 */
/* Table outboundMessage. The row of chunk 0 also holds the record and the owner. */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/tables.h"

struct reading {
    struct ph_arena *arena;
    struct ph_lane_message *messages;
};

static int take_message(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    struct ph_lane_message *message = &reading->messages[index];
    struct ph_bytes record;
    int result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 2, &record)) {
        message->exists = true;
        message->record = ph_arena_bytes(reading->arena, record);
        (void)ph_row_uuid(rows, 0, &message->owner);
        (void)ph_row_i64(rows, 1, &message->owner_us);
    }
    return result < 0 ? result : PH_OK;
}

int ph_lane_messages_read(struct ph_db *db, const struct ph_uuid *ids, size_t count, struct ph_arena *arena,
                          struct ph_lane_message *out_messages, struct ph_error *err)
{
    assert(count <= PH_LANE_BATCH);
    struct ph_value *params = ph_arena_alloc(arena, count * sizeof *params);
    struct ph_db_read *reads = ph_arena_alloc(arena, count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        params[i] = ph_uuid_value(&ids[i]);
        reads[i] = (struct ph_db_read){PH_STMT_LANE_MESSAGE_GET, 1, &params[i]};
        out_messages[i] = (struct ph_lane_message){.id = ids[i]};
    }
    struct reading reading = {arena, out_messages};
    return ph_db_query_each(db, reads, count, NULL, take_message, &reading, err);
}

void ph_lane_message_remove(struct ph_plan *plan, const struct ph_uuid *id, const struct ph_uuid *segment)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_LANE_MESSAGE_DELETE, ph_uuid_value(id));
    if (segment != NULL) {
        ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_LANE_LOG_PUT, ph_uuid_value(segment),
                    ph_uuid_value(id), ph_bool(true), ph_null());
    }
}

int ph_lane_messages_delete(struct ph_db *db, const struct ph_uuid *ids, size_t count,
                            const struct ph_uuid *segment, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (size_t at = 0; at < count; at += PH_LANE_BATCH) {
        struct ph_plan plan;
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        for (size_t i = 0; i < ph_lane_batch_size(at, count); i++) {
            ph_lane_message_remove(&plan, &ids[at + i], segment);
        }
        PH_TRY(ph_db_apply(db, &plan, err));
    }
    return PH_OK;
}
