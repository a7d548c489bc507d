/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an account has, in 1536 octets, however much that is: so short that a state can be it. Of two sketches the difference can be read, if it is not
 * too long: so any server tells what changed since a state, also one that never saw it, and nothing is written for it.
 *
 * It is an invertible Bloom lookup table (Eppstein and others, "What's the difference?", 2011). A message is put into four cells, by exclusive or; in the
 * difference what both have is gone, and a cell with one message alone says which, and frees others of it. Up to thirty entries are found nearly
 * always; a message that changed is two.
 */
#ifndef PH_JMAP_SKETCH_H
#define PH_JMAP_SKETCH_H

#include "base/buf.h"
#include "jmap/state/snapshots.h"

enum {
    PH_JMAP_SKETCH_ROWS = 4,
    PH_JMAP_SKETCH_COLUMNS = 16,
    PH_JMAP_SKETCH_CELL = PH_UUID_BYTES + 8, /* id, half of what is seen of it, check */
    PH_JMAP_SKETCH_MAX = PH_JMAP_SKETCH_ROWS * PH_JMAP_SKETCH_COLUMNS,
};

struct ph_jmap_sketch {
    uint8_t cells[PH_JMAP_SKETCH_ROWS][PH_JMAP_SKETCH_COLUMNS][PH_JMAP_SKETCH_CELL];
};

void ph_jmap_sketch_make(const struct ph_jmap_seen *list, size_t count, struct ph_jmap_sketch *out_sketch);
/* Of `what` the upper half counts. */
bool ph_jmap_sketch_has_same(const struct ph_jmap_seen *left, const struct ph_jmap_seen *right);
/* What one of them has and the other has not, PH_JMAP_SKETCH_MAX at most, by id, with the upper half of `what`. False: there is too much. Either may be anything
 * that a client says. */
bool ph_jmap_sketch_compare(const struct ph_jmap_sketch *left, const struct ph_jmap_sketch *right,
                            struct ph_jmap_seen *out_list, size_t *out_count);

#endif
