/* SPDX-License-Identifier: Apache-2.0 */
/* The faults of Cassandra, and the hooks with which the rest of the world lets replicas lose data. */
#ifndef SIM_WORLD_FAULTS_H
#define SIM_WORLD_FAULTS_H

#include "simulation/world/plan.h"

enum sim_fault {
    SIM_CUT,
    SIM_LAG,
    SIM_LONG_LAG,
    SIM_TIMEOUTS,
    SIM_STALL,
    SIM_NODE_DOWN,
    SIM_NODE_SLOW,
    SIM_FAULT_COUNT
};

/* Records the step in the history, so that a violation can name it. */
void sim_record_fault(const struct sim_step *step);
/* Returns the node that a step names, or 0. */
unsigned sim_node_of(const struct sim_step *step);
/* Begins or ends a fault. It has an effect until it was ended as often as it was begun. */
void sim_switch_fault(enum sim_fault fault, unsigned node, bool begins);
/* Runs the fault in the action's variant for the seconds in the step's first word. */
void sim_run_fault(const struct sim_step *step);

/* Applies the site's options to Cassandra. Call it before the servers start. */
void sim_prepare_store(void);
/* Returns the argument of `schema create --replication`. */
const char *sim_first_replication(void);
/* Reports whether the datacenter of SERVER was added. Until then the server cannot start. */
bool sim_has_datacenter(unsigned server);
/* Runs `schema COMMAND` with the configuration of SERVER. Returns whether it succeeds. */
bool sim_server_schema(unsigned server, const char *command);
/* Waits for calm before a wait of DURATION, and runs a repair if one is due. During an outage it lets the time pass itself instead, and
 * returns true. */
bool sim_begin_wait(int64_t duration);

#endif
