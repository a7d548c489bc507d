/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/james_usage.h"

#include "db/statement_ids.h"
#include "store/account/quota_limit-private.h"

static void take_row(const struct ph_rows *rows, enum ph_james_tables table, struct ph_james_usage *usage)
{
    struct ph_bytes type = {0};
    if (table == PH_JAMES_USAGE_3_8) {
        (void)ph_row_i64(rows, 0, &usage->messages);
        (void)ph_row_i64(rows, 1, &usage->bytes);
    } else if (ph_row_bytes(rows, 0, &type) && ph_bytes_eq(type, PH_BYTES("count"))) {
        (void)ph_row_i64(rows, 1, &usage->messages);
    } else if (ph_bytes_eq(type, PH_BYTES("size"))) {
        (void)ph_row_i64(rows, 1, &usage->bytes);
    }
}

int ph_store_james_usage_get(struct ph_db *db, enum ph_james_tables table, struct ph_id user,
                             struct ph_james_usage *out_usage, struct ph_error *err)
{
    const ph_stmt_id stmt =
        table == PH_JAMES_USAGE_3_8 ? PH_STMT_USAGE_JAMES_3_8_GET : PH_STMT_USAGE_JAMES_3_9_GET;
    struct ph_arena arena;
    struct ph_rows *rows;
    ph_arena_init(&arena, 512);
    *out_usage = (struct ph_james_usage){0};
    int result =
        ph_db_query(db, &rows, err, stmt, ph_text(ph_quota_identifier(&arena, PH_QUOTA_USER, user.text)));
    if (result == PH_OK) {
        while ((result = ph_rows_next(rows, err)) == 1) {
            take_row(rows, table, out_usage);
        }
        ph_rows_end(&rows);
    }
    ph_arena_fini(&arena);
    return result;
}

void ph_store_james_usage_add(struct ph_plan *plan, enum ph_plan_stage stage, enum ph_james_tables table,
                              struct ph_id user, struct ph_james_usage change)
{
    ph_plan_add(plan, stage,
                table == PH_JAMES_USAGE_3_8 ? PH_STMT_USAGE_JAMES_3_8_ADD : PH_STMT_USAGE_JAMES_3_9_ADD,
                ph_text(ph_quota_identifier(plan->arena, PH_QUOTA_USER, user.text)), ph_i64(change.messages),
                ph_i64(change.bytes));
}
