/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The other servers, and whether their notifications can replace polling.
 *
 * The heartbeat in a server's row travels like its mail. If datagrams arrive but the heartbeat stands still, replication is lagging,
 * and notifications come too early to be of use. After an outage of another datacenter its writes arrive late and unannounced, so
 * polling continues for as long as the outage lasted. For that, its servers are remembered after their rows expire.
 */
#include <stdio.h>

#include "mailbox/notify/notifier-private.h"

enum { REMEMBERED_MAX = 512 };
#define SECOND_US UINT64_C(1000000)
static const uint64_t LAG_US = 25 * SECOND_US;
static const uint64_t LIST_AGE_US = 15 * SECOND_US;
static const uint64_t CONNECT_US = 10 * SECOND_US; /* a new peer is not reported as unreachable before this */
static const uint64_t CATCH_UP_MAX_US = 600 * SECOND_US;
static const uint64_t REMEMBER_US = 86400 * SECOND_US;

struct ph_notifier_peer *ph_notifier_find_peer(struct ph_notifier *notifier, const struct ph_uuid *id)
{
    for (size_t i = 0; i < notifier->peers.count; i++) {
        if (ph_uuid_eq(&notifier->peers.items[i].row.id, id)) {
            return &notifier->peers.items[i];
        }
    }
    return NULL;
}

bool ph_notifier_peer_is_alive(const struct ph_notifier_peer *peer, uint64_t now_us)
{
    return peer->row.is_server && (peer->is_listed || (peer->link.heard_us != 0 &&
                                                       now_us - peer->link.heard_us < PH_LINK_SILENCE_US));
}

/* ---- The list ---- */

static void take_row(struct ph_notifier *notifier, const struct ph_node_row *row, uint64_t now_us)
{
    struct ph_notifier_peer *peer = ph_notifier_find_peer(notifier, &row->id);
    notifier->has_silent_writer |= !row->is_server;
    if (peer != NULL) {
        peer->renewed_us = row->heartbeat != peer->row.heartbeat ? now_us : peer->renewed_us;
        peer->row = *row;
        peer->is_listed = true;
    } else if (row->is_server) {
        struct ph_notifier_peer added = {.row = *row,
                                         .is_remote = strcmp(row->datacenter, notifier->self.datacenter) != 0,
                                         .is_listed = true,
                                         .added_us = now_us,
                                         .renewed_us = now_us};
        added.has_address = ph_udp_parse(row->address, &added.address);
        ph_link_init(&added.link, notifier->backlog);
        ph_array_push(&notifier->peers, added);
    }
}

void ph_notifier_update_peers(struct ph_notifier *notifier, const ph_node_rows *rows, uint64_t now_us)
{
    size_t kept = 0;
    notifier->listed_us = now_us;
    notifier->has_silent_writer = false;
    for (size_t i = 0; i < notifier->peers.count; i++) {
        notifier->peers.items[i].is_listed = false;
    }
    for (size_t i = 0; i < rows->count; i++) {
        if (!ph_uuid_eq(&rows->items[i].id, &notifier->self.id)) {
            take_row(notifier, &rows->items[i], now_us);
        }
    }
    for (size_t i = 0; i < notifier->peers.count; i++) {
        const struct ph_notifier_peer *peer = &notifier->peers.items[i];
        const bool may_return = peer->row.is_server && peer->is_remote &&
                                now_us - peer->renewed_us < REMEMBER_US &&
                                notifier->peers.count - i + kept <= REMEMBERED_MAX;
        if (ph_notifier_peer_is_alive(peer, now_us) || may_return) {
            notifier->peers.items[kept++] = *peer;
        } else {
            notifier->has_missed = true; /* its last changes */
        }
    }
    notifier->peers.count = kept;
}

/* ---- States ---- */

static enum ph_peer_state state_of(const struct ph_notifier_peer *peer, uint64_t now_us)
{
    if (!peer->has_address) {
        return PH_PEER_DISABLED;
    }
    if (!ph_link_is_current(&peer->link, now_us)) {
        return PH_PEER_UNREACHABLE;
    }
    return now_us - peer->renewed_us < LAG_US ? PH_PEER_REACHABLE : PH_PEER_LAGGING;
}

