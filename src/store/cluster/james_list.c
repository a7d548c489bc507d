/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/james_list.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"

static const struct {
    ph_stmt_id list;
    ph_stmt_id put;
    ph_stmt_id remove;
} statements[PH_JAMES_LIST_COUNT] = {
    [PH_JAMES_UNSEEN] = {PH_STMT_JAMES_UNSEEN_LIST, PH_STMT_JAMES_UNSEEN_PUT, PH_STMT_JAMES_UNSEEN_REMOVE},
    [PH_JAMES_DELETED] = {PH_STMT_JAMES_DELETED_LIST, PH_STMT_JAMES_DELETED_PUT,
                          PH_STMT_JAMES_DELETED_REMOVE},
};

void ph_james_uids_add(struct ph_james_uids *uids, uint64_t uid)
{
    if (uids->count == uids->room) {
        uids->room = uids->room == 0 ? 64 : uids->room * 2;
        uids->list = ph_realloc(uids->list, uids->room * sizeof uids->list[0]);
    }
    uids->list[uids->count++] = uid;
}

void ph_james_uids_fini(struct ph_james_uids *uids)
{
    free(uids->list);
    *uids = (struct ph_james_uids){0};
}

int ph_store_james_list_get(struct ph_db *db, enum ph_james_list which, const struct ph_uuid *mailbox,
                            struct ph_james_uids *out_uids, struct ph_error *err)
{
    struct ph_rows *rows;
    int64_t uid;
    int result = ph_db_query(db, &rows, err, statements[which].list, ph_uuid_value(mailbox));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (ph_row_i64(rows, 0, &uid) && uid > 0) {
            ph_james_uids_add(out_uids, (uint64_t)uid);
        }
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_james_list_set(struct ph_plan *plan, enum ph_james_list which, const struct ph_uuid *mailbox,
                             uint64_t uid, bool is_listed, uint64_t at_us)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, is_listed ? statements[which].put : statements[which].remove,
                ph_uuid_value(mailbox), ph_i64((int64_t)uid), ph_i64((int64_t)at_us));
}
