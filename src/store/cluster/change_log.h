/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table `changelog`: one partition for each account, and one row for each plan that changed its messages.
 * mailbox/changes/log.h describes the protocol. Only on Cassandra, in a keyspace that is not shared with James.
 */
#ifndef PH_STORE_CHANGE_LOG_H
#define PH_STORE_CHANGE_LOG_H

#include "db/db.h"

/* Both are also in db/cassandra/cql_mailbox.def. */
enum { PH_CHANGE_LOG_TTL_DAYS = 35, PH_CHANGE_LOG_WINDOW = 32 };

struct ph_change_row {
    uint64_t time_us;      /* by Cassandra's clock */
    uint64_t writer;       /* random for each process */
    bool is_done;          /* the whole plan was applied */
    bool adds_messages;    /* only of a row to add */
    size_t item_count;     /* 0: only `done` has been replicated so far, or the row was emptied */
    struct ph_bytes items; /* mailbox/changes/items.h; empty in a window */
};

/* The newest rows of one lane, newest first. */
struct ph_change_window {
    uint32_t lane;
    size_t count;
    struct ph_change_row rows[PH_CHANGE_LOG_WINDOW];
};

/* Adds or replaces ROW in STAGE. */
void ph_store_change_log_put(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *account,
                             uint32_t lane, const struct ph_change_row *row);
/* Marks ROW as done at the end of PLAN, which does not wait for that write. */
void ph_store_change_log_mark_done(struct ph_plan *plan, const struct ph_uuid *account, uint32_t lane,
                                   const struct ph_change_row *row);
void ph_store_change_log_remove(struct ph_plan *plan, const struct ph_uuid *account);

/* Fills COUNT windows, whose lanes are set, with rows from FROM_US on. The reads run in parallel. */
int ph_store_change_log_newest(struct ph_db *db, const struct ph_uuid *account, uint64_t from_us,
                               struct ph_change_window *windows, size_t count,
                               struct ph_error *err) PH_MUST_USE;

/* Calls EACH for the rows from FROM_US to TO_US inclusive, oldest first, until it returns false. A row is valid during the call. */
int ph_store_change_log_range(struct ph_db *db, const struct ph_uuid *account, uint32_t lane,
                              uint64_t from_us, uint64_t to_us,
                              bool (*each)(const struct ph_change_row *row, void *ctx), void *ctx,
                              struct ph_error *err) PH_MUST_USE;

/* Reads the time of the newest row that added messages; 0 if there is none. */
int ph_store_change_log_last_added(struct ph_db *db, const struct ph_uuid *account, uint64_t *out_us,
                                   struct ph_error *err) PH_MUST_USE;

/* Reads the primary rows of COUNT messages from every datacenter, which repairs the local replicas. Unless it is NULL,
 * *HAS_INCOMPLETE is set if a row still lacks columns. */
int ph_store_change_log_catch_up(struct ph_db *db, const struct ph_uuid *messages, size_t count,
                                 bool *has_incomplete, struct ph_error *err) PH_MUST_USE;

/* Reads the Unix time of one Cassandra node of the local datacenter, rounded down to a millisecond. */
int ph_store_change_log_clock(struct ph_db *db, uint64_t *out_us, struct ph_error *err) PH_MUST_USE;

#endif
