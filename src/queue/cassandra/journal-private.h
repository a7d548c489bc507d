/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state that the files of the Cassandra journal share. docs/adr/0017-outbound-lanes.md explains the protocol.
 *
 * A server runs three threads, so that none delays another: the heartbeat, maintenance (takeovers and checkpoints), and the
 * requests of other processes. Only the maintenance thread replaces a server's lane or starts a segment. A brief process
 * opens a lane when it first adds a message, and runs only the heartbeat. A server with sending off has a lane only for
 * quarantined mail: it opens one when it first holds a message, or at its start if its previous run left one open.
 */
#ifndef PH_QUEUE_CASSANDRA_JOURNAL_PRIVATE_H
#define PH_QUEUE_CASSANDRA_JOURNAL_PRIVATE_H

#include "base/map.h"
#include "base/periodic.h"
#include "queue/cassandra/tables.h"
#include "queue/journal.h"

enum ph_lane_state {
    PH_LANE_NONE,
    PH_LANE_OWNED,
    PH_LANE_FENCED, /* another process has claimed or released it; it is never used again */
};

/* What this process has observed of a lane. */
struct ph_lane_watch {
    struct ph_map_node node;
    struct ph_uuid id;
    int64_t heartbeat;
    uint64_t since_ms; /* monotonic; when that value was first read */
    bool has_changed;
};

/* A message of this lane. */
struct ph_lane_member {
    struct ph_map_node node;
    struct ph_uuid id;
    uint64_t staged_ms; /* monotonic; its content is being written ahead of its plan. 0 otherwise */
};

struct ph_lane_journal {
    struct ph_journal base;
    struct ph_queue *queue;
    const struct ph_queue_options *options;
    struct ph_db *db;
    unsigned tick_ms;
    uint64_t takeover_ms;
    struct ph_periodic *heartbeat;
    struct ph_periodic *maintenance;
    struct ph_periodic *requests;
    pthread_mutex_t opening; /* serializes the first use of a lane that is opened on demand */

    pthread_mutex_t lock; /* of the members up to the next section */
    enum ph_lane_state state;
    struct ph_uuid lane;
    bool is_claiming;
    uint64_t renewed_mono_us; /* when the last successful heartbeat began; 0 for never */
    uint64_t renewed_real_us;
    int64_t heartbeats;
    struct ph_lanes lanes;  /* as the last heartbeat read them */
    uint64_t lanes_read_ms; /* monotonic; when that read began */
    struct ph_map watches;
    struct ph_map members;
    int64_t segment;
    struct ph_uuid segment_key;
    uint64_t segment_rows;
    unsigned adding;            /* plans in flight */
    struct ph_lane_ids garbage; /* messages to delete */
    uint64_t complained_ms;

    /* The maintenance thread's. */
    int64_t oldest_segment;
    int64_t first_segment;
    uint64_t checkpoint_due_ms;
    struct ph_lane_ids declined; /* lanes with mail to send, if sending is off */
    bool must_withdraw;          /* the lane's row may still show a claim */

    /* The request thread's. */
    struct ph_uuid request_lane;
    struct ph_uuid last_request;
    uint64_t last_request_ms;
};

/* Leases and timeouts use the system's clock, whichever clock the schedule uses. */
static inline uint64_t ph_lane_now_ms(void)
{
    return ph_mono_ms(&ph_clock_system);
}

static inline bool ph_lane_is_local(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    return strcmp(lane->datacenter, journal->options->datacenter) == 0;
}

/* Reports whether the last heartbeat is older than the takeover time by the wall clock. For commands, which cannot watch. */
static inline bool ph_lane_is_stale(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    return (int64_t)ph_real_us(&ph_clock_system) - lane->heartbeat_us >= (int64_t)journal->takeover_ms * 1000;
}

/* ---- journal.c ---- */

