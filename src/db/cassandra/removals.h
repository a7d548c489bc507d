/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Content that is removed behind its plan, where there are several datacenters (docs/adr/0014).
 *
 * Content may go when no mailbox has its message, and a copy may have been made in any datacenter: so all are asked (level
 * EVERYWHERE), and no deletion may wait for that, nor fail with the link. Such statements are taken out of their plan and run some
 * seconds later, side by side, each again and again until all datacenters answer for it. Their first parameter is the message.
 *
 * They wait in memory, 200,000 at most for their first try and as many for another.
 * What is lost there is content that nothing refers to (task/repair/orphans.h), never mail.
 *
 * Threads: any. Blocking: only ph_cassandra_removals_free.
 */
#ifndef PH_DB_CASSANDRA_REMOVALS_H
#define PH_DB_CASSANDRA_REMOVALS_H

#include "db/cassandra/engine.h"

int ph_cassandra_removals_new(struct ph_cassandra *engine, struct ph_cassandra_removals **out_removals,
                              struct ph_error *err) PH_MUST_USE;
/* Tries what waits once, for some seconds at most. No other plan is under way. */
void ph_cassandra_removals_free(struct ph_cassandra_removals **removals);

/* Whether the statements of PLAN that ask every datacenter are to be left out of it. */
bool ph_cassandra_removals_are_put_off(const struct ph_cassandra *engine, const struct ph_plan *plan);
/* The rest of PLAN is done: those are copied. */
void ph_cassandra_removals_add(struct ph_cassandra_removals *removals, const struct ph_plan *plan);
/* Whether PLAN is made of what was put off. */
bool ph_cassandra_removals_own(const struct ph_plan *plan);
uint64_t ph_cassandra_removals_waiting(struct ph_cassandra_removals *removals);

#endif
