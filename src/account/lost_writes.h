/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds that this datacenter lacks writes of another one, as after an outage that outlasted Cassandra's hints.
 *
 * Each datacenter writes two rows a minute. One is a probe, which is only ever read locally, so that nothing but a hint or a repair
 * replicates it. The other lists the probe, and is read from every datacenter. A listed probe that stays absent raises the problem
 * `lost-writes`, until it arrives. In a cluster with one datacenter, and in profile lwt, nothing is written.
 * A scan of `annotation` in every datacenter must skip the probes, because its read repair would copy them (cql_migrate.def).
 *
 * Threads: one at a time. Blocking: the store.
 */
#ifndef PH_ACCOUNT_LOST_WRITES_H
#define PH_ACCOUNT_LOST_WRITES_H

#include "account/account_state.h"
#include "base/problems.h"
#include "db/db.h"

enum { PH_HINT_WINDOW_SECONDS = 3 * 3600 }; /* Cassandra's default max_hint_window */

/* The owner sets the first four members, and zeroes the rest. */
struct ph_lost_writes {
    struct ph_account_states *states;
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_log *log;
    bool is_cut;
    uint64_t probed_s;      /* the key of the last probe that this process wrote */
    uint64_t compare_at_us; /* monotonic */
    uint64_t position_s;    /* the earlier probes have arrived; 0: not read yet */
    uint64_t stored_s;
};

/* Call it every ten seconds. IS_CONNECTED: every datacenter has just responded. */
int ph_lost_writes_check(struct ph_lost_writes *watch, bool is_connected, struct ph_error *err) PH_MUST_USE;

/* Returns 1 if a probe of another datacenter has not arrived, however new it is, and an error if a datacenter does not respond.
 * Any thread may call it. It costs one round trip between the datacenters. */
int ph_lost_writes_find(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* Returns when a repair last brought writes that were hours old, or 0. What was derived from a change log before that may lack them.
 * STATES may be NULL. Does not block. */
uint64_t ph_lost_writes_repaired_s(struct ph_account_states *states);

/* Returns PROBLEM, which is about writes that replicas lack from SINCE_US on, with the deadline for a repair added to its text in ARENA.
 * It becomes critical when less than a third of gc_grace_seconds is left. */
struct ph_problem ph_lost_writes_add_deadline(struct ph_db *db, struct ph_problem problem, uint64_t now_us,
                                              struct ph_arena *arena);

#endif
