/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/node_list.h"

#include "base/local.h"
#include "db/statement_ids.h"

static void read_text(const struct ph_rows *rows, unsigned column, char out[PH_NODE_TEXT_MAX])
{
    struct ph_bytes text;
    if (ph_row_bytes(rows, column, &text) && text.len > 0) {
        memcpy(out, text.ptr, text.len < PH_NODE_TEXT_MAX ? text.len : PH_NODE_TEXT_MAX - 1);
    }
}

static struct ph_node_row read_row(const struct ph_rows *rows)
{
    struct ph_node_row row = {0};
    struct ph_bytes secret;
    int64_t heartbeat = 0;
    (void)ph_row_uuid(rows, 0, &row.id);
    read_text(rows, 1, row.hostname);
    read_text(rows, 2, row.datacenter);
    if (ph_row_bytes(rows, 4, &secret) && secret.len == sizeof row.secret) {
        memcpy(row.secret, secret.ptr, secret.len);
        read_text(rows, 3, row.address);
    }
    (void)ph_row_i64(rows, 5, &heartbeat);
    row.heartbeat = (uint64_t)heartbeat;
    (void)ph_row_bool(rows, 6, &row.is_server);
    return row;
}

int ph_store_node_list(struct ph_db *db, ph_node_rows *out_rows, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query_values(db, PH_STMT_CLUSTER_NODE_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (out_rows->count == PH_NODE_LIST_MAX) {
            result = ph_fail(err, PH_ELIMIT, "more than %d processes are listed in the keyspace",
                             PH_NODE_LIST_MAX);
            break;
        }
        ph_array_push(out_rows, read_row(rows));
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_node_put(struct ph_db *db, const struct ph_node_row *row, unsigned ttl_seconds,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_CLUSTER_NODE_PUT, ph_uuid_value(&row->id),
                ph_text_str(row->hostname), ph_text_str(row->datacenter), ph_text_str(row->address),
                ph_blob(ph_bytes_of(row->secret, sizeof row->secret)), ph_i64((int64_t)row->heartbeat),
                ph_bool(row->is_server), ph_i64(ttl_seconds));
    return ph_db_apply(db, &plan, err);
}

int ph_store_push_notice_put(struct ph_db *db, const struct ph_uuid *id, struct ph_id user,
                             struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_PUSH_NOTICE_PUT, ph_uuid_value(id), ph_text(user.text),
                ph_i64(PH_PUSH_NOTICE_SECONDS));
    return ph_db_apply(db, &plan, err);
}

int ph_store_push_notice_list(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                              struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query_values(db, PH_STMT_PUSH_NOTICE_LIST, NULL, 0, &rows, err);
    while (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_id user;
        result = ph_row_bytes(rows, 0, &user.text) ? each(user, ctx) : PH_OK;
    }
    if (rows != NULL) {
        ph_rows_end(&rows);
    }
    return result;
}
