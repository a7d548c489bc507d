/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A congestion window: how many requests work that can wait may have under way at a service that others need too. It grows by one with every
 * answer that comes in time, and is halved by one that does not: a failure, or twice the time of the quickest. So a far service is not taken for a busy one.
 *
 * Threads: one at a time.
 */
#ifndef PH_BASE_WINDOW_H
#define PH_BASE_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

struct ph_window {
    /* The caller's. */
    unsigned min;
    unsigned max;
    uint64_t harmless_us; /* what takes no longer is in time */
    unsigned size;        /* to begin with */

    uint64_t quickest_us; /* 0: none yet */
    uint64_t halved_us;
};

/* Of requests that were sent together at SENT_US and were all answered at NOW_US, by a clock that does not jump. Those that were under way when the
 * window was halved do not halve it again. */
void ph_window_answered(struct ph_window *window, uint64_t sent_us, uint64_t now_us, bool has_failed);

#endif
