/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes, the detection of their failures, consistency levels, replication and hints. */
#include <stdlib.h>

#include "base/mem.h"
#include "simulation/cassandra/cluster-private.h"
#include "simulation/cassandra/schema.h"

#define HINT_WINDOW (3 * SIM_HOUR) /* Cassandra's default */
#define DETECTION_MAX (12 * SIM_SECOND)
#define HINT_DELAY_MAX (10 * SIM_SECOND)
#define SLOW_WRITE_MAX (3 * SIM_SECOND)
enum { STREAM = 2000 };

struct sim_cassandra sim_cassandra = {.datacenters = 1, .nodes_per_datacenter = 1};

/* What has failed, and until when the other nodes have not noticed its last change. */
struct part {
    bool is_down;
    int64_t since, unnoticed_until;
    bool drops_hints;
};

/* A mutation on its way to one replica. */
struct delivery {
    struct cql_mutation *mutation;
    unsigned from, to;
    bool is_hint; /* nobody waits for it, and it commits no round of Paxos */
};

static struct {
    struct sim_random random;
    bool has_random;
    struct part nodes[CQL_NODES_MAX], link;
    PH_ARRAY(struct delivery) hints;
    int64_t disturbed_until;
    int under_way;
} cluster;

struct sim_random *cql_random(void)
{
    if (!cluster.has_random) {
        cluster.has_random = true;
        cluster.random = sim_stream(STREAM);
    }
    return &cluster.random;
}

void cql_count_work(int change)
{
    cluster.under_way += change;
}

/* ---- Topology ---- */

unsigned cql_node_count(void)
{
    return sim_cassandra.datacenters * sim_cassandra.nodes_per_datacenter;
}

unsigned cql_datacenter_of(unsigned node)
{
    return node / sim_cassandra.nodes_per_datacenter;
}

unsigned cql_nodes_of(unsigned datacenter)
{
    return ((1U << sim_cassandra.nodes_per_datacenter) - 1)
           << (datacenter * sim_cassandra.nodes_per_datacenter);
}

bool cql_node_is_up(unsigned node)
{
    return !cluster.nodes[node].is_down;
}

static bool is_down(const struct part *part, bool as_believed)
{
    return part->is_down != (as_believed && sim_now() < part->unnoticed_until);
}

unsigned cql_reachable_from(unsigned from, bool as_believed)
{
    unsigned nodes = 0;
    for (unsigned to = 0; to < cql_node_count(); to++) {
        const bool is_cut =
            cql_datacenter_of(from) != cql_datacenter_of(to) && is_down(&cluster.link, as_believed);
        nodes |= is_cut || is_down(&cluster.nodes[to], as_believed && to != from) ? 0 : 1U << to;
    }
    return nodes;
}

static bool can_reach(unsigned from, unsigned to)
{
    return cql_node_is_up(from) && (cql_reachable_from(from, false) >> to & 1) != 0;
}

bool cql_datacenter_is_up(unsigned datacenter)
{
    return (cql_reachable_from(datacenter * sim_cassandra.nodes_per_datacenter, false) &
            cql_nodes_of(datacenter)) != 0;
}

int64_t cql_clock(unsigned datacenter)
{
    return SIM_EPOCH + sim_now() + sim_cassandra.clock_offsets[datacenter];
}

int64_t cql_latency(unsigned from, unsigned to)
{
    return sim_latency(cql_datacenter_of(from), cql_datacenter_of(to));
}

void cql_disturb_until(int64_t time)
{
    cluster.disturbed_until = time > cluster.disturbed_until ? time : cluster.disturbed_until;
}

unsigned cql_pick(unsigned among, unsigned count, unsigned coordinator)
{
    unsigned picked = among & 1U << coordinator;
    const unsigned all = cql_node_count();
    const unsigned start = sim_below(cql_random(), all);
    for (unsigned i = 0; all > 0 && i < 2 * all && (unsigned)__builtin_popcount(picked) < count; i++) {
        const unsigned node = (start + i) % all;
        const bool is_its_turn = i >= all || cql_datacenter_of(node) == cql_datacenter_of(coordinator);
        picked |= is_its_turn ? among & 1U << node : 0;
    }
    return (unsigned)__builtin_popcount(picked) == count ? picked : 0;
}