static void describe(const struct ph_notifier_peer *peer, enum ph_peer_state state, char *out, size_t size)
{
    if (state == PH_PEER_DISABLED) {
        snprintf(out, size, "server %.64s has cluster.notifications off", peer->row.hostname);
    } else if (state == PH_PEER_LAGGING) {
        snprintf(out, size, "writes of server %.64s do not arrive in this datacenter", peer->row.hostname);
    } else {
        snprintf(out, size, "server %.64s does not answer on UDP %.64s", peer->row.hostname,
                 peer->row.address);
    }
}

static void report(const struct ph_notifier *notifier, struct ph_notifier_peer *peer,
                   enum ph_peer_state state, uint64_t now_us)
{
    const struct ph_log *log = notifier->mailboxes->log;
    char problem[200];
    if (state == PH_PEER_REACHABLE && (peer->is_reported || peer->reachable_us == 0)) {
        peer->is_reported = false;
        ph_log_event(log, PH_LOG_INFO, "peer-reachable", "server %s at %s", peer->row.hostname,
                     peer->row.address);
    } else if (state != PH_PEER_REACHABLE && !peer->is_reported && now_us - peer->added_us >= CONNECT_US) {
        peer->is_reported = true;
        describe(peer, state, problem, sizeof problem);
        ph_log_event(log, PH_LOG_WARNING, "peer-unreachable", "%s; polling instead", problem);
    }
}

void ph_notifier_poll_until(struct ph_notifier *notifier, uint64_t until_us)
{
    notifier->poll_until_us = until_us > notifier->poll_until_us ? until_us : notifier->poll_until_us;
}

/* Returns whether the peer's changes are announced, or it makes none. */
static bool evaluate_peer(struct ph_notifier *notifier, struct ph_notifier_peer *peer, uint64_t now_us)
{
    if (!ph_notifier_peer_is_alive(peer, now_us)) {
        return true;
    }
    const enum ph_peer_state state = state_of(peer, now_us);
    report(notifier, peer, state, now_us);
    if (state != PH_PEER_REACHABLE) {
        return false;
    }
    const uint64_t outage_us = now_us - (peer->reachable_us == 0 ? peer->added_us : peer->reachable_us);
    if (peer->is_remote && outage_us > PH_LINK_SILENCE_US) {
        ph_notifier_poll_until(notifier,
                               now_us + (outage_us < CATCH_UP_MAX_US ? outage_us : CATCH_UP_MAX_US));
    }
    peer->reachable_us = now_us;
    return true;
}

void ph_notifier_evaluate(struct ph_notifier *notifier, uint64_t now_us)
{
    bool is_complete = notifier->listed_us != 0 && now_us - notifier->listed_us < LIST_AGE_US &&
                       !notifier->has_silent_writer && !notifier->mailboxes->caps.has_foreign_writers;
    for (size_t i = 0; i < notifier->peers.count; i++) {
        is_complete = evaluate_peer(notifier, &notifier->peers.items[i], now_us) && is_complete;
    }
    if (!is_complete || now_us < notifier->poll_until_us) {
        atomic_store(&notifier->epoch, 0);
    } else if (notifier->has_missed || atomic_load(&notifier->epoch) == 0) {
        atomic_store(&notifier->epoch, ++notifier->last_epoch);
    }
    notifier->has_missed = false;
}

bool ph_notifier_status(struct ph_mailboxes *mailboxes, struct ph_notifier_status *out_status)
{
    struct ph_notifier *notifier = mailboxes == NULL ? NULL : mailboxes->notifier;
    *out_status = (struct ph_notifier_status){.is_polling = true};
    if (notifier == NULL || notifier->fd < 0) {
        return false;
    }
    pthread_mutex_lock(&notifier->lock);
    const uint64_t now_us = ph_mono_us(&ph_clock_system);
    ph_notifier_evaluate(notifier, now_us);
    out_status->is_polling = atomic_load(&notifier->epoch) == 0;
    out_status->counts = notifier->counts;
    for (size_t i = 0; i < notifier->peers.count; i++) {
        const struct ph_notifier_peer *peer = &notifier->peers.items[i];
        const enum ph_peer_state state = state_of(peer, now_us);
        if (!ph_notifier_peer_is_alive(peer, now_us)) {
            continue;
        }
        out_status->peers[state]++;
        if (state != PH_PEER_REACHABLE && peer->is_reported && out_status->problem[0] == '\0') {
            describe(peer, state, out_status->problem, sizeof out_status->problem);
        }
    }
    pthread_mutex_unlock(&notifier->lock);
    return true;
}
