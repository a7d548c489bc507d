/* SPDX-License-Identifier: Apache-2.0 */
#include "store/queue/sts_policy.h"

#include "db/statement_ids.h"
#include "db/trusted_date.h"

int ph_store_sts_policy_get(struct ph_db *db, const char *domain, struct ph_arena *arena,
                            struct ph_sts_policy_row *out_row, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_STS_POLICY_GET, ph_text_str(domain));
    if (result != PH_OK) {
        return result;
    }
    struct ph_bytes id;
    struct ph_bytes policy;
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &id) && ph_row_i64(rows, 1, &out_row->fetched_ms) &&
        ph_row_i64(rows, 2, &out_row->expires_ms) && ph_row_bytes(rows, 3, &policy)) {
        out_row->id = ph_arena_strdup(arena, id);
        out_row->policy = ph_arena_bytes(arena, policy);
        result = PH_OK;
    } else if (result >= 0) {
        result = ph_fail(err, PH_ENOTFOUND, "no MTA-STS policy is stored for %.160s", domain);
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_sts_policy_put(struct ph_db *db, struct ph_plan *plan, const char *domain,
                             const struct ph_sts_policy_row *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_STS_POLICY_PUT, ph_text_str(domain), ph_text_str(row->id),
                ph_time_ms(row->fetched_ms), ph_time_ms(row->expires_ms), ph_blob(row->policy));
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_STS_POLICY_PRUNE,
                ph_time_ms(ph_trusted_date(db, row->fetched_ms).now_ms));
}
