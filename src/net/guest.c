/* SPDX-License-Identifier: Apache-2.0 */
#include "net/guest.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/metric_ids.h"
#include "net/net-private.h"

/* Those of <netinet/tcp.h>, which cannot be included beside <linux/tcp.h>. */
enum { STATE_CLOSE = 7, STATE_CLOSE_WAIT = 8, STATE_LAST_ACK = 9 };

static void count(struct ph_pool *pool, const struct ph_guest *guest, unsigned what, uint64_t more)
{
    ph_metrics_count(pool->metrics, guest->protocol, what, more);
}

/* What came and went since the last time. */
static void count_octets(struct ph_pool *pool, struct ph_guest *guest, const struct tcp_info *info)
{
    uint64_t out = info->tcpi_bytes_sent - info->tcpi_bytes_retrans + info->tcpi_notsent_bytes;
    if (info->tcpi_bytes_received > guest->counted_in) {
        count(pool, guest, PH_COUNT_RECEIVED, info->tcpi_bytes_received - guest->counted_in);
        guest->counted_in = info->tcpi_bytes_received;
    }
    if (out > guest->counted_out) {
        count(pool, guest, PH_COUNT_SENT, out - guest->counted_out);
        guest->counted_out = out;
    }
}

static bool ask_kernel(const struct ph_guest *guest, struct tcp_info *out_info)
{
    socklen_t len = sizeof *out_info;
    *out_info = (struct tcp_info){0};
    return getsockopt(guest->fd, IPPROTO_TCP, TCP_INFO, out_info, &len) == 0;
}

/* Of a connection that its owner has shut down. */
static bool did_peer_close(const struct tcp_info *info)
{
    return info->tcpi_state == STATE_CLOSE_WAIT || info->tcpi_state == STATE_LAST_ACK ||
           info->tcpi_state == STATE_CLOSE;
}

static void begin_session(struct ph_pool *pool, struct ph_guest *guest)
{
    guest->is_session = true;
    count(pool, guest, PH_COUNT_SESSIONS, 1);
}

void ph_guest_enter(struct ph_pool *pool, struct ph_guest *guest)
{
    guest->since_s = ph_mono_ms(pool->options.clock) / 1000U;
    guest->user_id[0] = '\0';
    pthread_mutex_lock(&pool->list_lock);
    guest->id = ++pool->next_id;
    guest->next = pool->guests;
    guest->previous = &pool->guests;
    if (guest->next != NULL) {
        guest->next->previous = &guest->next;
    }
    pool->guests = guest;
    pthread_mutex_unlock(&pool->list_lock);
    if (!guest->has_tls) {
        begin_session(pool, guest);
    }
}

void ph_guest_secured(struct ph_pool *pool, struct ph_guest *guest, int version)
{
    count(pool, guest, PH_COUNT_TLS + (unsigned)ph_tls_outcome_of(version), 1);
    begin_session(pool, guest);
}

void ph_guest_leave(struct ph_pool *pool, struct ph_guest *guest, enum ph_close_reason reason)
{
    struct tcp_info info;
    pthread_mutex_lock(&pool->list_lock);
    ph_user_count_drop(pool, &guest->user_count);
    *guest->previous = guest->next;
    if (guest->next != NULL) {
        guest->next->previous = guest->previous;
    }
    pthread_mutex_unlock(&pool->list_lock);
    bool is_known = ask_kernel(guest, &info);
    if (is_known) {
        count_octets(pool, guest, &info);
    }
    if (!guest->is_session) {
        count(pool, guest, PH_COUNT_TLS + PH_TLS_FAILED, 1);
        return;
    }
    if (guest->is_unwanted) {
        reason = PH_CLOSE_OPERATOR;
    } else if (reason == PH_CLOSE_SERVICE && is_known && did_peer_close(&info)) {
        reason = PH_CLOSE_PEER;
    }
    count(pool, guest, PH_COUNT_SESSION_ENDS + (unsigned)reason, 1);
}

void ph_guest_name(struct ph_pool *pool, struct ph_guest *guest, struct ph_id user,
                   const struct ph_address *peer)
{
    pthread_mutex_lock(&pool->list_lock);
    guest->peer = *peer;
    snprintf(guest->user_id, sizeof guest->user_id, "%.*s", (int)user.text.len, (const char *)user.text.ptr);
    pthread_mutex_unlock(&pool->list_lock);
}

bool ph_guest_admit_user(struct ph_pool *pool, struct ph_guest *guest, struct ph_id user)
{
    if (pool->options.connections_per_user_max == 0) {
        return true;
    }
    pthread_mutex_lock(&pool->list_lock);
    const bool is_admitted = ph_user_count_take(pool, user, &guest->user_count);
    pthread_mutex_unlock(&pool->list_lock);
    return is_admitted;
}

void ph_guest_refused(struct ph_pool *pool, const char *protocol, const struct ph_address *peer,
                      const char *why)
{
    struct ph_log_line line;
    char text[PH_ADDRESS_TEXT_MAX];
    pthread_mutex_lock(&pool->list_lock);
    pool->accepted++;
    pool->refused++;
    pthread_mutex_unlock(&pool->list_lock);
    if (why == NULL) {
        return;
    }
    ph_address_format(peer, text);
    ph_log_begin(&line, pool->options.log, PH_LOG_WARNING, "refused");
    ph_log_str(&line, "protocol", protocol);
    ph_log_str(&line, "remote", text);
    ph_log_str(&line, "reason", why);
    ph_log_end(&line);
}

void ph_guests_count(struct ph_pool *pool)
{
    pthread_mutex_lock(&pool->list_lock);
    for (struct ph_guest *guest = pool->guests; guest != NULL; guest = guest->next) {
        struct tcp_info info;
        if (ask_kernel(guest, &info)) {
            count_octets(pool, guest, &info);
        }
    }
    pthread_mutex_unlock(&pool->list_lock);
}
