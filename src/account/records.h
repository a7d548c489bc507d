/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the records of a kind that has a partition (account/records.def). For each owner, a kind is a sorted list of keys
 * with values. OWNER is an account's id, and PH_NO_ID for the site. For an index it is the user. A kind with another owner passes its text as one.
 *
 * Threads: any. Blocking: the functions that take ERR. A plan copies its arguments.
 */
#ifndef PH_ACCOUNT_RECORDS_H
#define PH_ACCOUNT_RECORDS_H

#include "account/record_kinds.h"
#include "base/id.h"
#include "db/db.h"

struct ph_record_entry {
    struct ph_bytes key;
    struct ph_bytes value;
};
/* The entry lives during the call. A negative result ends the listing with that error, and a positive one with PH_OK. */
typedef int ph_record_visitor(const struct ph_record_entry *entry, void *ctx);

/* Starts the keys of PH_RECORD_CATALOG, and no others. A copy of a store leaves them out, and builds its own catalogs. */
#define PH_RECORD_CATALOG_MARK "&"

/* ---- Reading ---- */

/* Lists the entries whose keys start with PREFIX, in the order of their bytes. For an index, it lists all users. */
int ph_records_list(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes prefix,
                    ph_record_visitor *each, void *ctx, struct ph_error *err) PH_MUST_USE;
/* The same as one of the reads of ph_db_query_each, for a kind without a prefix of its own. The read is in ARENA. */
struct ph_db_read ph_records_read(enum ph_record_id kind, struct ph_id owner, struct ph_bytes prefix,
                                  struct ph_arena *arena);
int ph_records_take(struct ph_rows *rows, struct ph_bytes prefix, ph_record_visitor *each, void *ctx,
                    struct ph_error *err) PH_MUST_USE;

/* Reads a value in UTF-8 into ARENA. It is empty if there is none. */
int ph_record_get(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                  struct ph_arena *arena, struct ph_bytes *out_value, struct ph_error *err) PH_MUST_USE;
/* The same for COUNT pairs of an owner and a key, in parallel. */
int ph_records_get(struct ph_db *db, enum ph_record_id kind, const struct ph_id *owners,
                   const struct ph_bytes *keys, size_t count, struct ph_arena *arena,
                   struct ph_bytes *out_values, struct ph_error *err) PH_MUST_USE;
/* Reads a decimal value, or 0 if there is none. */
int ph_record_get_number(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                         uint64_t *out_number, struct ph_error *err) PH_MUST_USE;
/* Reads a value of any bytes. PH_ENOTFOUND: there is none. */
int ph_record_get_bytes(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                        struct ph_arena *arena, struct ph_bytes *out_value, struct ph_error *err) PH_MUST_USE;
/* Reads when the entries last changed, or 0 if there are none. Only for a keyspace that is shared with James. */
int ph_records_written(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, int64_t *out_written_us,
                       struct ph_error *err) PH_MUST_USE;

/* ---- Writing ---- */

void ph_record_put(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                   struct ph_bytes value);
void ph_record_remove(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key);
/* One of the two, in STAGE. VALUE is NULL for a removal. */
void ph_record_write(struct ph_plan *plan, enum ph_plan_stage stage, enum ph_record_id kind,
                     struct ph_id owner, struct ph_bytes key, const struct ph_bytes *value);
/* Puts VALUE, or removes the entry if VALUE is empty. */
void ph_record_set(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                   struct ph_bytes value);
/* Puts a value in UTF-8, which Cassandra deletes after SECONDS. */
void ph_record_put_expiring(struct ph_db *db, struct ph_plan *plan, enum ph_record_id kind,
                            struct ph_id owner, const struct ph_record_entry *entry, unsigned seconds);
/* Removes a whole partition, so KIND must not share it with another kind or owner. */
void ph_records_remove(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner);
/* Takes USER out of an index, but only if the user is in it: Cassandra would read the tombstone for days. Returns 1 if so. */
int ph_record_unlist(struct ph_db *db, struct ph_plan *plan, enum ph_record_id kind, struct ph_id user,
                     struct ph_error *err) PH_MUST_USE;

/* ---- Marks: entries without a value, which expire ---- */

struct ph_record_mark {
    enum ph_record_id kind;
    struct ph_id owner;
    struct ph_bytes name;
};

/* Returns 1 if MARK is set, and 0 if not. */
int ph_record_is_marked(struct ph_db *db, const struct ph_clock *clock, struct ph_record_mark mark,
                        struct ph_error *err) PH_MUST_USE;
/* Sets MARK for SECONDS, but for a year at most. Without transactions, it is written after the rest of PLAN. */
void ph_record_mark(struct ph_db *db, const struct ph_clock *clock, struct ph_plan *plan,
                    struct ph_record_mark mark, uint64_t seconds);
void ph_record_unmark(struct ph_plan *plan, struct ph_record_mark mark);
/* Removes the marks of OWNER that expired before NOW_MS. Only for a local store. */
void ph_record_expire_marks(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, int64_t now_ms);

#endif
