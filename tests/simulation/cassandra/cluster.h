/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulated Cassandra cluster, and its faults. Every node gets every write. Until it is configured, the cluster is
 * one node in dc1. Programs reach it through db/cassandra-driver/driver.h.
 */
#ifndef SIM_CASSANDRA_CLUSTER_H
#define SIM_CASSANDRA_CLUSTER_H

#include "base/buf.h"
#include "simulation/kernel/kernel.h"

struct sim_cassandra {
    unsigned datacenters;
    unsigned nodes_per_datacenter; /* node N is in datacenter N / nodes_per_datacenter */
    int64_t clock_offsets[SIM_DATACENTERS];

    /* Lower limits, with which little data reaches the paths for much data. 0: Cassandra's default. */
    unsigned page_rows;
    unsigned tombstones_max; /* for ranges in the tables that list messages */
    /* Is called for each "second-page" and "tombstone-failure". May be NULL. */
    void (*reach)(const char *path);

    /* Faults: */
    unsigned slow_nodes;      /* a bit for each node that applies writes up to 3 seconds late */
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
/* Reports whether the link was cut, or believed to be, at some time after TIME. */
bool sim_cassandra_was_cut_since(int64_t time);
/* Stores no hints for the rest of this outage of a node or of the link, as after max_hint_window. */
void sim_cassandra_drop_node_hints(unsigned node);
void sim_cassandra_drop_link_hints(void);
/* An outage that has lost its hints goes on until every fault that overlaps it has ended. */
bool sim_cassandra_drops_hints(void);
/* Returns the time until which faults have had an effect, or may still have one; SIM_NEVER while one lasts. */
int64_t sim_cassandra_disturbed_until(void);
/* The same for replicas that lack acknowledged writes, which no hint will bring; SIM_NEVER until a repair. */
int64_t sim_cassandra_incomplete_until(void);
/* Reports whether no request or write is under way, and no hint could be replayed. */
bool sim_cassandra_is_idle(void);
/* Compacts every table, which purges the tombstones that are older than gc_grace_seconds. */
void sim_cassandra_compact(void);

/* ---- Replicas that lack data ---- */

/* Returns when the first write was lost that no repair has restored, or SIM_NEVER. */
int64_t sim_cassandra_incomplete_since(void);
/* Merges all replicas, as `nodetool repair --full` does. Returns false, and does nothing, if a node cannot be reached. */
bool sim_cassandra_repair(void);
/* `nodetool repair -local` in each datacenter. */
void sim_cassandra_repair_each_datacenter(void);
/* Empties a node, unless that could lose a write that only it and a minority of its datacenter have. Returns whether it did. */
bool sim_cassandra_replace_node(unsigned node);
/* Gives KEYSPACE a replica on each node. */
void sim_cassandra_alter_replication(const char *keyspace);
/* Completes such a change from one replica: each partition stays only on the node that owned it. */
void sim_cassandra_empty_new_replicas(void);
/* Reports whether a live session still trusts a quorum. */
bool sim_cassandra_has_unaware_session(void);
/* Adds an empty datacenter to the cluster and to KEYSPACE. A repair stands for its rebuild. */
void sim_cassandra_add_datacenter(const char *keyspace);

/* ---- Looking into tables ---- */

/* Deletes one of TABLE's rows of messages on all replicas, as an operator can. Returns false if it has none. */
bool sim_cassandra_delete_row(const char *table, uint64_t choice);
/* Reports whether TABLE has a live row that was last written before TIME, and describes it in OUT. With NEEDS_VALUE, it skips
 * rows that have only their key. */
bool sim_cassandra_find_row_before(const char *table, int64_t time, bool needs_value, struct ph_buf *out);

#endif
