/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Empties a mailbox, and removes it in a transaction that fails if a message has arrived.
 */

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/local/backend.h"
#include "mailbox/message/vault.h"
#include "mailbox/news.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "mailbox/tree/retired_ids.h"
#include "store/mailbox/counter.h"

int ph_local_empty_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool is_kept,
                           struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    size_t count;
    struct ph_pop3_floor floor;
    int result;
    while ((result = ph_mailbox_first_ids(mailboxes, &mailbox->id, ids, &count, &floor, err)) == PH_OK &&
           count > 0) {
        PH_TRY(is_kept ? ph_vault_keep(mailboxes, mailbox, ids, count, err) : PH_OK);
        PH_TRY(ph_mailbox_expunge_ids(mailboxes, mailbox, NULL, ids, count, floor.has_late, err));
    }
    return result;
}

int ph_local_remove_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                            struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_mailbox_require_empty(&plan, row);
    ph_store_recent_uid_remove(&plan, &row->id);
    ph_retired_ids_add(mailboxes, row, true, &plan);
    ph_store_mailbox_remove(&plan, row);
    ph_news_named(mailboxes, &plan, row->user, &(struct ph_feed_name){PH_FEED_DELETED, row->name, {0}});
    return ph_mailbox_remove_rows(mailboxes, row, &plan, err);
}
