/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All connections of a pool, their deadlines, and how many each address has. One lock for both; it is taken twice
 * in the life of a connection and by the sweep. An IPv6 peer is counted by its /64, which is what one customer
 * has.
 */
#include <stdlib.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "net/descriptors.h"
#include "net/guest.h"
#include "net/net-private.h"

enum { TABLE_SIZE = 4096 };

struct ph_address_count {
    struct ph_map_node node;
    uint8_t key[16];
    unsigned count;
    unsigned admitted; /* of these, how many have logged in */
};

void ph_registry_init(struct ph_pool *pool)
{
    pool->descriptors_max = ph_incoming_descriptors();
    ph_map_init(&pool->addresses, TABLE_SIZE);
    ph_rand_fill(&ph_rand_system, &pool->address_hash_key, sizeof pool->address_hash_key);
}

void ph_registry_fini(struct ph_pool *pool)
{
    ph_map_fini(&pool->addresses, free);
    ph_map_fini(&pool->users, free);
}

static void key_of(const struct ph_address *address, uint8_t out_key[16])
{
    memcpy(out_key, address->ip, 16);
    if (!ph_address_is_ipv4(address)) {
        memset(out_key + 8, 0, 8);
    }
}

/* Keyed, so that nobody can choose addresses that fall into one chain. */
static uint32_t hash_of(const struct ph_pool *pool, const uint8_t key[16])
{
    return ph_hash_keyed(&pool->address_hash_key, ph_bytes_of(key, 16));
}

static bool has_address(const void *item, const void *key)
{
    const struct ph_address_count *entry = item;
    return memcmp(entry->key, key, sizeof entry->key) == 0;
}

void ph_pool_set_trusted(struct ph_pool *pool, const struct ph_networks *networks)
{
    pool->trusted_networks = networks;
}

bool ph_pool_trusts(const struct ph_pool *pool, const struct ph_address *peer)
{
    return ph_networks_include(pool->trusted_networks, peer);
}

struct ph_owners ph_pool_owners_of(const struct ph_pool *pool, const struct ph_address *peer,
                                   struct ph_id user)
{
    const struct ph_hash_key *key = &pool->address_hash_key;
    const bool is_exempt = ph_address_is_here(peer) || ph_pool_trusts(pool, peer);
    return ph_owners_of(is_exempt ? 0 : ph_hash_keyed(key, ph_address_client(peer)),
                        ph_id_is_set(user) ? ph_hash_keyed(key, user.text) : 0);
}

static const char *count_locked(struct ph_pool *pool, struct ph_conn *conn)
{
    conn->pollable.owners = ph_pool_owners_of(pool, &conn->peer, PH_NO_ID);
    if (conn->peer.family != PH_ADDRESS_IP || conn->is_counted || ph_pool_trusts(pool, &conn->peer)) {
        return NULL;
    }
    uint8_t key[16];
    key_of(&conn->peer, key);
    const uint32_t hash = hash_of(pool, key);
    struct ph_address_count *entry = ph_map_find(&pool->addresses, hash, has_address, key);
    if (entry == NULL) {
        entry = ph_zalloc(sizeof *entry);
        memcpy(entry->key, key, sizeof key);
        ph_map_add(&pool->addresses, &entry->node, hash);
    }
    entry->count++;
    conn->is_counted = true;
    unsigned max = pool->options.connections_per_address_max;
    if (max != 0 && entry->count > max) {
        return "too many connections from this address";
    }
    max = pool->options.unauthenticated_per_address_max;
    return max != 0 && entry->count - entry->admitted > max
               ? "too many unauthenticated connections from this address"
               : NULL;
}

/* Returns NULL if CONN is not counted for its address. */
static struct ph_address_count *count_of(const struct ph_pool *pool, const struct ph_conn *conn)
{
    uint8_t key[16];
    key_of(&conn->peer, key);
    return conn->is_counted ? ph_map_find(&pool->addresses, hash_of(pool, key), has_address, key) : NULL;
}

bool ph_conn_admit_user(struct ph_conn *conn, struct ph_id user)
{
    struct ph_pool *pool = conn->listener->pool;
    if (pool->options.connections_per_user_max == 0 && pool->options.unauthenticated_per_address_max == 0) {
        return true;
    }
    pthread_mutex_lock(&pool->list_lock);
    ph_registry_release_user(pool, conn);
    const bool is_admitted = ph_user_count_take(pool, user, &conn->user_count);
    struct ph_address_count *entry = count_of(pool, conn);
    if (is_admitted && entry != NULL) {
        entry->admitted++;
        conn->is_admitted = true;
    }
    pthread_mutex_unlock(&pool->list_lock);
    return is_admitted;
}

void ph_registry_release_user(struct ph_pool *pool, struct ph_conn *conn)
{
    ph_user_count_drop(pool, &conn->user_count);
    if (conn->is_admitted) {
        struct ph_address_count *entry = count_of(pool, conn);
        if (entry != NULL) {
            entry->admitted--;
        }
        conn->is_admitted = false;
    }
}

static void uncount_locked(struct ph_pool *pool, struct ph_conn *conn)
{
    ph_registry_release_user(pool, conn);
    if (!conn->is_counted) {
        return;
    }
    struct ph_address_count *entry = count_of(pool, conn);
    if (entry != NULL && --entry->count == 0) {
        ph_map_remove(&pool->addresses, &entry->node);
        free(entry);
    }
    conn->is_counted = false;
}

