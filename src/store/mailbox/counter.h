/* SPDX-License-Identifier: Apache-2.0 */
/*
 * messageCounter and modseq: the highest UID and MODSEQ of each mailbox that may be in use. (Their columns are
 * called nextUid and nextModseq; the next number is one above.) These functions add James's uid.modseq.increment to what is stored.
 */
#ifndef PH_STORE_COUNTER_H
#define PH_STORE_COUNTER_H

#include "db/db.h"

enum ph_counter { PH_COUNTER_UID, PH_COUNTER_MODSEQ };

/* Of one; false in *OUT_EXISTS, and 0, for a mailbox that has none. */
int ph_store_counter_get(struct ph_db *db, enum ph_counter counter, const struct ph_uuid *mailbox,
                         uint64_t *out_number, bool *out_exists, struct ph_error *err) PH_MUST_USE;
/* These two are for a keyspace shared with James. Reads how far the highest UID of MAILBOX is above its COUNTER, or 0. */
int ph_store_uid_excess(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t counter,
                        uint64_t *out_excess, struct ph_error *err) PH_MUST_USE;
/* Fails if a sample of the mailboxes shows that the configured increment is too low. A sample that cannot be read is no failure. */
int ph_store_increment_check(struct ph_db *db, struct ph_error *err) PH_MUST_USE;
/* Compare and set: the plan fails with PH_ECONFLICT where the number is not FROM any more (0: where there is one). */
void ph_store_counter_advance(const struct ph_db *db, struct ph_plan *plan, enum ph_counter counter,
                              const struct ph_uuid *mailbox, uint64_t from, uint64_t to);

/* 0 for a mailbox that has none. */
int ph_store_counters_get(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_uid,
                          uint64_t *out_modseq, struct ph_error *err) PH_MUST_USE;
/* In profile `deferred`: the same, asked of this datacenter alone. */
int ph_store_counters_look(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_uid,
                           uint64_t *out_modseq, struct ph_error *err) PH_MUST_USE;

/* Of a store that others have too: the MODSEQ of a mailbox and when it was given, in microseconds; 0 and 0 for a mailbox that
 * has none. Cheaper than the others, for whoever looks again and again: one that is being given may be missed. */
int ph_store_modseq_look(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_modseq,
                         uint64_t *out_given_us, struct ph_error *err) PH_MUST_USE;

/* The same for who looks at several side by side (ph_db_query_each). */
struct ph_db_read ph_store_modseq_look_read(const struct ph_uuid *mailbox, struct ph_value out_params[1]);
int ph_store_modseq_look_take(const struct ph_db *db, struct ph_rows *rows, uint64_t *out_modseq,
                              uint64_t *out_given_us, struct ph_error *err) PH_MUST_USE;

/* Never lowers. Before anything that uses the number. */
void ph_store_uid_raise(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t uid);
void ph_store_modseq_raise(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq);
void ph_store_counters_remove(struct ph_plan *plan, const struct ph_uuid *mailbox);

/* recentUid, SQLite only: the highest UID that has been reported as \Recent; 0 if none has. */
int ph_store_recent_uid_get(struct ph_db *db, const struct ph_uuid *mailbox, uint32_t *out_uid,
                            struct ph_error *err) PH_MUST_USE;
void ph_store_recent_uid_put(struct ph_plan *plan, const struct ph_uuid *mailbox, uint32_t uid);
void ph_store_recent_uid_remove(struct ph_plan *plan, const struct ph_uuid *mailbox);
/* Count the messages above UID. */
int ph_store_recent_count(struct ph_db *db, const struct ph_uuid *mailbox, uint32_t uid, uint32_t *out_count,
                          struct ph_error *err) PH_MUST_USE;

/* The highest UIDVALIDITY that was ahead of the clock when it was given (mailbox/tree/uid_validity.h), 0 where none was: a row of
 * taskprogress, which is as good as a table for one number. */
int ph_store_uid_validity_get(struct ph_db *db, uint32_t *out_number, struct ph_error *err) PH_MUST_USE;
/* Never lowers. */
void ph_store_uid_validity_raise(struct ph_plan *plan, uint32_t number);

/* mailboxCounters, which Apache James answers its users from: only in a keyspace that is shared with it. */
struct ph_james_counters {
    int64_t messages;
    int64_t unseen;
};
int ph_store_james_counters_get(struct ph_db *db, const struct ph_uuid *mailbox,
                                struct ph_james_counters *out_counters, struct ph_error *err) PH_MUST_USE;
/* Nobody waits for it: read them again. */
void ph_store_james_counters_add(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                 const struct ph_james_counters *difference);

#endif
