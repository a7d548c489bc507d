/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A range of keys, read slice by slice where Cassandra refuses to read it at once.
 *
 * A node gives up a read that meets more than tombstone_failure_threshold deleted rows before its page is full, and would do so
 * until they are gc_grace_seconds old. Where users delete all they fetch that is no accident but the usual state of a table. So what
 * was refused is cut into up to 32 slices, and of those again what is refused. Slices follow each other without a gap, and go on
 * behind the last row that came: the reader sees the rows that one read would have shown, in their order.
 *
 * A walk has two ranges: of tokens, and of keys within each partition. The second is cut only where the first is down to one token.
 * Of rows that have both keys alike (a message twice in one mailbox) those behind the end of a page may be passed over.
 *
 * Pure: who asks Cassandra is rows.c.
 */
#ifndef PH_DB_CASSANDRA_SLICES_H
#define PH_DB_CASSANDRA_SLICES_H

#include "db/cassandra/cql.h"
#include "db/value.h"

/* Numbers or TimeUUIDs: those behind AFTER, up to LAST. */
struct ph_slice {
    struct ph_value after;
    struct ph_value last;
};

struct ph_sliced_range {
    struct ph_slice whole;
    struct ph_slice slice; /* what to ask for */
    struct ph_value
        passed; /* set by the reader: the key of the last row that came of this slice; null: none did */
};

/* All zero: there is no range, and nothing to cut. */
struct ph_slices {
    unsigned count;
    struct ph_sliced_range ranges[PH_CQL_RANGES_MAX];
};

/* One more range, whose first slice is all of it. A bound that is null is the lowest or highest there is. */
void ph_slices_add(struct ph_slices *slices, bool is_uuid, struct ph_value after, struct ph_value last);
/* The slice was refused: makes it a part of what is left of it. False: there is no smaller one. */
bool ph_slices_narrow(struct ph_slices *slices);
/* The slice was read: makes it the next. False: it was the last. */
bool ph_slices_next(struct ph_slices *slices);

#endif
