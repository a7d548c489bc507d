/* SPDX-License-Identifier: Apache-2.0 */
/* The operation `erase` (docs/tasks/erasure.md), and what its files share. */
#ifndef PH_ADMIN_OPERATIONS_ERASE_H
#define PH_ADMIN_OPERATIONS_ERASE_H

#include "admin/operations/functions.h"
#include "db/erase.h"
#include "task/long_walk.h"

ph_operation_run ph_op_erase;

enum ph_erase_state {
    PH_ERASE_DONE, /* reported as pending in a dry run */
    PH_ERASE_DELAYED,
    PH_ERASE_KEPT, /* by design, until it expires */
    PH_ERASE_LEFT, /* until the administrator acts */
};

struct ph_erasure {
    struct ph_operation *op;
    bool is_dry_run;
    bool is_forced;
    uint64_t source_ms; /* as in admin/health/erasure_state.h; 0 unless the store is a backup's copy */
    unsigned rows_per_second;
    unsigned age_hours;
    struct ph_erase_pace pace;
    const char *place;  /* that is being erased */
    unsigned left;      /* items in that state */
    bool is_incomplete; /* the store itself keeps dead data */

    /* Of erase.c. */
    struct ph_long_walk walk;
    bool has_holds;
    uint64_t read_bytes;
    uint64_t waiting_since_ms; /* 0: not waiting */
    bool has_reported_wait;
};

/* Adds an item about the current place to the report. */
int ph_erasure_report(struct ph_erasure *erasure, enum ph_erase_state state, const char *format, ...)
    PH_PRINTF(3, 4) PH_MUST_USE;

/* Reports whether the store is a mirror or a backup's copy, which gets its removals from its source. */
bool ph_erasure_is_of_copy(const struct ph_erasure *erasure);

/* erase_queue.c */
int ph_erasure_report_queue(struct ph_erasure *erasure) PH_MUST_USE;

/* erase_local.c and erase_cluster.c: the work that depends on the engine. */
int ph_erasure_run_local(struct ph_erasure *erasure) PH_MUST_USE;
int ph_erasure_run_cluster(struct ph_erasure *erasure) PH_MUST_USE;

#endif
