/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/sent_count.h"

#include "db/statement_ids.h"

int ph_store_sent_count_list(struct ph_db *db, const char *account, uint32_t first_slot,
                             void (*each)(const struct ph_sent_count *row, void *ctx), void *ctx,
                             struct ph_error *err)
{
    struct ph_rows *rows;
    int result =
        ph_db_query(db, &rows, err, PH_STMT_SENT_COUNT_LIST, ph_text_str(account), ph_i64(first_slot));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid run;
        int64_t slot;
        int64_t recipients;
        if (ph_row_i64(rows, 0, &slot) && ph_row_uuid(rows, 1, &run) && ph_row_i64(rows, 2, &recipients)) {
            each(&(struct ph_sent_count){(uint32_t)slot, run, (uint32_t)recipients}, ctx);
        }
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_sent_count_set(struct ph_plan *plan, const char *account, const struct ph_sent_count *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SENT_COUNT_SET, ph_text_str(account), ph_i64(row->slot),
                ph_uuid_value(&row->run), ph_i64(row->recipients));
}

void ph_store_sent_count_expire(struct ph_plan *plan, const char *account, uint32_t first_slot)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SENT_COUNT_EXPIRE, ph_text_str(account), ph_i64(first_slot));
}
