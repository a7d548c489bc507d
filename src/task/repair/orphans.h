/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes content that no message refers to, from a store that several nodes write to: what was put for a plan whose
 * outcome nobody learnt, by a process that was killed, or what the last two messages of a shared blob gave up at once in two
 * datacenters. It takes room and does no other harm.
 *
 * Nothing says from a blob to its messages, so all messages are read first, as a quorum of every datacenter has them,
 * into a filter that forgets none (task/id_filter.h); then all content. What is not in the filter and older than the
 * grace age is doubted. A while later all messages are read again, and what is doubted and still not named by any is removed. A
 * message is there all the time that anything refers to its content, or takes less than that while to appear.
 *
 * Content is gone through in portions, a second look behind each; an interrupted run goes on behind the last portion.
 *
 * Threads: any; on several nodes at once it only costs reading. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_ORPHANS_H
#define PH_TASK_ORPHANS_H

#include "task/repair/repair.h"

/* Indexes of ph_repair_counts.rows. */
enum { PH_ORPHANS_MESSAGE_ROWS, PH_ORPHANS_BLOBS };

/* Retries for a minute after a transient failure, such as an unreachable datacenter. */
extern const struct ph_repair ph_repair_orphans;

#endif
