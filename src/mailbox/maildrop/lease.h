/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lock of a maildrop across servers: a node lock (mailbox/node_lock.h) with a short TTL, which a background job renews while the
 * session is open. The TTL is the request timeout plus PH_LEASE_SPARE_SECONDS, and at most PH_MAILDROP_NODE_SECONDS. The maildrops
 * of a killed server are free within that time.
 *
 * If no renewal succeeds in time, because the server was frozen or could not reach Cassandra, another session may have been admitted.
 * The lease has then lapsed, and its session must win the lock again before it reads or deletes mail.
 *
 * Threads: any; one at a time for each lease. Blocking: only ph_lease_confirm and ph_leases_free.
 */
#ifndef PH_MAILBOX_MAILDROP_LEASE_H
#define PH_MAILBOX_MAILDROP_LEASE_H

#include "mailbox/node_lock.h"

enum { PH_LEASE_SPARE_SECONDS = 10, PH_LEASE_RENEW_SECONDS = 3 };

/* The leases of one process. Its thread starts with the first lease. */
struct ph_leases;

struct ph_leases *ph_leases_new(struct ph_node *node, unsigned request_timeout_ms);
/* Waits for the renewals in flight. All leases must have ended. */
void ph_leases_free(struct ph_leases **leases);

/* All zeros until it is taken. The functions below then do nothing. */
struct ph_lease {
    struct ph_node_lock lock;
    struct ph_leases *leases;
    /* Protected by the mutex of `leases`: */
    struct ph_lease *next;
    struct ph_lease **link; /* the pointer to this lease */
    uint64_t expires_us;    /* monotonic */
    uint64_t renewals;      /* one bit for each renewal in flight that includes this lease */
};

/* Like ph_node_lock_take: the caller then reads and settles `lock`. LEASE must not move until it has ended. */
void ph_lease_take(struct ph_lease *lease, struct ph_leases *leases, const struct ph_uuid *mailbox,
                   struct ph_plan *plan);
bool ph_lease_has_lapsed(const struct ph_lease *lease);
/* Takes the lock again if the lease has lapsed. PH_EBUSY: another session has kept it for a whole request timeout. */
int ph_lease_confirm(struct ph_lease *lease, struct ph_error *err) PH_MUST_USE;
/* Stops the renewals, and releases the lock if it is still held. */
void ph_lease_end(struct ph_lease *lease);

#endif
