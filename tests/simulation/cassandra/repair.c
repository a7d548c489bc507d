/* SPDX-License-Identifier: Apache-2.0 */
/* What leaves replicas empty, and the repair that fills them. */
#include <stdio.h>

#include "simulation/cassandra/cluster-private.h"
#include "simulation/cassandra/schema.h"

static int64_t incomplete_since = SIM_NEVER, repaired_at;

void cql_mark_incomplete(void)
{
    incomplete_since = incomplete_since == SIM_NEVER ? sim_now() : incomplete_since;
}

int64_t sim_cassandra_incomplete_since(void)
{
    return incomplete_since;
}

int64_t sim_cassandra_incomplete_until(void)
{
    return incomplete_since != SIM_NEVER ? SIM_NEVER : repaired_at;
}

static void stream(const struct cql_table *table, unsigned from, unsigned to)
{
    for (size_t i = 0; i < table->replicas[from].count; i++) {
        cql_apply(to, table->replicas[from].items[i]);
    }
}

/* Gives COUNT nodes from FIRST on the same data. */
static void merge(const struct cql_table *table, unsigned first, unsigned count)
{
    for (unsigned node = first + 1; node < first + count; node++) {
        stream(table, node, first);
    }
    for (unsigned node = first + 1; node < first + count; node++) {
        stream(table, first, node);
    }
}

bool sim_cassandra_repair(void)
{
    const unsigned all = (1U << cql_node_count()) - 1;
    if (cql_reachable_from(0, false) != all || cql_reachable_from(0, true) != all) {
        return false;
    }
    const struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL; i++) {
        merge(table, 0, table->is_system ? 1 : cql_node_count());
    }
    repaired_at = incomplete_since != SIM_NEVER ? sim_now() : repaired_at;
    incomplete_since = SIM_NEVER;
    return true;
}

void sim_cassandra_repair_each_datacenter(void)
{
    const unsigned count = sim_cassandra.nodes_per_datacenter;
    const struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL; i++) {
        for (unsigned node = 0; !table->is_system && node < cql_node_count(); node += count) {
            merge(table, node, count);
        }
    }
}

bool sim_cassandra_replace_node(unsigned node)
{
    const unsigned others = cql_nodes_of(cql_datacenter_of(node)) & ~(1U << node);
    if (__builtin_popcount(others) < 2 || incomplete_since != SIM_NEVER || cql_has_hints_for(others)) {
        return false;
    }
    struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL; i++) {
        if (!table->is_system) {
            cql_empty_replica(table, node);
        }
    }
    cql_mark_incomplete();
    return true;
}

void sim_cassandra_alter_replication(const char *keyspace)
{
    char text[256];
    const unsigned count = sim_cassandra.nodes_per_datacenter;
    (void)snprintf(
        text, sizeof text,
        "ALTER KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': '%u', 'dc2': '%u'}",
        keyspace, count, count);
    cql_define(text);
    cql_mark_incomplete();
}

static void keep_owned(cql_partitions *replica, unsigned position)
{
    size_t kept = 0;
    for (size_t i = 0; i < replica->count; i++) {
        if ((uint64_t)replica->items[i]->key.token % sim_cassandra.nodes_per_datacenter == position) {
            replica->items[kept++] = replica->items[i];
        } else {
            cql_partition_free(replica->items[i]);
        }
    }
    replica->count = kept;
}

/* So far every node has stored every row. The owner gets what its datacenter has, because it would have been the only quorum. */
void sim_cassandra_empty_new_replicas(void)
{
    const unsigned count = sim_cassandra.nodes_per_datacenter;
    struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL; i++) {
        for (unsigned node = 0; !table->is_system && node < cql_node_count(); node++) {
            if (node % count == 0) {
                merge(table, node, count);
            }
            keep_owned(&table->replicas[node], node % count);
            table->accepted[node].count = 0;
        }
    }
}

void sim_cassandra_add_datacenter(const char *keyspace)
{
    sim_cassandra.datacenters = SIM_DATACENTERS;
    sim_cassandra_alter_replication(keyspace);
}
