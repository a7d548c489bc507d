/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/path_renew.h"

#include "db/statement_ids.h"

void ph_store_mailbox_replace_uid_validity(struct ph_plan *plan, const struct ph_mailbox_row *row,
                                           bool is_local)
{
    if (!is_local) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_PUT, ph_text(row->user.text),
                    ph_text(row->name), ph_uuid_value(&row->id), ph_i64(row->uid_validity));
        ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_SET_UIDVALIDITY, ph_uuid_value(&row->id),
                    ph_i64(row->uid_validity));
        return;
    }
    ph_store_mailbox_require(plan, row);
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_DELETE, ph_text(row->user.text),
                ph_text(row->name));
    ph_store_mailbox_add(plan, row, PH_ECONFLICT);
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_SET_UIDVALIDITY, ph_uuid_value(&row->id),
                ph_i64(row->uid_validity));
}
