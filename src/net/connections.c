/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections as whoever operates the server sees them: who is there, closing some, closing all in an orderly way.
 *
 * All of it reads the pool's list under its lock and never touches what belongs to a connection's owner. Idle time and octets are
 * the kernel's own figures (tcp(7), TCP_INFO), so that no session keeps any for it.
 */
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "net/credentials.h"
#include "net/front/link.h"
#include "net/guest.h"
#include "net/net-private.h"

enum { DRAIN_CLOSES_MAX = 100 }; /* a round: their clients turn to the other servers, all at once */

static bool is_session(const struct ph_conn *conn)
{
    return !conn->listener->options.service->is_for_operators && !ph_conn_is_outgoing(conn);
}

/* ---- The list ---- */

static struct ph_id user_of(const struct ph_guest *guest)
{
    return ph_id_stored(ph_bytes_str(guest->user_id));
}

/* OUT has what its owner knows; the rest is the kernel's. */
static void ask_kernel(int fd, struct ph_id user, struct ph_connection *out)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    bool is_known =
        out->peer.family == PH_ADDRESS_IP && getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0;
    out->idle_ms = is_known ? (int64_t)info.tcpi_last_data_recv : -1;
    out->octets_in = is_known ? (int64_t)info.tcpi_bytes_received : -1;
    out->octets_out = is_known ? (int64_t)info.tcpi_bytes_sent : -1;
    snprintf(out->user_id, sizeof out->user_id, "%.*s", (int)user.text.len,
             ph_id_is_set(user) ? (const char *)user.text.ptr : "");
}

static void describe(struct ph_conn *conn, uint64_t now_s, struct ph_connection *out)
{
    *out = (struct ph_connection){
        .id = conn->id,
        .protocol = conn->listener->options.service->name,
        .peer = conn->peer,
        .has_tls = atomic_load_explicit(&conn->has_tls, memory_order_relaxed),
        .age_s = (uint32_t)(now_s - conn->since_s),
    };
    ask_kernel(ph_link_is_active(conn) ? conn->front->client_fd : conn->pollable.fd, conn->user, out);
}

static void describe_guest(const struct ph_guest *guest, uint64_t now_s, struct ph_connection *out)
{
    *out = (struct ph_connection){
        .id = guest->id,
        .protocol = guest->protocol,
        .peer = guest->peer,
        .has_tls = guest->has_tls,
        .age_s = now_s - guest->since_s,
    };
    ask_kernel(guest->fd, user_of(guest), out);
}

