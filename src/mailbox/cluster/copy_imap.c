/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A local store decides in one transaction which ids are taken (mailbox/local/copy.c). On Cassandra a claim decides it, and the messages
 * are then copied in runs of free and of taken ids, so that the new UIDs ascend in the order of the sources.
 */
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/copy_claim.h"
#include "mailbox/cluster/copy_duplicate.h"

/* Copy messages of CHUNK from its start for as long as the claim is fresh. *OUT_HANDLED: how many, at least one on success. */
static int copy_claimed(struct ph_transfer *chunk, size_t *out_handled, struct ph_error *err)
{
    struct ph_copy_claim claim;
    size_t at = 0;
    int result = ph_copy_claim_take(&claim, chunk->mailboxes, &chunk->to->id, chunk->ids, chunk->count, err);
    while (result == PH_OK && at < chunk->count && (at == 0 || ph_copy_claim_is_fresh(&claim))) {
        size_t end = at + 1;
        while (end < chunk->count && claim.is_taken[end] == claim.is_taken[at]) {
            end++;
        }
        struct ph_transfer run = ph_transfer_slice(chunk, at, end - at);
        result = claim.is_taken[at] ? ph_transfer_duplicate(&run, err) : ph_transfer_run(&run, err);
        chunk->done_count += run.done_count;
        at = end;
    }
    ph_copy_claim_end(&claim, result);
    *out_handled = at;
    return result;
}

int ph_cluster_transfer_imap(struct ph_transfer *transfer, struct ph_error *err)
{
    const bool is_same_mailbox = ph_uuid_eq(&transfer->from->id, &transfer->to->id);
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < transfer->count;) {
        struct ph_transfer chunk = ph_transfer_slice(transfer, at, PH_EXPUNGE_CHUNK);
        size_t handled = chunk.count;
        result = is_same_mailbox ? ph_transfer_duplicate(&chunk, err) : copy_claimed(&chunk, &handled, err);
        transfer->done_count += chunk.done_count;
        at += handled;
    }
    return result;
}
