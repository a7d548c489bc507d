/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Expunges on Cassandra. Rows are read first, because other nodes may have changed them.
 */
#include "base/local.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/message/expunge-private.h"
#include "store/message/pop3_metadata.h"

int ph_cluster_expunge_selected(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                const struct ph_news_item *items, size_t count, bool only_marked,
                                struct ph_plan *plan, size_t *out_found, const struct ph_value **out_modseq,
                                struct ph_error *err)
{
    PH_TRY(
        ph_expunge_listed(mailboxes, mailbox, items, count, only_marked, plan, out_found, out_modseq, err));
    return *out_found < count ? ph_mend_listed(mailboxes, mailbox, items, count, err) : PH_OK;
}

int ph_cluster_expunge_replaced(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                                const struct ph_value **out_modseq, struct ph_error *err)
{
    return ph_expunge_listed(mailboxes, mailbox, item, 1, false, plan, out_found, out_modseq, err);
}
