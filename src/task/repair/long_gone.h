/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What was expunged from a mailbox longer ago than a tombstone lives, in a store that several nodes write to: a message that is there
 * all the same has come back from a replica that missed its deletion.
 *
 * Profile lwt notes what is expunged, unless James may do it beside; profile deferred marks it. In the others nothing is known.
 * Threads: one at a time. Blocking: reads.
 */
#ifndef PH_TASK_LONG_GONE_H
#define PH_TASK_LONG_GONE_H

#include "base/clock.h"
#include "db/db.h"

struct ph_gone_range {
    uint64_t first;
    uint64_t last;
};

/* All zero: nothing is known. */
struct ph_long_gone {
    struct ph_gone_range *ranges; /* of UIDs, or keys; ascending, with nothing in common */
    size_t count;
    size_t room;
};

/* In place of what GONE had. */
int ph_long_gone_find(struct ph_long_gone *gone, struct ph_db *db, const struct ph_clock *clock,
                      const struct ph_uuid *mailbox, struct ph_error *err) PH_MUST_USE;
bool ph_long_gone_has(const struct ph_long_gone *gone, uint64_t uid);
void ph_long_gone_fini(struct ph_long_gone *gone);

#endif
