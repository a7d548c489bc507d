/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/app_password.h"

#include "db/statement_ids.h"

/* On Cassandra, a use that is recorded just after a revocation leaves a row without a hash. It is skipped. */
static bool read_row(const struct ph_rows *rows, struct ph_app_password_row *row)
{
    if (!ph_row_i64(rows, 5, &row->last_used_ms)) {
        row->last_used_ms = 0;
    }
    return ph_row_bytes(rows, 0, &row->user.text) && ph_row_bytes(rows, 1, &row->name) &&
           ph_row_bytes(rows, 2, &row->hash) && ph_row_bytes(rows, 3, &row->protocols) &&
           ph_row_i64(rows, 4, &row->created_ms);
}

static int list(struct ph_db *db, struct ph_id user, bool has_remains, ph_app_password_each *each, void *ctx,
                struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_id_is_set(user)
                     ? ph_db_query(db, &rows, err, PH_STMT_APP_PASSWORD_LIST, ph_text(user.text))
                     : ph_db_query_values(db, PH_STMT_APP_PASSWORD_ALL, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_app_password_row row = {0};
        result = read_row(rows, &row) || (has_remains && row.name.len > 0) ? each(&row, ctx) : PH_OK;
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_app_password_list(struct ph_db *db, struct ph_id user, ph_app_password_each *each, void *ctx,
                               struct ph_error *err)
{
    return list(db, user, false, each, ctx, err);
}

int ph_store_app_password_list_with_remains(struct ph_db *db, struct ph_id user, ph_app_password_each *each,
                                            void *ctx, struct ph_error *err)
{
    return list(db, user, true, each, ctx, err);
}

static struct ph_value text(struct ph_plan *plan, struct ph_bytes bytes)
{
    return ph_text(ph_arena_bytes(plan->arena, bytes));
}

void ph_store_app_password_put(struct ph_plan *plan, const struct ph_app_password_row *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_APP_PASSWORD_PUT, text(plan, row->user.text),
                text(plan, row->name), ph_blob(ph_arena_bytes(plan->arena, row->hash)),
                text(plan, row->protocols), ph_time_ms(row->created_ms), ph_time_ms(row->last_used_ms));
}

void ph_store_app_password_touch(struct ph_plan *plan, const struct ph_app_password_row *row, int64_t now_ms)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_APP_PASSWORD_TOUCH, text(plan, row->user.text),
                text(plan, row->name), ph_time_ms(now_ms));
}

void ph_store_app_password_remove(struct ph_plan *plan, struct ph_id user, struct ph_bytes name)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_APP_PASSWORD_DELETE, text(plan, user.text),
                text(plan, name));
}
