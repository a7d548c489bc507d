/* SPDX-License-Identifier: Apache-2.0 */
#include <xxhash.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/cassandra/cassandra.h"
#include "db/cassandra/engine.h"
#include "net/pool.h"

enum { CLOCK_ERROR_US = 1000 };

static size_t add_id(uint32_t *ids, size_t count, size_t max, const char *name)
{
    const uint32_t id = (uint32_t)XXH3_64bits(name, strlen(name));
    for (size_t i = 0; i < count; i++) {
        if (ids[i] == id) {
            return count;
        }
    }
    if (count < max) {
        ids[count++] = id;
    }
    return count;
}

size_t ph_cassandra_datacenters(struct ph_db *db, uint32_t *out_ids, size_t max)
{
    const struct ph_cql_session *session = ph_cassandra_session(db);
    const size_t capacity = ph_cql_nodes(session, NULL, 0);
    PH_LOCAL_HEAP struct ph_cql_node *nodes = ph_zalloc((capacity + 1) * sizeof *nodes);
    const size_t known = ph_cql_nodes(session, nodes, capacity);
    const size_t node_count = known < capacity ? known : capacity;
    size_t count = 0;
    for (size_t i = 0; i < node_count; i++) {
        count = nodes[i].is_asked ? add_id(out_ids, count, max, nodes[i].datacenter) : count;
    }
    for (size_t i = 0; i < node_count; i++) {
        count = add_id(out_ids, count, max, nodes[i].datacenter);
    }
    return count;
}

int ph_cassandra_poll_replication(struct ph_db *db, uint64_t *out_unsafe_us, struct ph_error *err)
{
    ph_pool_blocking_begin();
    const int result =
        ph_replication_watch_poll(&((struct ph_cassandra *)db)->replication, out_unsafe_us, err);
    ph_pool_blocking_end();
    return result;
}

/* The caller's reads may have been sent before the change was noticed. */
int ph_cassandra_check_source(struct ph_db *db, struct ph_error *err)
{
    uint64_t unsafe_us = 0;
    PH_TRY(ph_cassandra_poll_replication(db, &unsafe_us, err));
    return unsafe_us != 0 &&
                   ph_mono_us(&ph_clock_system) < unsafe_us + (db->request_timeout_ms * UINT64_C(2000))
               ? ph_fail(err, PH_EUNAVAILABLE, "the keyspace's replication has just been changed: try again")
               : PH_OK;
}

int64_t ph_cassandra_clock_offset_us(struct ph_db *db)
{
    const int64_t cluster_us = ph_cql_timestamp(ph_cassandra_session(db));
    const int64_t offset_us = cluster_us - (int64_t)ph_real_us(&ph_clock_system);
    return offset_us > -CLOCK_ERROR_US && offset_us < CLOCK_ERROR_US ? 0 : offset_us;
}