unsigned cql_quorum(enum ph_cql_consistency level, unsigned among, unsigned coordinator)
{
    const unsigned local = among & cql_nodes_of(cql_datacenter_of(coordinator));
    const unsigned local_majority = sim_cassandra.nodes_per_datacenter / 2 + 1;
    unsigned nodes = 0;
    switch (sim_cassandra.ignores_other_datacenters ? PH_CQL_LOCAL_QUORUM : level) {
    case PH_CQL_ONE: return cql_pick(among, 1, coordinator);
    case PH_CQL_LOCAL_ONE: return cql_pick(local, 1, coordinator);
    case PH_CQL_QUORUM:
    case PH_CQL_SERIAL: return cql_pick(among, cql_node_count() / 2 + 1, coordinator);
    case PH_CQL_LOCAL_QUORUM:
    case PH_CQL_LOCAL_SERIAL: return cql_pick(local, local_majority, coordinator);
    case PH_CQL_ALL: return cql_pick(among, cql_node_count(), coordinator);
    case PH_CQL_EACH_QUORUM:
        for (unsigned datacenter = 0; datacenter < sim_cassandra.datacenters; datacenter++) {
            const unsigned picked = cql_pick(among & cql_nodes_of(datacenter), local_majority, coordinator);
            if (picked == 0) {
                return 0;
            }
            nodes |= picked;
        }
    }
    return nodes;
}

/* ---- Replication ---- */

static void acknowledge(void *ctx)
{
    struct delivery *delivery = ctx;
    struct cql_mutation *mutation = delivery->mutation;
    if (mutation->on_acknowledged != NULL && can_reach(delivery->to, delivery->from)) {
        mutation->acknowledged |= 1U << delivery->to;
        mutation->on_acknowledged(mutation->ctx);
    }
    free(delivery);
}

static void store_hint(struct delivery delivery)
{
    const struct part *failed =
        cluster.nodes[delivery.to].is_down ? &cluster.nodes[delivery.to] : &cluster.link;
    if (!failed->is_down || (!failed->drops_hints && sim_now() - failed->since < HINT_WINDOW)) {
        delivery.is_hint = true;
        ph_array_push(&cluster.hints, delivery);
    } else {
        cql_mark_incomplete();
    }
}

bool cql_has_hints_for(unsigned nodes)
{
    for (size_t i = 0; i < cluster.hints.count; i++) {
        if ((nodes >> cluster.hints.items[i].to & 1) != 0) {
            return true;
        }
    }
    return false;
}

/* A write that arrives after the timeout can only be a hint. A hint lasts for the shortest gc_grace_seconds of its tables. */
static bool has_expired(const struct delivery *delivery)
{
    const struct cql_mutation *mutation = delivery->mutation;
    const int64_t age = sim_now() - mutation->sent_at;
    bool is_too_old = false;
    for (size_t i = 0; i < mutation->updates.count; i++) {
        is_too_old |= age >= mutation->updates.items[i]->table->grace_s * SIM_SECOND;
    }
    return is_too_old && (delivery->is_hint || age > CQL_WRITE_TIMEOUT);
}

static void apply(const struct delivery *delivery)
{
    for (size_t i = 0; i < delivery->mutation->updates.count; i++) {
        struct cql_partition *update = delivery->mutation->updates.items[i];
        cql_apply(delivery->to, update);
        if (update->ballot != 0 && !delivery->is_hint) {
            cql_paxos_learn(delivery->to, update);
        }
    }
}

static void deliver(void *ctx)
{
    struct delivery *delivery = ctx;
    cluster.under_way--;
    if (!cql_node_is_up(delivery->to) ||
        !sim_is_reachable(cql_datacenter_of(delivery->from), cql_datacenter_of(delivery->to))) {
        store_hint(*delivery);
    } else if (!has_expired(delivery)) {
        apply(delivery);
        if (!delivery->is_hint) {
            sim_at(sim_now() + cql_latency(delivery->to, delivery->from), acknowledge, delivery);
            return;
        }
    }
    free(delivery);
}

