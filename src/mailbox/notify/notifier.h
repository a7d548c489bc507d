/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notifications between the servers of a Cassandra keyspace (ADR 0020).
 *
 * Each server lists itself in the keyspace (store/cluster/node_list.h) and sends the ids of the mailboxes that it changes to the
 * others. A notification only wakes views and feeds, which then read the store. A command sends nothing: it lists itself when it
 * changes mail, which makes the servers poll.
 *
 * The epoch tells readers whether they can skip a poll. It is 0 while changes may go unannounced, and gets a new value after any
 * may have been missed.
 *
 * Threads: any. Only ph_notifier_start and ph_notifier_free block. Without a notifier (SQLite) the functions do nothing.
 */
#ifndef PH_MAILBOX_NOTIFY_NOTIFIER_H
#define PH_MAILBOX_NOTIFY_NOTIFIER_H

#include "mailbox/mailbox.h"
#include "mailbox/notify/datagram.h"

struct ph_notifier;

/* Borrowed during ph_notifier_start. No text is NULL. */
struct ph_notifier_options {
    bool is_server;
    bool is_enabled; /* otherwise the process is only listed */
    const char *hostname;
    const char *datacenter;
    const char *address; /* "": the local address of the route to a contact point */
    unsigned port;
    const char *advertised_address;
    const char *const *contact_points;
    unsigned contact_point_count;
    unsigned safety_poll_seconds;
};

/* Gives MAILBOXES a notifier, before they are used. ph_mailboxes_free frees it. */
int ph_notifier_start(struct ph_mailboxes *mailboxes, const struct ph_notifier_options *options,
                      struct ph_error *err) PH_MUST_USE;
void ph_notifier_free(struct ph_notifier **notifier);

/* Announces a change that has been written. KINDS is a set of enum ph_hint_kind. */
void ph_notifier_publish(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, unsigned kinds);

/* Call it before reading the store, and pass the result to ph_notifier_covers later. */
uint64_t ph_notifier_epoch(const struct ph_mailboxes *mailboxes);
/* Reports whether a poll can be skipped, AGE_US after a read that began in EPOCH. HASH spreads the safety polls over time. */
bool ph_notifier_covers(const struct ph_mailboxes *mailboxes, uint64_t epoch, uint64_t age_us, uint32_t hash);

enum ph_peer_state {
    PH_PEER_REACHABLE,
    PH_PEER_UNREACHABLE,
    PH_PEER_LAGGING,
    PH_PEER_DISABLED,
    PH_PEER_STATES
};

struct ph_notifier_counts {
    uint64_t sent;
    uint64_t received;
    uint64_t rejected;
    uint64_t gaps;
    uint64_t losses;
};

struct ph_notifier_status {
    bool is_polling;
    unsigned peers[PH_PEER_STATES];
    char problem[200]; /* of the first peer that is not reachable; otherwise empty */
    struct ph_notifier_counts counts;
};

/* Returns false unless this process sends and receives notifications. */
bool ph_notifier_status(struct ph_mailboxes *mailboxes, struct ph_notifier_status *out_status);

#endif
