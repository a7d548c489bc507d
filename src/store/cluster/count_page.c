/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/count_page.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"

struct ph_uuid ph_store_count_account(struct ph_id user)
{
    return ph_uuid_from_name(PH_BYTES("counts"), user.text, PH_BYTES(""));
}

struct getting {
    int (*each)(size_t index, struct ph_bytes data, void *ctx);
    void *ctx;
};

static int take_page(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct getting *getting = ctx;
    struct ph_bytes data = {NULL, 0};
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_bytes(rows, 0, &data);
    }
    return result < 0 ? result : getting->each(index, data, getting->ctx);
}

int ph_store_count_pages_get(struct ph_db *db, const struct ph_uuid *account, const uint64_t *pages,
                             size_t count, int (*each)(size_t index, struct ph_bytes data, void *ctx),
                             void *ctx, struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    struct getting getting = {each, ctx};
    struct ph_value(*params)[2] = ph_alloc(count * sizeof *params);
    struct ph_db_read *reads = ph_alloc(count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        params[i][0] = ph_uuid_value(account);
        params[i][1] = ph_i64((int64_t)pages[i]);
        reads[i] = (struct ph_db_read){PH_STMT_COUNT_PAGE_GET, 2, params[i]};
    }
    int result = ph_db_query_each(db, reads, count, NULL, take_page, &getting, err);
    free(reads);
    free(params);
    return result;
}

void ph_store_count_page_put(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *account,
                             uint64_t page, struct ph_bytes data, uint64_t timestamp_us)
{
    ph_plan_add(plan, stage, PH_STMT_COUNT_PAGE_PUT, ph_uuid_value(account), ph_i64((int64_t)page),
                ph_blob(data), ph_i64((int64_t)PH_COUNT_PAGE_TTL_DAYS * 24 * 3600),
                ph_i64((int64_t)timestamp_us));
}

void ph_store_count_page_remove(struct ph_plan *plan, const struct ph_uuid *account, uint64_t page)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_COUNT_PAGE_DELETE, ph_uuid_value(account),
                ph_i64((int64_t)page));
}

void ph_store_count_pages_remove(struct ph_plan *plan, const struct ph_uuid *account)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_COUNT_PAGE_DELETE_ACCOUNT, ph_uuid_value(account));
}