const char *ph_registry_change_address(struct ph_pool *pool, struct ph_conn *conn,
                                       const struct ph_address *peer)
{
    pthread_mutex_lock(&pool->list_lock);
    uncount_locked(pool, conn);
    conn->peer = *peer;
    const char *refusal = count_locked(pool, conn);
    pthread_mutex_unlock(&pool->list_lock);
    free(conn->peer_text);
    conn->peer_text = NULL;
    return refusal;
}

static void link_locked(struct ph_pool *pool, struct ph_conn *conn)
{
    conn->id = ++pool->next_id;
    conn->next = pool->connections;
    conn->previous = &pool->connections;
    if (conn->next != NULL) {
        conn->next->previous = &conn->next;
    }
    pool->connections = conn;
    ph_registry_schedule(pool, atomic_load(&conn->deadline_ms));
}

int ph_registry_add_client(struct ph_pool *pool, struct ph_conn *conn)
{
    int result = PH_OK;
    pthread_mutex_lock(&pool->list_lock);
    if (ph_pool_refuses_clients(pool)) {
        result = PH_EBUSY;
    } else if (pool->client_count >= pool->options.clients_max) {
        result = PH_ELIMIT;
    } else {
        link_locked(pool, conn);
        pool->client_count++;
    }
    pthread_mutex_unlock(&pool->list_lock);
    return result;
}

/* Above the limits. HTTP gets only half, so that its clients cannot lock out the admin socket. */
enum { OPERATOR_CONNECTIONS = 16, OPERATOR_GUESTS = OPERATOR_CONNECTIONS / 2 };

static bool lacks_descriptors(const struct ph_pool *pool, unsigned extra_connections)
{
    const unsigned each = pool->options.has_front ? 2 : 1;
    return (pool->connection_count * each) + pool->guest_descriptors >
           pool->descriptors_max + (extra_connections * each);
}

bool ph_guest_take_descriptor(struct ph_pool *pool, bool is_for_operators)
{
    pthread_mutex_lock(&pool->list_lock);
    pool->guest_descriptors++;
    const bool fits = !lacks_descriptors(pool, is_for_operators ? OPERATOR_GUESTS : 0);
    pthread_mutex_unlock(&pool->list_lock);
    return fits;
}

void ph_guest_return_descriptor(struct ph_pool *pool)
{
    pthread_mutex_lock(&pool->list_lock);
    pool->guest_descriptors--;
    pthread_mutex_unlock(&pool->list_lock);
}

const char *ph_registry_add(struct ph_pool *pool, struct ph_conn *conn)
{
    pthread_mutex_lock(&pool->list_lock);
    link_locked(pool, conn);
    pool->connection_count++;
    pool->accepted++;
    /* An operator must be able to list and close the connections of a full server. */
    const unsigned extra = conn->listener->options.service->is_for_operators ? OPERATOR_CONNECTIONS : 0;
    const bool is_full =
        pool->connection_count > pool->options.connections_max + extra || lacks_descriptors(pool, extra);
    const char *trouble = is_full ? "too many connections" : NULL;
    /* Behind a proxy the address is not known yet. */
    if (trouble == NULL && !conn->listener->options.has_proxy_header) {
        trouble = count_locked(pool, conn);
    }
    pool->refused += trouble != NULL;
    pthread_mutex_unlock(&pool->list_lock);
    return trouble;
}

const char *ph_registry_count_address(struct ph_pool *pool, struct ph_conn *conn)
{
    pthread_mutex_lock(&pool->list_lock);
    const char *trouble = count_locked(pool, conn);
    pool->refused += trouble != NULL;
    pthread_mutex_unlock(&pool->list_lock);
    return trouble;
}

void ph_registry_remove(struct ph_pool *pool, struct ph_conn *conn)
{
    pthread_mutex_lock(&pool->list_lock);
    uncount_locked(pool, conn);
    *conn->previous = conn->next;
    if (conn->next != NULL) {
        conn->next->previous = conn->previous;
    }
    if (ph_conn_is_outgoing(conn)) {
        pool->client_count--;
    } else {
        pool->connection_count--;
    }
    pthread_mutex_unlock(&pool->list_lock);
}

void ph_registry_schedule(struct ph_pool *pool, uint64_t at_ms)
{
    uint64_t known_ms = atomic_load(&pool->sweep_at_ms);
    while (at_ms != 0 && at_ms < known_ms &&
           !atomic_compare_exchange_weak(&pool->sweep_at_ms, &known_ms, at_ms)) {
    }
}

/* A time that is stored during the walk is either read here, or scheduled after the reset: all these accesses are
 * sequentially consistent. */
void ph_registry_sweep(struct ph_pool *pool, uint64_t now_ms, bool is_shutdown)
{
    if (!is_shutdown && now_ms < atomic_load(&pool->sweep_at_ms)) {
        return;
    }
    pthread_mutex_lock(&pool->list_lock);
    atomic_store(&pool->sweep_at_ms, UINT64_MAX);
    for (struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        uint64_t deadline = atomic_load(&conn->deadline_ms);
        bool is_late = deadline != 0 && now_ms >= deadline;
        ph_wake_tick(conn, now_ms);
        ph_registry_schedule(pool, deadline);
        ph_registry_schedule(pool, atomic_load(&conn->tick_at_ms));
        if (is_late || is_shutdown) {
            ph_conn_ask_close(conn, is_shutdown ? PH_CLOSE_SHUTDOWN : PH_CLOSE_TIMEOUT);
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
}

void ph_registry_break(struct ph_pool *pool)
{
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        shutdown(conn->pollable.fd, SHUT_RDWR);
    }
    pthread_mutex_unlock(&pool->list_lock);
}
