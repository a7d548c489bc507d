/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/directory_link.h"

#include "base/local.h"
#include "db/statement_ids.h"

int ph_store_directory_link_get(struct ph_db *db, struct ph_bytes id, struct ph_arena *arena,
                                struct ph_id *out_user, struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes name;
    *out_user = PH_NO_ID;
    int result = ph_db_query(db, &rows, err, PH_STMT_DIRECTORY_LINK_GET, ph_text(id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &name)) {
        *out_user = ph_id_stored(ph_arena_bytes(arena, name));
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

/* Replaces *ID by that of the next link. It is empty after the last one. */
static int read_next(struct ph_db *db, struct ph_arena *arena, struct ph_bytes *id, struct ph_id *out_user,
                     struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    struct ph_bytes next = {0};
    struct ph_bytes name = {0};
    PH_TRY(ph_db_query(db, &rows, err, PH_STMT_DIRECTORY_LINK_PAGE, ph_text(*id), ph_i64(1)));
    const int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_bytes(rows, 0, &next);
        (void)ph_row_bytes(rows, 1, &name);
    }
    *id = ph_arena_bytes(arena, next);
    *out_user = ph_id_stored(ph_arena_bytes(arena, name));
    return result < 0 ? result : PH_OK;
}

int ph_store_directory_link_each(struct ph_db *db, struct ph_arena *arena,
                                 int (*each)(struct ph_bytes id, struct ph_id user, void *ctx), void *ctx,
                                 struct ph_error *err)
{
    for (struct ph_bytes id = PH_BYTES("");;) {
        struct ph_id user = {0};
        PH_TRY(read_next(db, arena, &id, &user, err));
        if (id.len == 0) {
            return PH_OK;
        }
        PH_TRY(each(id, user, ctx));
    }
}

void ph_store_directory_link_put(struct ph_plan *plan, struct ph_bytes id, struct ph_id user)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_DIRECTORY_LINK_PUT, ph_text(id), ph_text(user.text));
}
