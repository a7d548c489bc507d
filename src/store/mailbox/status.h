/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailboxstatus(mailboxId -> status): what a mailbox was at one of its MODSEQs, written by a node that had all
 * of it in memory. Of Cassandra, in a keyspace that is ours alone: James expunges without a MODSEQ.
 *
 * Nobody who changes a mailbox touches it. Who reads it finds out whether the mailbox has moved since (mailbox/view/status.c), so it does not matter
 * which of two writes wins, or in which datacenter. A row lives for a day.
 */
#ifndef PH_STORE_MAILBOX_STATUS_H
#define PH_STORE_MAILBOX_STATUS_H

#include "store/message/counts.h"

struct ph_status_row {
    struct ph_message_counts counts;
    uint32_t uid_validity;
    uint32_t uid_next;
    uint64_t modseq;
    uint64_t since_ms; /* of profile deferred: all older rows had their numbers */
};

/* For ph_db_query_each. The row is all 0 where there is none. */
struct ph_db_read ph_store_status_read(const struct ph_uuid *mailbox_id, struct ph_value out_params[1]);
int ph_store_status_take(struct ph_rows *rows, struct ph_status_row *out_row,
                         struct ph_error *err) PH_MUST_USE;
void ph_store_status_put(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                         const struct ph_status_row *row);
/* With its mailbox, which may come back and count anew; on any store. */
void ph_store_status_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id);

#endif
