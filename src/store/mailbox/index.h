/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailboxindex(mailboxId, block -> lastUid, counts, entries): what SELECT and STATUS want of messageIdTable, a row for each 512 UIDs.
 * Of SQLite alone. A page of the database has five messages of that table, and a hundred and more of this one.
 *
 * A block that is there is true: whatever statement changes a row of messageIdTable, a trigger takes the block that covers it away, in the
 * same transaction (db/sqlite/schema_message.def). Messages that no block covers are "loose", and are read from their rows. So any
 * block may be missing, and all may be deleted at any time. The last one ends at the last message, so that new mail leaves it alone.
 *
 * A block is made in three steps: an empty row is written for it, its messages are read, and the row is filled if it is still there.
 * So the thread that writes never reads a mailbox.
 *
 * Threads: any may read; one at a time renews. All block.
 */
#ifndef PH_STORE_MAILBOX_INDEX_H
#define PH_STORE_MAILBOX_INDEX_H

#include <stdatomic.h>

#include "store/message/counts.h"
#include "store/message/view.h"

enum { PH_INDEX_LOOSE_MIN = 64 }; /* fewer are not worth a write */

struct ph_index_walk {
    /* Its first result that is not PH_OK ends the walk and is returned. */
    int (*each)(const struct ph_message_viewed *message, void *ctx, struct ph_error *err);
    void *ctx;
    uint64_t after; /* the UID behind which it goes on */
    size_t loose;   /* how many came from their rows */
};

/* As ph_store_message_view, of messages whose UIDs IMAP can show, and by several reads, each of its own moment. */
int ph_store_index_walk(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_walk *walk,
                        struct ph_error *err) PH_MUST_USE;

struct ph_index_sum {
    struct ph_message_counts counts;
    uint64_t last_loose_uid;
    size_t loose;
};

/* Of the same messages; no block's entries are read. PH_ELIMIT: thousands are loose. */
int ph_store_index_sum(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_sum *out_sum,
                       struct ph_error *err) PH_MUST_USE;

/* Makes blocks for loose messages, and in place of those that are damaged, until there are none or *IS_STOPPING. */
int ph_store_index_renew(struct ph_db *db, const struct ph_uuid *mailbox_id, const atomic_bool *is_stopping,
                         struct ph_error *err) PH_MUST_USE;

#endif
