/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/dkim_key.h"

#include "db/statement_ids.h"

static bool read_row(const struct ph_rows *rows, struct ph_dkim_key_row *row)
{
    return ph_row_bytes(rows, 0, &row->selector) && ph_row_bytes(rows, 1, &row->algorithm) &&
           ph_row_bytes(rows, 2, &row->state) && ph_row_i64(rows, 3, &row->created_ms) &&
           ph_row_bytes(rows, 4, &row->public_key) && ph_row_bytes(rows, 5, &row->private_key);
}

int ph_store_dkim_keys(struct ph_db *db, struct ph_bytes domain, ph_dkim_key_row_each *each, void *ctx,
                       struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_DKIM_KEY_LIST, ph_text(domain));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_dkim_key_row row = {.domain = domain};
        result = read_row(rows, &row) ? each(&row, ctx, err)
                                      : ph_fail(err, PH_ECORRUPT, "a DKIM key of %.*s is incomplete",
                                                (int)domain.len, (const char *)domain.ptr);
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_dkim_key_put(struct ph_plan *plan, const struct ph_dkim_key_row *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_DKIM_KEY_PUT, ph_text(row->domain), ph_text(row->selector),
                ph_text(row->algorithm), ph_text(row->state), ph_time_ms(row->created_ms),
                ph_blob(row->public_key), ph_blob(row->private_key));
}

void ph_store_dkim_key_remove(struct ph_plan *plan, struct ph_bytes domain, struct ph_bytes selector)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_DKIM_KEY_DELETE, ph_text(domain), ph_text(selector));
}

void ph_store_dkim_key_remove_domain(struct ph_plan *plan, struct ph_bytes domain)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_DKIM_KEY_DELETE_DOMAIN, ph_text(domain));
}
