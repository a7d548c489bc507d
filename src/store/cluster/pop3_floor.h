/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pop3floor(mailboxId; floor, kept, late): from where on a maildrop is listed, so that what was deleted long ago is not
 * read again each time, and what is left below that. pop3late(mailboxId / messageId -> size, uidl): the few rows that
 * came below it later. Of Cassandra, in a keyspace that is ours alone: James knows neither.
 *
 * A row that is deleted stays on disk as a tombstone until gc_grace_seconds have passed, and whoever reads the
 * partition from its start reads over all of them; Cassandra refuses to read over 100,000. Message ids are times, so what lies
 * behind a maildrop is a range. Who keeps an old message and deletes all the rest has that one below the floor: `kept`
 * says where to look, and is read by names, between which tombstones cost nothing.
 *
 *       oldest_from    oldest_to                                       floor
 *     ---------|===========|------------m-------------m---m---------------|==========>  ids
 *      nothing   all read     the last PH_POP3_KEPT_MAX that were left       all read
 *
 * The promise: each row of pop3metadata that belongs to a message that was ever acknowledged and is not deleted is in one of the
 * two ranges, or `kept` names it, or pop3late has it. It holds, because
 *
 *   1. an addition whose message id is older than PH_POP3_LATE_MS when it is written goes into pop3late as well, and
 *      `late` is set: a copy of an old message, a repair. Every other addition is not sent any more once its id is
 *      that old (ph_plan_expire): whoever sent the message is told to try again, and it gets a new id;
 *   2. the floor is raised only to ids that are PH_POP3_FLOOR_MS old, after what is left of all rows between and of those that
 *      were kept before was read from a quorum of every datacenter. Every addition of 1 that was acknowledged had come to a
 *      quorum of some datacenter before that read began, as long as the clocks of two nodes are less than 55 seconds apart
 *      (what lies between the two ages, less a request's time): so the read met it;
 *   3. so a floor and what is kept below it are true when they are written, and stay true: by 1 nothing comes below the floor
 *      any more, and what goes makes the list too long, never too short. It does not matter from which older floor one was made,
 *      whether it was overtaken, or whether its writer heard that it was written;
 *   4. the two are written by one statement whose timestamp is the floor's time. So the higher floor wins, with its own list, in
 *      whatever order they arrive; of two that are the same either list is true; and it never goes down.
 *
 * `kept` is where to look and not what is there: that is for pop3metadata to say, from which each listing reads these rows. So
 * whoever deletes a message, moves it or deletes its mailbox need not know of `kept`, and nothing comes back by it, whatever
 * happens at the same time, here or elsewhere.
 *
 * So nobody waits for the floor, nobody asks for consensus, and one that is out of date only costs reading. With the
 * link between datacenters down it stays where it is, because the read of 2 fails. A row of which nobody was told
 * that it is there (its plan timed out) may turn up below the floor; the repair adds it to pop3late, or takes it away. The repair
 * never lowers a floor: it reads all rows, whatever the floor says.
 */
#ifndef PH_STORE_POP3_FLOOR_H
#define PH_STORE_POP3_FLOOR_H

#include "store/message/row.h"

enum {
    PH_POP3_LATE_MS = 60 * 1000,
    PH_POP3_FLOOR_MS = 120 * 1000,
    PH_POP3_KEPT_MAX = 1000,
    PH_POP3_LEFT_MAX = 2 * PH_POP3_KEPT_MAX, /* in memory while a watermark is raised */
    PH_POP3_FLOOR_READS = 3,
};

/* Whether a row (of imapUidTable, with save_date and message id) is one of pop3late: from half that age on, so that the plan of one that is not has time. */
bool ph_pop3_is_late(const struct ph_message_row *row);

/* Where there is no floor all ids are the lowest there can be. */
struct ph_pop3_floor {
    struct ph_uuid floor;
    struct ph_uuid oldest_from; /* behind it, up to: */
    struct ph_uuid oldest_to;   /* the same: the range is empty */
    struct ph_uuid *kept;       /* in the order of ids; the arena's */
    size_t kept_count;
    bool has_late;
};

/* Of which nothing is left below. */
struct ph_pop3_floor ph_pop3_floor_at(const struct ph_uuid *floor);

/* What to read, for ph_db_query_each: PARAMS lives as long. */
struct ph_db_read ph_store_pop3_floor_read(const struct ph_uuid *mailbox_id, struct ph_value params[1]);
int ph_store_pop3_floor_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_pop3_floor *out_floor,
                             struct ph_error *err) PH_MUST_USE;
int ph_store_pop3_floor_get(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_arena *arena,
                            struct ph_pop3_floor *out_floor, struct ph_error *err) PH_MUST_USE;

/* Whether all that there is, but for pop3late, is above the floor. */
bool ph_pop3_floor_is_all(const struct ph_pop3_floor *floor);
/* Whether a listing passes over a row with that id, but for pop3late. */
bool ph_pop3_floor_hides(const struct ph_pop3_floor *floor, const struct ph_uuid *message_id);

/* How the list is read: up to PH_POP3_FLOOR_READS reads, whose rows are as ph_pop3_listing_take wants them, one behind the other.
 * Their parameters are ARENA's. */
size_t ph_store_pop3_list_reads(const struct ph_uuid *mailbox_id, const struct ph_pop3_floor *floor,
                                struct ph_arena *arena, struct ph_db_read out_reads[PH_POP3_FLOOR_READS]);
struct ph_db_read ph_store_pop3_late_read(const struct ph_uuid *mailbox_id, struct ph_value params[1]);

/* The floor that is to come behind FLOOR, at TO, which is above it: looks at what is left. PH_EUNAVAILABLE also where one datacenter
 * does not answer. */
int ph_store_pop3_floor_next(struct ph_db *db, const struct ph_uuid *mailbox_id,
                             const struct ph_pop3_floor *floor, uint64_t to_us, struct ph_arena *arena,
                             struct ph_pop3_floor *out_next, struct ph_error *err) PH_MUST_USE;
void ph_store_pop3_floor_raise(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                               const struct ph_pop3_floor *floor);

/* Beside the row of pop3metadata, never instead of it. UIDL empty: none. */
void ph_store_pop3_late_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                            const struct ph_uuid *message_id, uint64_t size, struct ph_bytes uidl);
void ph_store_pop3_late_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                               const struct ph_uuid *message_id);
void ph_store_pop3_late_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id);

#endif
