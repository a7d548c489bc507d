/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/directory_link.h"

#include "db/statement_ids.h"

int ph_store_directory_link_get(struct ph_db *db, struct ph_bytes id, struct ph_arena *arena,
                                struct ph_bytes *out_name, struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes name;
    *out_name = (struct ph_bytes){0};
    int result = ph_db_query(db, &rows, err, PH_STMT_DIRECTORY_LINK_GET, ph_text(id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &name)) {
        *out_name = ph_arena_bytes(arena, name);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

void ph_store_directory_link_put(struct ph_plan *plan, struct ph_bytes id, struct ph_bytes name)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_DIRECTORY_LINK_PUT, ph_text(id), ph_text(name));
}

void ph_store_directory_link_remove(struct ph_plan *plan, struct ph_bytes id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_DIRECTORY_LINK_DELETE, ph_text(id));
}
