/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pop3floor(mailboxId; listed): from where on the list of a mailbox is read in profile `deferred`, and what is left below that, so that nobody
 * reads over what was deleted long ago: messageIdTable's as store/cluster/pop3_floor.h is pop3metadata's. Keys of rows are times
 * (store/cluster/allotment.h).
 *
 *       oldest_first   oldest_last                                      floor
 *     ---------[===========]------------m-------------m---m---------------[==========>  keys
 *      nothing   all read     the last PH_LIST_KEPT_MAX that were left       all read
 *
 * The promise: each row of a message that was ever acknowledged and is not deleted is in one of the two ranges, or `kept` names it, or a mark
 * above the floor does. It holds, because
 *
 *   1. a row gets a key of the moment, and is not sent any more when that is PH_POP3_LATE_MS old (mailbox/deferred/uid_deferred.c). One that is written
 *      with a key of the past (it brings a UID along, or the repair lists it) has a mark of the moment that names it, which is there first;
 *   2. the floor is raised only to keys that are PH_POP3_FLOOR_MS old, after all rows between and those that were kept before were read
 *      from a quorum of every datacenter, and what the marks among them name. So the read met every row of 1 that was acknowledged, as
 *      long as the clocks of two servers are less than 55 seconds apart;
 *   3. so a floor and what is kept below it are true when they are written, and stay true: what comes below the floor later has a mark above it, and
 *      what goes makes the list too long, never too short. It does not matter from which older floor one was made, or whether it was
 *      overtaken. Marks live for PH_ALLOTMENT_DAYS: a floor that is nearly so old counts no more, and all is read;
 *   4. all of it is one value, whose timestamp is the floor's time: so the higher floor wins, whole.
 *
 * A mark is not a message, and nobody would find below the floor what it says of flags and deletions. What some view may not know yet is
 * said again, above the floor, before that is raised (mailbox/deferred/list_floor.h).
 *
 * `listed` is where to look and not what is there: whoever deletes, moves or empties need not know of it, and nothing comes back by it. A
 * keyspace from before the column, or a mailbox without a value, is read as a whole. Servers from before it take no notice: they make rows and
 * marks as 1 says.
 *
 * A row of which nobody was told that it is there (its plan timed out) may turn up below the floor, and so does one that a replica brings back
 * which missed its deletion. No list shows them until the repair (task/repair/fix_listings.h) names them by a mark.
 */
#ifndef PH_STORE_LIST_FLOOR_H
#define PH_STORE_LIST_FLOOR_H

#include "store/cluster/allotment.h"

enum { PH_LIST_KEPT_MAX = 1000, PH_LIST_FLOOR_READS = 3 };

/* All 0: there is none, and all is read. */
struct ph_list_floor {
    uint64_t made_ms; /* when what is left was looked for */
    uint64_t floor;   /* from this key on all is read */
    uint64_t oldest_first;
    uint64_t oldest_last; /* 0: the range is empty */
    uint64_t *kept;       /* in their order; the arena's */
    size_t kept_count;
};

/* What to read, for ph_db_query_each: PARAMS lives as long. IS_EVERYWHERE: from a quorum of every datacenter. */
struct ph_db_read ph_store_list_floor_read(const struct ph_uuid *mailbox, bool is_everywhere,
                                           struct ph_value params[1]);
int ph_store_list_floor_take(struct ph_rows *rows, uint64_t now_us, struct ph_arena *arena,
                             struct ph_list_floor *out_floor, struct ph_error *err) PH_MUST_USE;

/* Whether who reads from FLOOR on passes over a row with that key. */
bool ph_list_floor_hides(const struct ph_list_floor *floor, uint64_t key);

/* How rows from key FIRST to LAST are read: up to PH_LIST_FLOOR_READS reads, for ph_store_allotment_list_take. Their parameters are ARENA's. */
size_t ph_store_list_reads(const struct ph_uuid *mailbox, const struct ph_list_floor *floor, uint64_t first,
                           uint64_t last, bool is_everywhere, struct ph_arena *arena,
                           struct ph_db_read out_reads[PH_LIST_FLOOR_READS]);

/* The first row that is left of the oldest range, from a quorum of every datacenter. */
struct ph_db_read ph_store_list_oldest_read(const struct ph_uuid *mailbox, const struct ph_list_floor *floor,
                                            struct ph_value params[3]);

void ph_store_list_floor_raise(struct ph_plan *plan, const struct ph_uuid *mailbox,
                               const struct ph_list_floor *floor);

#endif
