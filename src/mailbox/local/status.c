/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers STATUS from the mailbox's index.
 */
#include "store/mailbox/status.h"
#include "mailbox/local/backend.h"
#include "mailbox/local/indexer.h"
#include "store/mailbox/index.h"

/* Read the counters first, so that the counts are at least as new as they are. */
int ph_local_read_status(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                         struct ph_status_row *out_stored, struct ph_error *err)
{
    uint64_t uid;
    struct ph_index_sum sum;
    int result = mailboxes->uids->look(mailboxes->uids, &mailbox->id, &uid, &out_stored->modseq, err);
    if (result == PH_OK) {
        result = ph_store_index_sum(mailboxes->db, &mailbox->id, &sum, err);
    }
    if (result == PH_OK) {
        uid = sum.last_loose_uid > uid ? sum.last_loose_uid : uid;
        out_stored->uid_next = uid >= UINT32_MAX ? UINT32_MAX : (uint32_t)uid + 1;
        out_stored->counts = sum.counts;
        ph_indexer_note(ph_local_of(mailboxes)->indexer, &mailbox->id, sum.loose);
    }
    return result == PH_ELIMIT ? PH_OK : result; /* too many rows outside the index: use a view */
}
