/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the driver provides to the implementation of a repair.
 */
#ifndef PH_TASK_REPAIR_PRIVATE_H
#define PH_TASK_REPAIR_PRIVATE_H

#include "mailbox/cluster/reconcile.h"
#include "task/long_walk.h"
#include "task/repair/repair.h"

/* One run of a repair. It is the first member of the repair's own state. */
struct ph_repair_run {
    const struct ph_repair *repair;
    const struct ph_repair_options *options;
    struct ph_repair_counts *counts;
    struct ph_long_walk walk; /* the current pass, its start position and the rate limit */
    unsigned pass_count;
    int64_t token;       /* of the last row read */
    int64_t after_token; /* the scan covers the tokens above this one, */
    int64_t last_token;  /* up to this one */
    bool is_past_range;
    unsigned recheck_ms;
    uint8_t *suspects;
    size_t suspect_count;
    size_t suspects_max;
    uint64_t suspected_ms; /* when the last suspect was added */
};

/* Records that the scan has reached a row with TOKEN. If a checkpoint is due, verifies all earlier rows and saves it.
 * The scan must return any result other than PH_OK: that is also how it ends at the end of its token range. */
int ph_repair_advance(struct ph_repair_run *run, int64_t token, struct ph_error *err) PH_MUST_USE;
/* Copies SUSPECT to the list, which must not be full. */
void ph_repair_add_suspect(struct ph_repair_run *run, const void *suspect);
/* Copies SUSPECT to the list, and verifies the list if that fills it. */
int ph_repair_suspect(struct ph_repair_run *run, const void *suspect, struct ph_error *err) PH_MUST_USE;
/* Waits until the newest suspect is recheck_ms old, verifies all suspects and empties the list. */
int ph_repair_verify(struct ph_repair_run *run, struct ph_error *err) PH_MUST_USE;
/* Counts FINDING and passes it to the caller of the run. */
int ph_repair_report(struct ph_repair_run *run, const struct ph_repair_finding *finding,
                     struct ph_error *err) PH_MUST_USE;

/* A suspect has waited, so no write of it is in flight any more. */
static inline unsigned ph_repair_reconcile_flags(const struct ph_repair_run *run)
{
    return PH_RECONCILE_MAY_WAIT | PH_RECONCILE_EVERYWHERE | PH_RECONCILE_OVERRIDE |
           (run->options->is_dry_run ? PH_RECONCILE_DRY_RUN : 0U);
}

#endif
