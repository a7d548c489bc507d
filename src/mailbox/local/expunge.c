/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Expunges without reading: the view or the writer knows the UIDs, and the plan is a transaction.
 */
#include "db/statement_ids.h"
#include "mailbox/listener.h"
#include "mailbox/local/backend.h"
#include "mailbox/message/expunge-private.h"
#include "mailbox/message/expunge_log.h"
#include "store/message/id.h"
#include "store/message/state.h"

/* The content is removed with the last row of imapUidTable. The other rows are addressed by id, or found
 * by the writer. */
static void expunge_unread(const struct ph_uuid *mailbox, const struct ph_uuid *ids, size_t count,
                           struct ph_news_item *gone, struct ph_plan *plan)
{
    for (size_t i = 0; i < count; i++) {
        const struct ph_message_row row = {.message_id = ids[i], .mailbox_id = *mailbox};
        gone[i].id = ids[i];
        ph_listeners_expunged(plan, &row);
        ph_store_message_id_remove_of(plan, mailbox, &ids[i]);
        ph_store_imap_uid_remove(plan, &ids[i], mailbox);
    }
}

int ph_local_expunge(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                     size_t count, bool has_late, struct ph_plan *plan, size_t *out_found,
                     struct ph_error *err)
{
    if (out_found != NULL) {
        return ph_expunge_by_rows(mailboxes, mailbox, ids, count, has_late, plan, out_found, err);
    }
    const struct ph_value *modseq;
    struct ph_news_item *gone = ph_arena_zalloc(plan->arena, count * sizeof *gone);
    expunge_unread(mailbox, ids, count, gone, plan);
    return ph_expunge_announce(mailboxes, mailbox, gone, count, false, plan, &modseq, err);
}

/* With ONLY_MARKED the plan fails with PH_ECONFLICT if a message is no longer \Deleted. */
int ph_local_expunge_selected(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_news_item *items, size_t count, bool only_marked,
                              struct ph_plan *plan, size_t *out_found, const struct ph_value **out_modseq,
                              struct ph_error *err)
{
    *out_found = count;
    for (size_t i = 0; i < count; i++) {
        const struct ph_message_row row = {.message_id = items[i].id, .mailbox_id = *mailbox};
        ph_listeners_expunged(plan, &row);
        if (only_marked) {
            ph_store_message_id_remove_marked(plan, mailbox, items[i].uid, &items[i].id);
        } else {
            ph_store_message_id_remove(plan, mailbox, items[i].uid, &items[i].id);
        }
        ph_store_imap_uid_remove(plan, &items[i].id, mailbox);
    }
    int result = ph_expunge_log_add(mailboxes, mailbox, items, count, true, plan, out_modseq, err);
    ph_news_expunged(mailboxes, plan, mailbox, items, count, *out_modseq);
    return result;
}

/* Fail the plan unless the replaced UID still exists: another session may have replaced it, or moved the message out and back. */
static void require_old(struct ph_plan *plan)
{
    for (struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (entry->stmt == PH_STMT_MESSAGE_ID_DELETE) {
            entry->required = PH_ENOTFOUND;
            plan->has_requirements = true;
        }
    }
}

int ph_local_expunge_replaced(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                              const struct ph_value **out_modseq, struct ph_error *err)
{
    int result =
        ph_local_expunge_selected(mailboxes, mailbox, item, 1, false, plan, out_found, out_modseq, err);
    require_old(plan);
    return result;
}

int ph_local_plan_stale_removal(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                const struct ph_uuid *id, bool has_late, struct ph_plan *plan,
                                struct ph_error *err)
{
    (void)has_late;
    (void)err;
    ph_expunge_stale(mailboxes, mailbox, id, plan);
    return PH_OK;
}