static void send_to_replica(struct delivery delivery, int64_t delay)
{
    if (cql_datacenter_of(delivery.from) != cql_datacenter_of(delivery.to) &&
        sim_cassandra.replication_lag > 0) {
        delay += sim_between(cql_random(), 0, sim_cassandra.replication_lag);
    }
    if ((sim_cassandra.slow_nodes >> delivery.to & 1) != 0) {
        delay += sim_between(cql_random(), 0, SLOW_WRITE_MAX);
    }
    if (delay > 0) {
        cql_disturb_until(sim_now() + delay + sim_network.delay);
    }
    cluster.under_way++;
    sim_at(sim_now() + delay + cql_latency(delivery.from, delivery.to), deliver,
           memcpy(ph_alloc(sizeof delivery), &delivery, sizeof delivery));
}

void cql_replicate(struct cql_mutation *mutation, unsigned coordinator, bool is_late)
{
    const unsigned believed = cql_reachable_from(coordinator, true);
    const unsigned on_time = is_late ? sim_below(cql_random(), 2 * cql_node_count()) : 0;
    mutation->sent_at = sim_now();
    for (unsigned to = 0; to < cql_node_count(); to++) {
        const bool is_delayed = is_late && to != on_time;
        const struct delivery delivery = {mutation, coordinator, to, is_delayed};
        if ((believed >> to & 1) != 0) {
            send_to_replica(
                delivery, is_delayed ? sim_between(cql_random(), CQL_WRITE_TIMEOUT, CQL_LATE_WRITE_MAX) : 0);
        } else {
            store_hint(delivery);
        }
    }
}

static void replay_hints(void *ctx)
{
    (void)ctx;
    size_t kept = 0;
    for (size_t i = 0; i < cluster.hints.count; i++) {
        const struct delivery hint = cluster.hints.items[i];
        if (can_reach(hint.from, hint.to)) {
            send_to_replica(hint, sim_between(cql_random(), 1, HINT_DELAY_MAX));
        } else {
            cluster.hints.items[kept++] = hint;
        }
    }
    cluster.hints.count = kept;
}

/* ---- Faults ---- */

static void set_part(struct part *part, bool is_failed)
{
    if (part->is_down != is_failed) {
        /* A failure that was never noticed needs no time to be forgotten. */
        const int64_t delay =
            sim_now() < part->unnoticed_until ? 0 : sim_between(cql_random(), SIM_SECOND, DETECTION_MAX);
        *part = (struct part){is_failed, sim_now(), sim_now() + delay};
        cql_disturb_until(part->unnoticed_until + CQL_READ_TIMEOUT);
        sim_at(part->unnoticed_until + SIM_SECOND, replay_hints, NULL);
    }
}

void sim_cassandra_set_node(unsigned node, bool is_up)
{
    set_part(&cluster.nodes[node], !is_up);
}

void sim_cassandra_set_cut(bool is_cut)
{
    sim_network.is_cut = is_cut;
    set_part(&cluster.link, is_cut);
}

bool sim_cassandra_was_cut_since(int64_t time)
{
    return cluster.link.is_down || cluster.link.unnoticed_until > time;
}

void sim_cassandra_drop_node_hints(unsigned node)
{
    cluster.nodes[node].drops_hints = true;
}

void sim_cassandra_drop_link_hints(void)
{
    cluster.link.drops_hints = true;
}

bool sim_cassandra_drops_hints(void)
{
    bool drops = cluster.link.drops_hints;
    for (unsigned node = 0; node < cql_node_count(); node++) {
        drops |= cluster.nodes[node].drops_hints;
    }
    return drops;
}

int64_t sim_cassandra_disturbed_until(void)
{
    const bool is_whole = cql_reachable_from(0, false) == (1U << cql_node_count()) - 1;
    return is_whole && cluster.hints.count == 0 && sim_cassandra.replication_lag == 0 &&
                   sim_cassandra.timeout_percent == 0 && sim_cassandra.slow_nodes == 0
               ? cluster.disturbed_until
               : SIM_NEVER;
}

bool sim_cassandra_is_idle(void)
{
    bool is_idle = cluster.under_way == 0;
    for (size_t i = 0; is_idle && i < cluster.hints.count; i++) {
        is_idle = !can_reach(cluster.hints.items[i].from, cluster.hints.items[i].to);
    }
    return is_idle;
}

void sim_cassandra_compact(void)
{
    struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL; i++) {
        for (unsigned node = 0; !table->is_system && node < cql_node_count(); node++) {
            cql_compact(table, node, cql_clock(cql_datacenter_of(node)) / SIM_SECOND);
        }
    }
}
