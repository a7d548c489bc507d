/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The three tables of the outbound queue on Cassandra (docs/adr/0017-outbound-lanes.md).
 *
 *   outboundMessage   a partition per message: its content, record and owner. It is read only by id.
 *   outboundLog       the ids of a lane's messages, in append-only segments, and the requests to the lane's server
 *   outboundLane      a row per lane. A lane is the share of the queue that one run of one process owns.
 *
 * Threads: any. Functions with an ERR block on the store.
 */
#ifndef PH_QUEUE_CASSANDRA_TABLES_H
#define PH_QUEUE_CASSANDRA_TABLES_H

#include "base/array.h"
#include "base/buf.h"
#include "db/db.h"

/* ---- lane_row.c ---- */

enum { PH_LANE_NAME_MAX = 256 };

/* An absent UUID is all zeros. Times are Unix times by Cassandra's clock. */
struct ph_lane {
    struct ph_uuid id;
    char datacenter[PH_LANE_NAME_MAX];
    char host[PH_LANE_NAME_MAX];
    struct ph_uuid instance; /* the same for every run of one server */
    int64_t heartbeat;
    int64_t heartbeat_us;
    int64_t messages;

    int64_t oldest_segment;     /* all earlier ones are deleted */
    int64_t replicated_segment; /* another datacenter reads from here */
    int64_t first_segment;      /* the lane's own datacenter reads from here */
    int64_t last_segment;
    int64_t replicated_us; /* every datacenter has the ids that the lane had at this time */

    struct ph_uuid claim;    /* the lane that this one is taking over; its own id for none */
    struct ph_uuid released; /* the owner has given up the lane; a new value asks for another takeover */
    struct ph_uuid closed;   /* the release that a takeover has answered; the lane's id if there was none */
    int64_t closed_us;

    char assigned_to[PH_LANE_NAME_MAX]; /* the datacenter in which an operator ran `queue takeover` */
    struct ph_uuid assignment;          /* identifies that command */
    struct ph_uuid fetched;             /* the assignment that was carried out */
};

struct ph_lanes {
    PH_ARRAY(struct ph_lane) all;
};

static inline bool ph_lane_uuid_is_set(const struct ph_uuid *id)
{
    return !ph_uuid_eq(id, &(struct ph_uuid){0});
}

/* Returns the value of `closed` that ends the lane in its present state. */
static inline const struct ph_uuid *ph_lane_closing(const struct ph_lane *lane)
{
    return ph_lane_uuid_is_set(&lane->released) ? &lane->released : &lane->id;
}

static inline bool ph_lane_is_closed(const struct ph_lane *lane)
{
    return ph_uuid_eq(&lane->closed, ph_lane_closing(lane));
}

static inline bool ph_lane_is_claiming(const struct ph_lane *lane)
{
    return ph_lane_uuid_is_set(&lane->claim) && !ph_uuid_eq(&lane->claim, &lane->id);
}

/* Reports whether the lane's owner has stopped, or must stop as soon as it reads its row. */
static inline bool ph_lane_is_given_up(const struct ph_lane *lane)
{
    return ph_lane_uuid_is_set(&lane->released) || ph_lane_uuid_is_set(&lane->closed) ||
           ph_lane_uuid_is_set(&lane->assignment);
}

/* Reports whether an operator has assigned the lane to DATACENTER and no server there has fetched it yet. */
static inline bool ph_lane_awaits(const struct ph_lane *lane, const char *datacenter)
{
    return strcmp(lane->assigned_to, datacenter) == 0 && !ph_uuid_eq(&lane->assignment, &lane->fetched);
}

/* Replaces the contents of LANES. The caller frees `all`. */
int ph_lanes_read(struct ph_db *db, struct ph_lanes *lanes, struct ph_error *err) PH_MUST_USE;
const struct ph_lane *ph_lanes_find(const struct ph_lanes *lanes, const struct ph_uuid *id);

/* The columns to set; NULL leaves a column unchanged. */
struct ph_lane_marks {
    const struct ph_uuid *claim;
    const struct ph_uuid *released;
    const struct ph_uuid *closed;
    const struct ph_uuid *assignment;
    const struct ph_uuid *fetched;
    const char *assigned_to;
};
int ph_lane_mark(struct ph_db *db, const struct ph_uuid *lane, const struct ph_lane_marks *marks,
                 struct ph_error *err) PH_MUST_USE;

/* Applies a plan of one statement. */
int ph_lane_write_values(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned count,
                         struct ph_error *err) PH_MUST_USE;
#define ph_lane_write(db, err, stmt, ...)                     \
    ph_lane_write_values(                                     \
        (db), (stmt), (const struct ph_value[]){__VA_ARGS__}, \
        (unsigned)(sizeof((const struct ph_value[]){__VA_ARGS__}) / sizeof(struct ph_value)), (err))

/* ---- log.c ---- */

struct ph_lane_ids {
    PH_ARRAY(struct ph_uuid) all;
};

/* The segment number of a lane's requests. */
enum { PH_LANE_REQUESTS = -1 };

/* Returns the partition key of a segment. */
struct ph_uuid ph_lane_segment(const struct ph_uuid *lane, int64_t number);

/* Lists IDS in SEGMENT. IS_EVERYWHERE: waits for a quorum of every datacenter. */
int ph_lane_log_write(struct ph_db *db, const struct ph_uuid *segment, const struct ph_uuid *ids,
                      size_t count, bool is_everywhere, struct ph_error *err) PH_MUST_USE;
/* Appends the lane's unfinished messages to PENDING, and the finished ones that its log still lists to DONE, which may
 * be NULL. IS_LOCAL: the lane belongs to the caller's datacenter. */
int ph_lane_log_read(struct ph_db *db, const struct ph_lane *lane, bool is_local, struct ph_lane_ids *pending,
                     struct ph_lane_ids *done, struct ph_error *err) PH_MUST_USE;
/* Deletes the segments FROM to TO, inclusive. */
int ph_lane_log_delete(struct ph_db *db, const struct ph_uuid *lane, int64_t from, int64_t to,
                       struct ph_error *err) PH_MUST_USE;
/* Sorts by time and removes duplicates. */
void ph_lane_ids_sort(struct ph_lane_ids *ids);

/* ---- message_row.c ---- */

struct ph_lane_message {
    struct ph_uuid id;
    bool exists;
    struct ph_uuid owner;
    int64_t owner_us; /* the timestamp of `owner` */
    struct ph_bytes record;
};

/* The number of messages that callers read or write in one step. */
enum { PH_LANE_BATCH = 128 };

/* Reads COUNT messages, at most PH_LANE_BATCH, into OUT_MESSAGES. Their records are allocated from ARENA. */
int ph_lane_messages_read(struct ph_db *db, const struct ph_uuid *ids, size_t count, struct ph_arena *arena,
                          struct ph_lane_message *out_messages, struct ph_error *err) PH_MUST_USE;
/* Adds the deletion of a message to PLAN, and marks it as finished in SEGMENT unless that is NULL. */
void ph_lane_message_remove(struct ph_plan *plan, const struct ph_uuid *id, const struct ph_uuid *segment);
/* Does the same for any number of messages, and waits. */
int ph_lane_messages_delete(struct ph_db *db, const struct ph_uuid *ids, size_t count,
                            const struct ph_uuid *segment, struct ph_error *err) PH_MUST_USE;

static inline size_t ph_lane_batch_size(size_t at, size_t count)
{
    return count - at < PH_LANE_BATCH ? count - at : PH_LANE_BATCH;
}

#endif
