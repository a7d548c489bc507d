/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/admission.h"

#include <stdlib.h>

#include "base/mem.h"

enum {
    INITIAL_LIMIT = 128,
    SLOW_MIN_US = 50 * 1000,
    BULK_SHARE = 4, /* a bulk lane may always have one request in flight for so many interactive ones */
};

static const struct {
    unsigned limit_min;
    unsigned max_divisor;     /* of cassandra.requests_max */
    unsigned timeout_divisor; /* gives the latency that counts as slow */
} lane_settings[PH_ADMISSION_LANES] = {
    [0] = {16, 1, 10},
    [PH_ADMISSION_BULK] = {8, 4, 100},
    [PH_ADMISSION_REMOTE] = {16, 2, 4},
    [PH_ADMISSION_REMOTE | PH_ADMISSION_BULK] = {8, 4, 10},
};

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

void ph_admission_init(struct ph_admission *admission, unsigned in_flight_max, unsigned waiting_max,
                       unsigned timeout_ms)
{
    *admission = (struct ph_admission){.in_flight_max = in_flight_max,
                                       .waiting_max = waiting_max,
                                       .timeout_us = timeout_ms * UINT64_C(1000)};
    for (unsigned i = 0; i < PH_ADMISSION_LANES; i++) {
        struct ph_admission_lane *lane = &admission->lanes[i];
        const uint64_t slow_us = admission->timeout_us / lane_settings[i].timeout_divisor;
        lane->limit_max = (in_flight_max + lane_settings[i].max_divisor - 1) / lane_settings[i].max_divisor;
        lane->limit_min = smaller(lane_settings[i].limit_min, lane->limit_max);
        lane->limit = smaller(INITIAL_LIMIT, lane->limit_max);
        lane->slow_us = slow_us > SLOW_MIN_US ? slow_us : SLOW_MIN_US;
    }
}

void ph_admission_fini(struct ph_admission *admission)
{
    for (unsigned i = 0; i < PH_ADMISSION_LANES; i++) {
        free((void *)admission->lanes[i].heap);
    }
}

/* ---- The queue of a lane: a binary heap ---- */

static bool precedes(const struct ph_admission_item *a, const struct ph_admission_item *b)
{
    return a->operation != b->operation ? a->operation < b->operation : a->sequence < b->sequence;
}

void ph_admission_queue(struct ph_admission *admission, struct ph_admission_item *item)
{
    struct ph_admission_lane *lane = &admission->lanes[item->lane];
    if (lane->waiting == lane->capacity) {
        lane->capacity = lane->capacity == 0 ? 64 : 2 * lane->capacity;
        lane->heap = (struct ph_admission_item **)ph_realloc(
            (void *)lane->heap, lane->capacity * sizeof(struct ph_admission_item *));
    }
    item->sequence = admission->sequence++;
    admission->waiting++;
    size_t at = lane->waiting++;
    for (; at > 0 && precedes(item, lane->heap[(at - 1) / 2]); at = (at - 1) / 2) {
        lane->heap[at] = lane->heap[(at - 1) / 2];
    }
    lane->heap[at] = item;
}

static struct ph_admission_item *pop(struct ph_admission *admission, struct ph_admission_lane *lane)
{
    struct ph_admission_item *first = lane->heap[0];
    struct ph_admission_item *last = lane->heap[--lane->waiting];
    admission->waiting--;
    size_t at = 0;
    for (size_t child = 1; child < lane->waiting; child = (2 * at) + 1) {
        child += child + 1 < lane->waiting && precedes(lane->heap[child + 1], lane->heap[child]) ? 1 : 0;
        if (!precedes(lane->heap[child], last)) {
            break;
        }
        lane->heap[at] = lane->heap[child];
        at = child;
    }
    lane->heap[at] = last;
    return first;
}

/* ---- Places ---- */

static bool has_place(const struct ph_admission *admission, unsigned index)
{
    const struct ph_admission_lane *lane = &admission->lanes[index];
    const unsigned interactive = admission->lanes[index & ~(unsigned)PH_ADMISSION_BULK].in_flight;
    return admission->in_flight < admission->in_flight_max &&
           (lane->in_flight < lane->limit || lane->in_flight < interactive / BULK_SHARE);
}

