/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a store's last erasure, and the schedule that follows from it. Passes do not copy it. Blocking. */
#ifndef PH_ADMIN_ERASURE_STATE_H
#define PH_ADMIN_ERASURE_STATE_H

#include "admin/core/operations.h"

/* Times are Unix milliseconds; 0 means never. */
struct ph_erasure_state {
    uint64_t started_ms;  /* of the last erasure that removed all dead data from the store itself */
    uint64_t source_ms;   /* in a backup's copy: the started_ms of the source's erasure that it repeated */
    uint64_t complete_ms; /* the start of the last erasure that reported nothing as left */
    uint64_t wanted_ms;   /* when the first erasure became due */
};

int ph_erasure_state_get(struct ph_db *db, struct ph_erasure_state *out_state,
                         struct ph_error *err) PH_MUST_USE;
int ph_erasure_state_set(struct ph_db *db, const struct ph_erasure_state *state,
                         struct ph_error *err) PH_MUST_USE;

/* Reports whether there is a deadline, and half of it has passed since the last complete erasure. Records the first such time. */
bool ph_erasure_is_due(const struct ph_admin *admin);
/* Reports whether all of the deadline has passed since the last complete erasure, or without one since the first was due. */
bool ph_erasure_is_overdue(const struct ph_admin *admin);

#endif