/* Opens the lane and starts its threads, unless that was done. */
int ph_lane_begin(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;
/* Logs a failure of background work, at a limited rate. */
void ph_lane_complain(struct ph_lane_journal *journal, const char *step, const struct ph_error *err);

/* ---- lease.c ---- */

int ph_lane_open(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;
/* Reports whether an earlier run of this server has left a lane open. */
int ph_lane_find_previous(struct ph_lane_journal *journal, bool *out_is_found,
                          struct ph_error *err) PH_MUST_USE;
/* Hands the lane to the other servers. */
int ph_lane_release(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;
int ph_lane_heartbeat_step(void *ctx, struct ph_error *err);
bool ph_lane_has_lease(struct ph_lane_journal *journal);
/* Reports whether the lane is owned, with or without a lease. OUT_LANE may be NULL. */
bool ph_lane_is_owned(struct ph_lane_journal *journal, struct ph_uuid *out_lane);
/* Reads all lanes. PH_EUNAVAILABLE if they show that this process has lost its own, which is then fenced. */
int ph_lane_verify(struct ph_lane_journal *journal, struct ph_lanes *lanes, struct ph_error *err) PH_MUST_USE;
/* Reports whether this process has seen no change in LANE's heartbeat for long enough. The caller holds the lock. */
bool ph_lane_is_silent(const struct ph_lane_journal *journal, const struct ph_lane *lane);

/* ---- members.c; the caller holds the lock ---- */

struct ph_lane_member *ph_lane_member_find(struct ph_lane_journal *journal, const struct ph_uuid *id);
struct ph_lane_member *ph_lane_member_add(struct ph_lane_journal *journal, const struct ph_uuid *id);
void ph_lane_member_remove(struct ph_lane_journal *journal, const struct ph_uuid *id);

/* ---- writes.c and content.c: operations of queue/journal.h ---- */

/* The positions of the parameters of PH_STMT_LANE_MESSAGE_PUT. */
enum { PH_LANE_PUT_ID, PH_LANE_PUT_CHUNK, PH_LANE_PUT_DATA, PH_LANE_PUT_RECORD, PH_LANE_PUT_OWNER };
/* Content of more chunks than this is written ahead of its plan, so that it is never in memory as a whole. */
enum { PH_LANE_PLAN_CHUNKS = 8 };

int ph_lane_add(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                struct ph_error *err);
int ph_lane_update(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                   struct ph_error *err);
int ph_lane_remove(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                   struct ph_error *err);
int ph_lane_put_content(struct ph_journal *base, struct ph_plan *plan, const struct ph_uuid *id,
                        const struct ph_blob_content *content, struct ph_error *err);
int ph_lane_read_content(struct ph_journal *base, const struct ph_uuid *id, uint64_t size, uint64_t offset,
                         struct ph_buf *out, struct ph_error *err);

/* ---- listing.c ---- */

int ph_lane_list(struct ph_journal *base, const struct ph_uuid *after, unsigned max, ph_journal_each *each,
                 void *ctx, struct ph_error *err);
int ph_lane_get(struct ph_journal *base, const struct ph_uuid *id, ph_journal_each *each, void *ctx,
                struct ph_error *err);

/* ---- requests.c and act.c ---- */

int ph_lane_requests_step(void *ctx, struct ph_error *err);
/* Acts on a message of this process's lane. */
int ph_lane_act_here(struct ph_lane_journal *journal, const struct ph_uuid *id, struct ph_queue_change change,
                     struct ph_error *err) PH_MUST_USE;

/* A request to the server of another lane. */
struct ph_lane_request {
    struct ph_uuid lane;
    struct ph_queue_change change;
    size_t count;
    struct ph_uuid messages[PH_LANE_BATCH];
    struct ph_uuid id;   /* set by ph_lane_request_post */
    uint64_t expires_ms; /* monotonic; from then on, no server can read it. 0: it was not written */
    bool is_answered;
    int results[PH_LANE_BATCH];
    struct ph_error reason; /* of the last failure */
};
int ph_lane_request_post(struct ph_lane_journal *journal, struct ph_lane_request *request,
                         struct ph_error *err) PH_MUST_USE;
/* Reads the answer, if there is one. Posts the request again if the server has skipped it. */
int ph_lane_request_poll(struct ph_lane_journal *journal, struct ph_lane_request *request,
                         struct ph_error *err) PH_MUST_USE;

int ph_lane_act(struct ph_journal *base, const struct ph_uuid *id, struct ph_queue_change change,
                struct ph_error *err);
void ph_lane_act_each(struct ph_journal *base, const struct ph_uuid *ids, size_t count,
                      struct ph_queue_change change, int *out_results, struct ph_error *err);

/* ---- takeover.c and checkpoint.c: on the maintenance thread ---- */

/* Takes over one lane, if any is due. Sets *OUT_PAUSE_MS if the next attempt should come sooner than usual. */
int ph_lane_take_over(struct ph_lane_journal *journal, unsigned *out_pause_ms,
                      struct ph_error *err) PH_MUST_USE;
/* Starts a new segment, if that is due. */
int ph_lane_checkpoint(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;
/* Deletes the messages whose plan failed. Also called when the journal closes. */
int ph_lane_collect_garbage(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;
/* Deletes one closed lane that no datacenter needs any more. */
int ph_lane_purge(struct ph_lane_journal *journal, struct ph_error *err) PH_MUST_USE;

#endif