static void take_place(struct ph_admission *admission, struct ph_admission_lane *lane)
{
    lane->in_flight++;
    admission->in_flight++;
}

enum ph_admission_verdict ph_admission_enter(struct ph_admission *admission, struct ph_admission_item *item,
                                             bool has_begun)
{
    struct ph_admission_lane *lane = &admission->lanes[item->lane];
    if (lane->waiting == 0 && has_place(admission, item->lane)) {
        take_place(admission, lane);
        return PH_ADMISSION_SEND;
    }
    /* Each lane has its own bound, so that a backlog of bulk work cannot get a delivery refused. */
    if (!has_begun && lane->waiting >= admission->waiting_max) {
        return PH_ADMISSION_REFUSED;
    }
    ph_admission_queue(admission, item);
    return PH_ADMISSION_QUEUED;
}

struct ph_admission_item *ph_admission_next(struct ph_admission *admission)
{
    static const unsigned order[] = {0, PH_ADMISSION_REMOTE, PH_ADMISSION_BULK,
                                     PH_ADMISSION_REMOTE | PH_ADMISSION_BULK};
    struct ph_admission_lane *chosen = NULL;
    for (unsigned i = 0; i < PH_ADMISSION_LANES && admission->waiting > 0; i++) {
        struct ph_admission_lane *lane = &admission->lanes[order[i]];
        /* A lane with nothing in flight goes first, or it would starve while requests_max is reached. */
        const bool is_better = chosen == NULL || (chosen->in_flight > 0 && lane->in_flight == 0);
        if (is_better && lane->waiting > 0 && has_place(admission, order[i])) {
            chosen = lane;
        }
    }
    if (chosen == NULL) {
        return NULL;
    }
    take_place(admission, chosen);
    return pop(admission, chosen);
}

/* ---- Adapting ---- */

static unsigned distance_of(unsigned lane)
{
    return (lane & PH_ADMISSION_REMOTE) != 0 ? 1 : 0;
}

/* The limit falls at most once in a round trip: requests that were sent before the last decrease say nothing about it. */
static void decrease(struct ph_admission_lane *lane, uint64_t sent_us, uint64_t now_us)
{
    if (sent_us >= lane->decreased_us) {
        const unsigned limit = lane->limit - ((lane->limit + 2) / 3);
        lane->limit = limit > lane->limit_min ? limit : lane->limit_min;
        lane->decreased_us = now_us;
    }
}

void ph_admission_leave(struct ph_admission *admission, unsigned lane, enum ph_admission_outcome outcome,
                        uint64_t sent_us, uint64_t now_us)
{
    struct ph_admission_lane *own = &admission->lanes[lane];
    const uint64_t latency_us = now_us - sent_us;
    if (outcome == PH_ADMISSION_ANSWERED) {
        admission->answered_us[distance_of(lane)] = now_us;
        if (distance_of(lane) == 0 && latency_us > admission->lanes[0].slow_us) {
            admission->congested_us = now_us;
        }
    }
    if (outcome == PH_ADMISSION_TIMED_OUT ||
        (outcome == PH_ADMISSION_ANSWERED && latency_us > own->slow_us)) {
        decrease(own, sent_us, now_us);
    } else if (outcome == PH_ADMISSION_ANSWERED && latency_us < own->slow_us / 2 && own->waiting > 0) {
        /* This doubles the limit in a round trip, which at worst doubles the latency. */
        own->limit = smaller(own->limit + 1, own->limit_max);
    }
    own->in_flight--;
    admission->in_flight--;
}

bool ph_admission_is_silent(const struct ph_admission *admission, unsigned lane, uint64_t now_us)
{
    return now_us >= admission->answered_us[distance_of(lane)] + (admission->timeout_us / 2);
}

bool ph_admission_is_congested(const struct ph_admission *admission, unsigned lane, uint64_t now_us)
{
    return admission->congested_us != 0 && now_us < admission->congested_us + admission->timeout_us &&
           !ph_admission_is_silent(admission, lane, now_us);
}

struct ph_admission_item *ph_admission_evict(struct ph_admission *admission, unsigned lane)
{
    for (unsigned i = 0; i < PH_ADMISSION_LANES; i++) {
        if (distance_of(i) == distance_of(lane) && admission->lanes[i].waiting > 0) {
            return pop(admission, &admission->lanes[i]);
        }
    }
    return NULL;
}
