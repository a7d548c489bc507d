/* SPDX-License-Identifier: Apache-2.0 */
/* What coordinators use of the cluster: its topology, replication and Paxos. A set of nodes has a bit for each. */
#ifndef SIM_CASSANDRA_CLUSTER_PRIVATE_H
#define SIM_CASSANDRA_CLUSTER_PRIVATE_H

#include "simulation/cassandra/request.h"

/* Cassandra's defaults. */
#define CQL_WRITE_TIMEOUT (2 * SIM_SECOND)
#define CQL_READ_TIMEOUT (5 * SIM_SECOND)

#define CQL_LATE_WRITE_MAX (20 * SIM_SECOND)

struct sim_random *cql_random(void);
void cql_disturb_until(int64_t time);
/* Counts something that keeps the cluster from being idle. CHANGE is 1 or -1. */
void cql_count_work(int change);

/* ---- Topology ---- */

unsigned cql_node_count(void);
unsigned cql_datacenter_of(unsigned node);
unsigned cql_nodes_of(unsigned datacenter);
int64_t cql_latency(unsigned from, unsigned to);
/* Returns the nodes that FROM can reach, or believes that it can. */
unsigned cql_reachable_from(unsigned from, bool as_believed);
/* Returns COUNT of the nodes in AMONG, or 0 if there are fewer. */
unsigned cql_pick(unsigned among, unsigned count, unsigned coordinator);
/* Returns nodes in AMONG that satisfy LEVEL, the nearest first, or 0. */
unsigned cql_quorum(enum ph_cql_consistency level, unsigned among, unsigned coordinator);

/* ---- Replication ---- */

/* What one request changes under one partition key, in all tables. A replica applies all of it or nothing. It is never freed. */
struct cql_mutation {
    cql_partitions updates;
    int64_t sent_at;
    unsigned acknowledged;
    /* Called when a node was added to those. May be NULL. */
    void (*on_acknowledged)(void *ctx);
    void *ctx;
};

/* Records that a replica lacks writes until the next repair. */
void cql_mark_incomplete(void);
/* Reports whether a hint waits for one of NODES. */
bool cql_has_hints_for(unsigned nodes);

/* Sends MUTATION to every node. If IS_LATE, one replica may get it at once, and the others get it after the write timeout. */
void cql_replicate(struct cql_mutation *mutation, unsigned coordinator, bool is_late);

/* ---- Paxos ---- */

/* One round on one key. NODES are a majority. */
struct cql_round {
    struct cql_table *table;
    struct cql_key key;
    unsigned coordinator;
    unsigned nodes;
};

/* Completes the previous round, and returns the ballot of this one, which is a timestamp. */
int64_t cql_paxos_prepare(const struct cql_round *round);
/* The nodes of the round accept UPDATE. Replicating it afterwards commits it. */
void cql_paxos_propose(const struct cql_round *round, struct cql_partition *update, int64_t ballot);
/* Records that NODE has applied the commit of UPDATE. */
void cql_paxos_learn(unsigned node, struct cql_partition *update);

#endif
