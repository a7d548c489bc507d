/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table `deletions`: one record for each large deletion, in the partition of its mailbox (docs/adr/0027-background-deletion.md).
 *
 * A record is written in the same batch that removes the listing rows of its messages. It names their rows of imapUidTable, which are
 * removed later. From then on those rows count as deleted: the readers in store/message skip them with the functions below.
 * A row is named by message id and key. Only keys from 2^32 on are recorded, because those are never used again.
 *
 * Only in profiles lwt-free and deferred, and not in a keyspace shared with James. Threads: any. Reads block.
 */
#ifndef PH_STORE_CLUSTER_DELETION_H
#define PH_STORE_CLUSTER_DELETION_H

#include "base/array.h"
#include "base/id.h"
#include "store/message/row.h"

/* Stored, and also read by db/cassandra/profile.c. A record only moves forward. */
enum ph_deletion_state {
    PH_DELETION_NEEDS_VAULT,
    PH_DELETION_NEEDS_REMOVAL,
    PH_DELETION_DONE, /* it expires soon; until then it covers the reads that are in flight */
};

struct ph_deletion_item {
    struct ph_uuid message;
    uint64_t key;
};

struct ph_deletion {
    struct ph_uuid mailbox;
    struct ph_uuid id; /* its time is that of the deletion */
    enum ph_deletion_state state;
    size_t count;
    struct ph_id owner; /* the mailbox's owner and name at that time */
    struct ph_bytes name;
    struct ph_bytes items; /* see ph_deletion_encode */
};

/* Reports whether the store can have records. Does not block. */
bool ph_store_has_deletions(const struct ph_db *db);

/* Returns the stored form of ITEMS. */
struct ph_bytes ph_deletion_encode(const struct ph_deletion_item *items, size_t count,
                                   struct ph_arena *arena);
struct ph_deletion_item ph_deletion_item_at(const struct ph_deletion *deletion, size_t index);
bool ph_deletion_has(const struct ph_deletion *deletion, const struct ph_uuid *message, uint64_t key);

/* ---- Writing ---- */

void ph_store_deletion_put(struct ph_plan *plan, const struct ph_deletion *deletion);
/* Replaces the tombstones of the records of MAILBOX from before BEFORE_US with one. All of those records must be done. */
void ph_store_deletion_purge(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t before_us);
/* Removes the listing rows of ITEMS that were written up to TIME_US, in a fixed number of statements. LATE: those in pop3late. */
void ph_store_deletion_unlist(struct ph_plan *plan, const struct ph_uuid *mailbox,
                              const struct ph_deletion_item *items, size_t count, const struct ph_uuid *late,
                              size_t late_count, uint64_t time_us);

/* ---- Reading records ---- */

/* The records that have been read. Zeroed, it is empty. */
struct ph_deletions {
    PH_ARRAY(struct ph_deletion) list;
    struct ph_arena arena;
};
void ph_deletions_fini(struct ph_deletions *deletions);

/* These append to OUT. IS_SURE: from a quorum of every datacenter. */
int ph_store_deletion_get(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                          struct ph_deletions *out, struct ph_error *err) PH_MUST_USE;
int ph_store_deletion_list(struct ph_db *db, const struct ph_uuid *mailboxes, size_t count, bool is_sure,
                           struct ph_deletions *out, struct ph_error *err) PH_MUST_USE;
/* Scans the table for the records that are not done. They lack owner, name and items. */
int ph_store_deletion_walk(struct ph_db *db, struct ph_deletions *out, struct ph_error *err) PH_MUST_USE;

/* ---- Skipping deleted rows ---- */

/* Runs READS like ph_db_query_each. In the same round trip it reads the records of MAILBOXES into OUT, before it calls EACH. */
int ph_store_query_with_deletions(struct ph_db *db, const struct ph_uuid *mailboxes, size_t mailbox_count,
                                  bool is_sure, const struct ph_db_read *reads, size_t count,
                                  struct ph_deletions *out,
                                  int (*each)(struct ph_rows *rows, size_t index, void *ctx,
                                              struct ph_error *err),
                                  void *ctx, struct ph_error *err) PH_MUST_USE;
bool ph_deletions_hide(const struct ph_deletions *deletions, const struct ph_uuid *mailbox,
                       const struct ph_uuid *message, uint64_t key);
/* Like ph_rows_next, for the rows of one message whose first column is the key. DELETIONS may be NULL. */
int ph_rows_next_undeleted(struct ph_rows *rows, const struct ph_deletions *deletions,
                           const struct ph_uuid *mailbox, const struct ph_uuid *message,
                           struct ph_error *err) PH_MUST_USE;

/* Lets the calling thread see the deleted rows of MAILBOX, so that it can copy them into the vault. NULL ends that. */
void ph_store_deletions_reveal(const struct ph_uuid *mailbox);
bool ph_store_deletions_are_revealed(const struct ph_uuid *mailbox);

/* ---- Finding the listing rows to delete ---- */

struct ph_deletion_search {
    const struct ph_uuid *mailbox;
    size_t count;
    const uint64_t *keys; /* NULL: up to `limit` rows with keys from `first` to `last` */
    uint64_t first;
    uint64_t last;
    size_t limit;
    const struct ph_uuid *ids; /* whose maildrop rows are wanted too; may be NULL */
    /* ROW has the ids, the key, both dates, the envelope and written_us. It is valid during the call. */
    void (*listed)(const struct ph_message_row *row, bool is_marked_deleted, void *ctx);
    /* Called after all calls of `listed`. */
    void (*in_maildrop)(const struct ph_uuid *message, uint64_t written_us, void *ctx);
    void *ctx;
};

/* Takes one round trip. */
int ph_store_deletion_find(struct ph_db *db, const struct ph_deletion_search *search,
                           struct ph_error *err) PH_MUST_USE;

#endif
