/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission control: decides how many requests are in flight to Cassandra, and which waiting request is sent next.
 *
 * A request belongs to one of four lanes: interactive or bulk, within the datacenter or across datacenters. Each lane has a
 * concurrency limit that grows while replies are fast and shrinks when they are slow. Bulk lanes give way at a lower latency, so
 * they yield to deliveries and logins. A cut link between datacenters affects only the lanes that cross it.
 *
 * Within a lane the oldest operation goes first, so work that has begun finishes before new work begins. A request is never dropped
 * for having waited. It fails only if the queue is full when its operation begins, or if Cassandra has stopped answering.
 *
 * Threads: none; the caller holds a lock. Blocking: no.
 */
#ifndef PH_DB_CASSANDRA_ADMISSION_H
#define PH_DB_CASSANDRA_ADMISSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum ph_admission_lane_bits { PH_ADMISSION_BULK = 1, PH_ADMISSION_REMOTE = 2, PH_ADMISSION_LANES = 4 };

/* A member of the request. */
struct ph_admission_item {
    uint64_t operation; /* lower is older */
    uint64_t sequence;  /* set when it is queued */
    unsigned lane;
};

struct ph_admission_lane {
    unsigned limit;
    unsigned limit_min;
    unsigned limit_max;
    unsigned in_flight;
    uint64_t slow_us;      /* a reply that takes longer lowers the limit */
    uint64_t decreased_us; /* when the limit was last lowered */
    struct ph_admission_item **heap;
    size_t waiting;
    size_t capacity;
};

struct ph_admission {
    struct ph_admission_lane lanes[PH_ADMISSION_LANES];
    unsigned in_flight_max;
    unsigned waiting_max;
    uint64_t timeout_us;
    unsigned in_flight;
    unsigned waiting;
    uint64_t sequence;
    uint64_t answered_us[2]; /* the last success: local, remote */
    uint64_t congested_us;   /* the last slow success of a local lane */
};

void ph_admission_init(struct ph_admission *admission, unsigned in_flight_max, unsigned waiting_max,
                       unsigned timeout_ms);
void ph_admission_fini(struct ph_admission *admission);

enum ph_admission_verdict { PH_ADMISSION_SEND, PH_ADMISSION_QUEUED, PH_ADMISSION_REFUSED };
/* HAS_BEGUN: an earlier request of the same operation was accepted, so this one is never refused. */
enum ph_admission_verdict ph_admission_enter(struct ph_admission *admission, struct ph_admission_item *item,
                                             bool has_begun);

/* Queues ITEM even if it could be sent. Call ph_admission_next afterwards. */
void ph_admission_queue(struct ph_admission *admission, struct ph_admission_item *item);

enum ph_admission_outcome {
    PH_ADMISSION_ANSWERED,
    PH_ADMISSION_TIMED_OUT,
    PH_ADMISSION_OTHER, /* not sent, or an error that says nothing about load */
};
/* Frees the place of a request of LANE that was sent at SENT_US. */
void ph_admission_leave(struct ph_admission *admission, unsigned lane, enum ph_admission_outcome outcome,
                        uint64_t sent_us, uint64_t now_us);

/* Returns the next waiting request that may be sent, and counts it as in flight. NULL: there is none. */
struct ph_admission_item *ph_admission_next(struct ph_admission *admission);

/* Reports whether Cassandra has answered nothing at the distance of LANE for half the request timeout. */
bool ph_admission_is_silent(const struct ph_admission *admission, unsigned lane, uint64_t now_us);
/* Reports whether Cassandra answers, but slowly. A timeout is then a sign of load, not of a failure. */
bool ph_admission_is_congested(const struct ph_admission *admission, unsigned lane, uint64_t now_us);
/* Removes and returns a request that waits at the distance of LANE, for the caller to fail. NULL: there is none. */
struct ph_admission_item *ph_admission_evict(struct ph_admission *admission, unsigned lane);

#endif