unsigned ph_pool_connections(struct ph_pool *pool, uint64_t before, struct ph_connection *out, unsigned max)
{
    unsigned count = 0;
    uint64_t now_s = ph_mono_ms(pool->options.clock) / 1000U;
    pthread_mutex_lock(&pool->list_lock);
    struct ph_conn *conn = pool->connections;
    const struct ph_guest *guest = pool->guests;
    while (count < max && (conn != NULL || guest != NULL)) {
        if (conn == NULL || (guest != NULL && guest->id > conn->id)) {
            if (guest->id < before && !guest->is_for_operators) {
                describe_guest(guest, now_s, &out[count++]);
            }
            guest = guest->next;
        } else {
            if (conn->id < before && is_session(conn)) {
                describe(conn, now_s, &out[count++]);
            }
            conn = conn->next;
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
    return count;
}

void ph_pool_users(struct ph_pool *pool, void (*each)(struct ph_id user, void *ctx), void *ctx)
{
    pthread_mutex_lock(&pool->list_lock);
    for (const struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        if (ph_id_is_set(conn->user) && is_session(conn)) {
            each(conn->user, ctx);
        }
    }
    for (const struct ph_guest *guest = pool->guests; guest != NULL; guest = guest->next) {
        if (ph_id_is_set(user_of(guest)) && !guest->is_for_operators) {
            each(user_of(guest), ctx);
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
}

void ph_pool_credentials(struct ph_pool *pool, const char *prefix,
                         void (*each)(uint64_t id, const char *rest, void *ctx), void *ctx)
{
    const size_t len = strlen(prefix);
    pthread_mutex_lock(&pool->list_lock);
    for (const struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        if (ph_id_is_set(conn->user) && strncmp(ph_conn_credential(conn), prefix, len) == 0) {
            each(conn->id, ph_conn_credential(conn) + len, ctx);
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
}

unsigned ph_pool_close_sessions(struct ph_pool *pool, uint64_t id, struct ph_id user, const char *credential)
{
    unsigned count = 0;
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        bool is_it = id != 0 ? conn->id == id : ph_id_is_set(user) && ph_id_eq(conn->user, user);
        if (is_it && is_session(conn) &&
            (credential == NULL || strcmp(credential, ph_conn_credential(conn)) == 0)) {
            ph_conn_ask_close(conn, PH_CLOSE_OPERATOR);
            count++;
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
    return count;
}

unsigned ph_pool_close_connections(struct ph_pool *pool, uint64_t id, struct ph_id user)
{
    unsigned count = ph_pool_close_sessions(pool, id, user, NULL);
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_guest *guest = pool->guests; guest != NULL; guest = guest->next) {
        bool is_it = id != 0 ? guest->id == id : ph_id_is_set(user) && ph_id_eq(user_of(guest), user);
        if (is_it && !guest->is_for_operators) {
            guest->is_unwanted = true;
            shutdown(guest->fd, SHUT_RD);
            count++;
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
    return count;
}

void ph_pool_watch_users(struct ph_pool *pool, const struct ph_user_watch *watch)
{
    atomic_store(&pool->user_watch, watch);
}

/* ---- The drain ---- */

void ph_pool_drain(struct ph_pool *pool, unsigned delay_ms, unsigned timeout_ms)
{
    uint64_t close_ms = ph_mono_ms(pool->options.clock) + delay_ms;
    atomic_store(&pool->drain_close_ms, close_ms);
    atomic_store(&pool->drain_end_ms, close_ms + timeout_ms);
    atomic_store(&pool->is_draining, true);
}

bool ph_pool_is_draining(const struct ph_pool *pool)
{
    return atomic_load(&pool->is_draining);
}

bool ph_pool_is_closing(const struct ph_pool *pool)
{
    return atomic_load(&pool->has_closed_listeners);
}

static struct ph_drain_count count_open(struct ph_pool *pool)
{
    struct ph_drain_count count = {0};
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_conn *conn = pool->connections; conn != NULL; conn = conn->next) {
        count.sessions += is_session(conn);
        count.deliveries += atomic_load(&conn->close_request) == PH_CLOSE_PROTECTED;
    }
    pthread_mutex_unlock(&pool->list_lock);
    return count;
}

bool ph_pool_is_drained(struct ph_pool *pool, struct ph_drain_count *out_left)
{
    bool is_over = atomic_load(&pool->is_stopping);
    *out_left = is_over ? (struct ph_drain_count){atomic_load(&pool->drain_left),
                                                  atomic_load(&pool->drain_deliveries_left)}
                        : count_open(pool);
    return is_over;
}

static void close_listeners(struct ph_pool *pool)
{
    for (struct ph_listener *listener = pool->listeners;
         listener != NULL && !atomic_load(&pool->has_closed_listeners); listener = listener->next) {
        if (!listener->options.service->is_for_operators) {
            ph_listener_close(listener);
        }
    }
    atomic_store(&pool->has_closed_listeners, true);
}

/* Those at rest alone, each swapped out of it: nobody has it, or will begin anything with it. */
static void end_resting(struct ph_pool *pool)
{
    unsigned count = 0;
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_conn *conn = pool->connections; conn != NULL && count < DRAIN_CLOSES_MAX;
         conn = conn->next) {
        unsigned char at_rest = PH_CLOSE_AT_REST;
        if (is_session(conn) &&
            atomic_compare_exchange_strong(&conn->close_request, &at_rest, 1 + PH_CLOSE_SHUTDOWN)) {
            ph_conn_interrupt(conn, false);
            count++;
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
}

bool ph_drain_round(struct ph_pool *pool, uint64_t now_ms)
{
    bool is_closing = now_ms >= atomic_load(&pool->drain_close_ms);
    if (is_closing) {
        close_listeners(pool);
        end_resting(pool);
    }
    bool nobody_comes = atomic_load(&pool->accepting) == 0; /* else the next round sees who that is */
    const bool is_late = now_ms >= atomic_load(&pool->drain_end_ms);
    struct ph_drain_count left = count_open(pool);
    if (is_closing && (is_late || (left.sessions + left.deliveries == 0 && nobody_comes))) {
        /* A delivery that sent its final dot now would have only the grace period of the stop for the reply. */
        atomic_store(&pool->refuses_protection, true);
        left = count_open(pool);
    }
    atomic_store(&pool->drain_left, left.sessions);
    atomic_store(&pool->drain_deliveries_left, left.deliveries);
    return is_closing && atomic_load(&pool->refuses_protection) &&
           (is_late || (left.sessions + left.deliveries == 0 && nobody_comes));
}
