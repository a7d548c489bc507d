/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an operator can see and do with the lanes of the outbound queue on Cassandra. A lane is the share of the queue that
 * one run of one process owns.
 *
 * Threads: any. Both functions block. PH_EINVALID: the store is not Cassandra.
 */
#ifndef PH_QUEUE_CASSANDRA_LANES_H
#define PH_QUEUE_CASSANDRA_LANES_H

#include "queue/queue.h"

struct ph_queue_lane {
    struct ph_uuid id;
    const char *server;
    const char *datacenter;
    const char *state; /* "active", "silent", "released", "assigned" or "moved" */
    uint64_t messages; /* at the last heartbeat */
    uint64_t heartbeat_us;
    bool is_local; /* of this datacenter */
};

/* LANE is valid during the call. Any result but PH_OK ends the walk and is returned. */
typedef int ph_queue_lane_each(const struct ph_queue_lane *lane, void *ctx, struct ph_error *err);

/* Lists the lanes that are not closed, oldest first. */
int ph_queue_lanes_list(struct ph_queue *queue, ph_queue_lane_each *each, void *ctx,
                        struct ph_error *err) PH_MUST_USE;

/* Assigns all lanes of DATACENTER to the servers of this process's datacenter, which take them over in the background. Sets
 * *OUT_COUNT to the number of open lanes among them. PH_ENOTFOUND: it has no lanes. PH_EBUSY: one of its servers is running. */
int ph_queue_lanes_assign(struct ph_queue *queue, const char *datacenter, unsigned *out_count,
                          struct ph_error *err) PH_MUST_USE;

#endif
