/* SPDX-License-Identifier: Apache-2.0 */
#include "db/lists.h"

#include "db/db-private.h"
#include "db/statement_ids.h"

static size_t place_of(const struct ph_uuid *mailbox)
{
    /* Of a hash, or of the time: any value is as likely. */
    return (size_t)(mailbox->b[0] | (unsigned)mailbox->b[1] << 8) % PH_LIST_PLACES;
}

uint64_t ph_db_list_version(const struct ph_db *db, const struct ph_uuid *mailbox)
{
    uint64_t all = atomic_load(&db->all_lists_written);
    return all << 32 | atomic_load(&db->lists_written[place_of(mailbox)]);
}

enum ph_lists_of ph_stmt_lists(ph_stmt_id stmt)
{
    switch (stmt) {
    case PH_STMT_POP3_METADATA_INSERT:
    case PH_STMT_POP3_METADATA_INSERT_KEPT:
    case PH_STMT_POP3_METADATA_INSERT_UIDL:
    case PH_STMT_POP3_METADATA_INSERT_CHECKED:
    case PH_STMT_POP3_METADATA_DELETE:
    case PH_STMT_POP3_METADATA_DELETE_MAILBOX:
    case PH_STMT_CHECK_POP3_DELETE_STALE: return PH_LISTS_OF_FIRST;
    case PH_STMT_CHECK_POP3_SET:
    case PH_STMT_LOST_POP3_METADATA_DELETE: return PH_LISTS_OF_ALL;
    default: return PH_LISTS_OF_NONE;
    }
}

void ph_db_lists_note(struct ph_db *db, const struct ph_plan *plan)
{
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        switch (ph_stmt_lists(entry->stmt)) {
        case PH_LISTS_OF_NONE: break;
        case PH_LISTS_OF_FIRST:
            atomic_fetch_add(&db->lists_written[place_of(&entry->params[0].uuid)], 1);
            break;
        case PH_LISTS_OF_ALL: atomic_fetch_add(&db->all_lists_written, 1); break;
        }
    }
}
