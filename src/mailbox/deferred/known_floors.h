/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Floors of lists (store/cluster/list_floor.h) that this process has read lately. An older one is as true as the last, and costs reading alone: so who lists
 * all mailboxes of an account with every request does not ask each time from where on.
 *
 * Threads: any. Never blocks. Memory: up to 3 MiB.
 */
#ifndef PH_MAILBOX_KNOWN_FLOORS_H
#define PH_MAILBOX_KNOWN_FLOORS_H

#include "base/clock.h"
#include "store/cluster/list_floor.h"

struct ph_known_floors;

struct ph_known_floors *ph_known_floors_new(const struct ph_clock *clock);
void ph_known_floors_free(struct ph_known_floors **known);

/* False: it is to be read. What is kept is ARENA's. */
bool ph_known_floors_get(struct ph_known_floors *known, const struct ph_uuid *mailbox, struct ph_arena *arena,
                         struct ph_list_floor *out_floor);
void ph_known_floors_put(struct ph_known_floors *known, const struct ph_uuid *mailbox,
                         const struct ph_list_floor *floor);
/* There is a higher one; or it was of no use: Cassandra refused to read so much. */
void ph_known_floors_forget(struct ph_known_floors *known, const struct ph_uuid *mailbox);

#endif
