/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the change log and the email index only in a keyspace where something reads them (docs/adr/0018-change-log.md).
 *
 * A keyspace that is created without a JMAP listener is idle: plans leave those statements out. The first process that needs the tables
 * records that in `settings`. Every process polls for it, starts to write, and says so in its presence row when its last plan without
 * them has ended. Once all have, the setting PH_CASSANDRA_DERIVED_COMPLETE is written, and readers trust the tables.
 * A process whose last poll is too old writes them, which is always safe.
 */
#ifndef PH_DB_CASSANDRA_DERIVED_H
#define PH_DB_CASSANDRA_DERIVED_H

#include <stdatomic.h>

#include "base/log.h"
#include "base/periodic.h"
#include "db/cassandra/keyspace.h"

struct ph_cassandra;

struct ph_cassandra_derived {
    atomic_uint_fast64_t idle_until_us; /* monotonic; 0: the tables are written */
    atomic_uint idle_plans;             /* in flight */
    unsigned unanimous_polls;           /* in a row, in which every process wrote the tables */
    struct ph_periodic *watch;          /* NULL: the tables were complete at the start */
};

/* Reports whether TEXT is a statement on one of these tables. */
bool ph_cassandra_derived_is_in(const char *text);

/* Takes over what `settings` said in a read that began at ASKED_US. */
void ph_cassandra_derived_note(struct ph_cassandra *engine, const struct ph_cassandra_derived_state *state,
                               uint64_t asked_us);

/* Reports whether a plan that begins now leaves the tables out. If so, ph_cassandra_derived_end_plan is owed. Any thread. */
bool ph_cassandra_derived_begin_plan(struct ph_cassandra_derived *derived);
void ph_cassandra_derived_end_plan(struct ph_cassandra_derived *derived);

/* Starts the job that does this process's part in turning the tables on. It ends when they are complete. */
int ph_cassandra_derived_watch(struct ph_cassandra *engine, struct ph_error *err) PH_MUST_USE;

/* Empties the tables and makes the keyspace idle. PH_EBUSY: a process has it open. Blocks. */
int ph_cassandra_derived_stop(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_error *err) PH_MUST_USE;

#endif
