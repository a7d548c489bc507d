/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds expunged UIDs in the batches that assigned the MODSEQs. This profile writes no separate log.
 */
#include "mailbox/deferred/backend.h"
#include "mailbox/message/expunge_log-private.h"
#include "store/cluster/allotment.h"

/* A batch names the messages that were expunged, and also those that changed and still exist. */
static bool take_batch(const struct ph_allotment_batch *batch, void *ctx)
{
    struct ph_expunge_reading *reading = ctx;
    reading->row_count++;
    for (size_t i = 0; i < batch->count && !reading->is_too_long; i++) {
        const struct ph_allotted *one = &batch->list[i];
        if (!one->is_new) {
            ph_expunge_reading_add(reading, &(struct ph_uid_range){one->uid, one->uid});
            reading->is_too_long = reading->is_too_long || one->uid == 0; /* the UID is unknown */
        }
    }
    return !reading->is_too_long;
}

int ph_deferred_read_expunge_log(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                 struct ph_expunge_reading *reading, struct ph_error *err)
{
    uint64_t latest;
    int result = ph_store_allotment_history(mailboxes->db, mailbox, reading->modseq, take_batch, reading,
                                            &latest, err);
    reading->is_whole = latest >= reading->modseq && latest - reading->modseq == reading->row_count;
    return result;
}
