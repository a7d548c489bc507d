/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/created.h"

#include "db/statement_ids.h"

static int read_created(struct ph_db *db, struct ph_id user, int64_t *out_us, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_us = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_USER_CREATED, ph_text(user.text));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, out_us);
        result = PH_OK;
    } else if (result == 0) {
        const struct ph_bytes name = ph_id_first_address(user.text);
        result =
            ph_fail(err, PH_ENOTFOUND, "user %.*s does not exist", (int)name.len, (const char *)name.ptr);
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_user_created(struct ph_db *db, struct ph_id user, int64_t *out_us, struct ph_error *err)
{
    const int result = read_created(db, user, out_us, err);
    /* A new password hash may have replicated before the rest of the row. */
    if (result == PH_OK && *out_us == 0 && ph_db_may_lag(db)) {
        const bool was_everywhere = ph_db_set_everywhere(true);
        (void)read_created(db, user, out_us, &(struct ph_error){0});
        (void)ph_db_set_everywhere(was_everywhere);
    }
    return result;
}
