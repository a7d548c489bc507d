/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the counters of Apache James true again, which tell its users how many messages a mailbox has and how many are unseen, and its
 * lists of those that are unseen or marked deleted. In a keyspace that is shared with it both count along, and neither waits for that; we ourselves
 * count what is there.
 *
 * What seems wrong is counted again some time later. Only a difference that has stayed the same is one: the counters are changed by it, so
 * that what comes and goes meanwhile counts too. It is told as repaired once it was looked at again.
 *
 * Threads: any; not on several nodes at once. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_RECOMPUTE_COUNTERS_H
#define PH_TASK_RECOMPUTE_COUNTERS_H

#include "store/mailbox/counter.h"

struct ph_recompute_counters_finding {
    struct ph_uuid mailbox;
    struct ph_james_counters counted;
    struct ph_james_counters true_ones;
    uint64_t looked_us; /* when it was counted first */
    uint64_t misplaced; /* messages that its lists of the unseen and the deleted have wrongly, or lack */
    bool is_fixed;
};

struct ph_recompute_counters_counts {
    uint64_t mailboxes;
    uint64_t messages; /* in their lists */
    uint64_t found;
    uint64_t fixed;
    double part; /* how much of all is behind it, from 0 to 1 */
};

struct ph_recompute_counters_options {
    struct ph_db *db;
    const struct ph_clock *clock;
    bool is_dry_run;
    unsigned rows_per_second; /* 0: as fast as it goes */
    uint64_t within_ms;       /* faster where it would take longer than that; 0: never */
    /* Each may be NULL. What they return that is not PH_OK ends the task. */
    int (*found)(const struct ph_recompute_counters_finding *finding, void *ctx, struct ph_error *err);
    int (*went_on)(const struct ph_recompute_counters_counts *counts, void *ctx,
                   struct ph_error *err); /* every second or so */
    void *ctx;
};

/* PH_EINVALID: nobody else has the store. */
int ph_recompute_counters_check(const struct ph_recompute_counters_options *options,
                                struct ph_error *err) PH_MUST_USE;
/* The same. */
int ph_recompute_counters_run(const struct ph_recompute_counters_options *options,
                              struct ph_recompute_counters_counts *out_counts,
                              struct ph_error *err) PH_MUST_USE;

#endif
