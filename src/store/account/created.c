/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/created.h"

#include "db/statement_ids.h"

int ph_store_user_created(struct ph_db *db, struct ph_bytes user, int64_t *out_us, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_us = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_USER_CREATED, ph_text(user));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, out_us);
        result = PH_OK;
    } else if (result == 0) {
        result =
            ph_fail(err, PH_ENOTFOUND, "user %.*s does not exist", (int)user.len, (const char *)user.ptr);
    }
    ph_rows_end(&rows);
    return result;
}
