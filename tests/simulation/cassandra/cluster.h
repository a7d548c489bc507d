/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulated Cassandra cluster, and its faults. Every node has a replica of every row. Until it is configured, the cluster is
 * one node in dc1. Programs reach it through db/cassandra-driver/driver.h.
 */
#ifndef SIM_CASSANDRA_CLUSTER_H
#define SIM_CASSANDRA_CLUSTER_H

#include "simulation/kernel/kernel.h"

struct sim_cassandra {
    unsigned datacenters;
    unsigned nodes_per_datacenter; /* node N is in datacenter N / nodes_per_datacenter */
    int64_t clock_offsets[SIM_DATACENTERS];

    /* Faults: */
    int64_t replication_lag;  /* a write reaches another datacenter up to this much later */
    unsigned timeout_percent; /* such a write is applied at once, later or never */
    /* Bugs that test the checkers: */
    bool ignores_other_datacenters;    /* every consistency level is local */
    bool ignores_conditions;           /* every conditional write applies */
    const char *replace, *replacement; /* in the text of statements */

    /* Counts: */
    uint64_t requests;
    uint64_t conditional_requests; /* with serial reads */
    const char
        *last_invalid; /* the text of the last statement that was refused as invalid, with the reason */
    /* Gets a line for each request that has ended. May be NULL. */
    void (*trace)(const struct sim_process *client, const char *line);
};

extern struct sim_cassandra sim_cassandra;

void sim_cassandra_set_node(unsigned node, bool is_up);
/* Sets sim_network.is_cut. Nodes notice a change only after some seconds, and then replay their hints in any order. */
void sim_cassandra_set_cut(bool is_cut);
/* Returns the time until which faults have had an effect, or may still have one; SIM_NEVER while one lasts. */
int64_t sim_cassandra_disturbed_until(void);
/* The same for replicas that lack acknowledged writes, which no hint will bring; SIM_NEVER until a repair. */
int64_t sim_cassandra_incomplete_until(void);
/* Reports whether no request or write is under way, and no hint could be replayed. */
bool sim_cassandra_is_idle(void);
/* Compacts every table, which purges the tombstones that are older than gc_grace_seconds. */
void sim_cassandra_compact(void);

#endif
