/* SPDX-License-Identifier: Apache-2.0 */
/* `queue lanes` and `queue takeover`: which server owns which part of the outbound queue on Cassandra. */
#include "admin/operations/queue/queue-private.h"
#include "base/local.h"
#include "queue/cassandra/lanes.h"

static int list_lane(const struct ph_queue_lane *lane, void *ctx, struct ph_error *err)
{
    (void)err;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&lane->id, id);
    return ph_op_item(ctx, json_pack("{s:s, s:o, s:o, s:s, s:I, s:o}", "lane", id, "server",
                                     ph_op_string(ph_bytes_str(lane->server)), "datacenter",
                                     ph_op_string(ph_bytes_str(lane->datacenter)), "state", lane->state,
                                     "messages", (json_int_t)lane->messages, "heartbeat",
                                     ph_op_date((int64_t)(lane->heartbeat_us / 1000))));
}

int ph_op_queue_lanes(struct ph_operation *op)
{
    PH_TRY(ph_op_queue_check(op));
    return ph_queue_lanes_list(op->admin->queue, list_lane, op, op->err);
}

int ph_op_queue_takeover(struct ph_operation *op)
{
    struct ph_bytes datacenter = {0};
    unsigned lanes = 0;
    PH_TRY(ph_op_queue_check(op));
    PH_TRY(ph_op_text(op, "datacenter", &datacenter));
    PH_TRY(ph_queue_lanes_assign(op->admin->queue, ph_arena_strdup(&op->arena, datacenter), &lanes, op->err));
    json_object_set_new(op->result, "lanes", json_integer(lanes));
    return PH_OK;
}
