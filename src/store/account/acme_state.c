/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/acme_state.h"

#include <stdlib.h>

#include "db/statement_ids.h"

int ph_store_acme_state_read(struct ph_db *db, const char *kind, const char *name, ph_acme_state_each *each,
                             void *ctx, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = name == NULL ? ph_db_query(db, &rows, err, PH_STMT_ACME_STATE_LIST, ph_text_str(kind))
                              : ph_db_query(db, &rows, err, PH_STMT_ACME_STATE_GET, ph_text_str(kind),
                                            ph_text_str(name));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes key = ph_bytes_str(name);
        struct ph_bytes data = {0};
        if (name != NULL ? ph_row_bytes(rows, 0, &data)
                         : ph_row_bytes(rows, 0, &key) && ph_row_bytes(rows, 1, &data)) {
            char *copy = ph_bytes_dup(key);
            each(copy, data, ctx);
            free(copy);
        }
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_acme_state_put(struct ph_plan *plan, const char *kind, const char *name, const char *data)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ACME_STATE_PUT, ph_text_str(kind), ph_text_str(name),
                ph_text_str(data));
}

void ph_store_acme_state_remove(struct ph_plan *plan, const char *kind, const char *name)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ACME_STATE_DELETE, ph_text_str(kind), ph_text_str(name));
}
