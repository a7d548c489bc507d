/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/uidl_index.h"

#include "base/local.h"
#include "db/ahead.h"
#include "db/statement_ids.h"

void ph_store_uidl_index_read_ahead(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes uidl)
{
    const struct ph_value params[] = {ph_uuid_value(mailbox), ph_text(uidl)};
    ph_db_ahead_add(db, (struct ph_db_read){PH_STMT_UIDL_INDEX_GET, 2, params});
}

int ph_store_uidl_index_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes uidl,
                            struct ph_uidl_hint *out_hint, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_hint = (struct ph_uidl_hint){0};
    int result = ph_db_query(db, &rows, err, PH_STMT_UIDL_INDEX_GET, ph_uuid_value(mailbox), ph_text(uidl));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes key;
        if (ph_row_bytes(rows, 0, &key) && key.len > 0) {
            out_hint->has_message = ph_row_uuid(rows, 1, &out_hint->message);
        } else {
            out_hint->is_complete = true;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_uidl_index_find(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *message,
                             struct ph_arena *arena, struct ph_bytes *out_uidl, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(
        ph_db_query(db, &rows, err, PH_STMT_UIDL_INDEX_FIND, ph_uuid_value(mailbox), ph_uuid_value(message)));
    const int result = ph_rows_next(rows, err);
    struct ph_bytes uidl;
    *out_uidl = result == 1 && ph_row_bytes(rows, 0, &uidl) ? ph_arena_bytes(arena, uidl)
                                                            : (struct ph_bytes){NULL, 0};
    return result < 0 ? result : PH_OK;
}

void ph_store_uidl_index_put(struct ph_plan *plan, const struct ph_uuid *mailbox, struct ph_bytes uidl,
                             const struct ph_uuid *message)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_UIDL_INDEX_PUT, ph_uuid_value(mailbox), ph_text(uidl),
                ph_uuid_value(message), ph_i64(0));
}

bool ph_store_uidl_index_is_planned(const struct ph_plan *plan, const struct ph_uuid *mailbox,
                                    struct ph_bytes uidl)
{
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (entry->stmt == PH_STMT_UIDL_INDEX_PUT && ph_bytes_eq(entry->params[1].bytes, uidl) &&
            ph_uuid_eq(&entry->params[0].uuid, mailbox)) {
            return true;
        }
    }
    return false;
}

void ph_store_uidl_index_mark_complete(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                       unsigned ttl_seconds)
{
    ph_plan_add(plan, PH_STAGE_END, PH_STMT_UIDL_INDEX_PUT, ph_uuid_value(mailbox), ph_text_str(""),
                ph_null(), ph_i64(ttl_seconds));
}

void ph_store_uidl_index_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_UIDL_INDEX_DELETE_MAILBOX, ph_uuid_value(mailbox));
}
