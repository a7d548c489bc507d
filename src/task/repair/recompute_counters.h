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

#include "task/repair/repair.h"

extern const struct ph_repair ph_repair_counters;

#endif
