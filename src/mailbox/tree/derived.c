/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/derived.h"

#include "mailbox/mailbox-private.h"
#include "store/cluster/text_block.h"
#include "store/cluster/uidl_index.h"
#include "store/cluster/view_snapshot.h"

void ph_derived_remove_mailbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               struct ph_plan *plan)
{
    if (!mailboxes->caps.has_remote_reads) {
        return;
    }
    ph_store_uidl_index_remove_mailbox(plan, mailbox);
    ph_store_text_remove_mailbox(plan, mailbox);
    ph_store_snapshot_remove(plan, mailbox);
}
