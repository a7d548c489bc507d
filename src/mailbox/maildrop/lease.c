/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A lease is measured on the holder's monotonic clock from before its row is written, so it ends before the row expires. A renewal
 * extends it only if it is acknowledged before that end, which proves that the row existed all the time.
 *
 * The job does not wait for a renewal, so the next one starts on schedule. If one is lost, the next starts at most seven seconds
 * after the last good one and has the whole request timeout to finish. Renewals may finish in any order: a later one has a higher
 * timestamp, so an earlier one cannot shorten the row's life.
 *
 * The leases that are due together share a plan. That limits their requests in flight, which could otherwise fill the request queue.
 */
#include "mailbox/maildrop/lease.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/periodic.h"
#include "net/pool.h"

enum {
    SECOND_US = 1000 * 1000,
    /* Cassandra rounds the start of a TTL down to a second. The other second allows for the clocks of its nodes. */
    UNSAFE_SECONDS = 2,
    RENEW_US = PH_LEASE_RENEW_SECONDS * SECOND_US,
    CLAIM_PAUSE_US = 250 * 1000,
};

struct ph_leases {
    struct ph_node *node;
    unsigned timeout_seconds; /* of a request */
    struct ph_periodic *job;
    pthread_mutex_t mutex;
    struct ph_cond renewal_ended;
    struct ph_lease *first;
    uint64_t renewals; /* one bit for each renewal in flight */
    int result;        /* for the job's status: of the last renewal that ended since the last run */
    struct ph_error error;
};

struct renewal {
    struct ph_leases *leases;
    uint64_t bit;
    uint64_t begun_us;
    struct ph_arena arena;
    struct ph_plan plan;
};

static uint64_t now_us(const struct ph_leases *leases)
{
    return ph_mono_us(leases->node->clock);
}

static unsigned ttl_seconds(const struct ph_leases *leases)
{
    return leases->timeout_seconds + PH_LEASE_SPARE_SECONDS;
}

/* Counts a write of the row that began at BEGUN_US. */
static void extend(struct ph_lease *lease, uint64_t begun_us)
{
    const uint64_t end_us = begun_us + ((uint64_t)(ttl_seconds(lease->leases) - UNSAFE_SECONDS) * SECOND_US);
    lease->expires_us = end_us > lease->expires_us ? end_us : lease->expires_us;
}

/* ---- The job ---- */

/* Returns NULL if no lease is due, or if 64 renewals are in flight. The caller holds the mutex. */
static struct renewal *plan_renewal(struct ph_leases *leases)
{
    const uint64_t begun_us = now_us(leases);
    const uint64_t free_bit = ~leases->renewals & (leases->renewals + 1);
    struct renewal *renewal = NULL;
    for (struct ph_lease *lease = leases->first; lease != NULL && free_bit != 0; lease = lease->next) {
        if (lease->lock.renewed_us + RENEW_US > begun_us) {
            continue;
        }
        if (renewal == NULL) {
            renewal = ph_alloc(sizeof *renewal);
            *renewal = (struct renewal){.leases = leases, .bit = free_bit, .begun_us = begun_us};
            ph_arena_init(&renewal->arena, 0);
            ph_plan_init(&renewal->plan, &renewal->arena);
            leases->renewals |= free_bit;
        }
        lease->renewals |= free_bit;
        ph_node_lock_put(&lease->lock, &renewal->plan);
    }
    return renewal;
}

static void end_renewal(struct ph_plan *plan, int result, void *ctx)
{
    struct renewal *renewal = ctx;
    struct ph_leases *leases = renewal->leases;
    pthread_mutex_lock(&leases->mutex);
    const uint64_t ended_us = now_us(leases);
    for (struct ph_lease *lease = leases->first; lease != NULL; lease = lease->next) {
        if ((lease->renewals & renewal->bit) == 0) {
            continue;
        }
        lease->renewals &= ~renewal->bit;
        if (result != PH_OK) {
            lease->lock.renewed_us = 0; /* the next run tries again */
        } else if (ended_us < lease->expires_us) {
            extend(lease, renewal->begun_us);
        }
    }
    leases->renewals &= ~renewal->bit;
    leases->result = result;
    leases->error = plan->error;
    ph_cond_signal(&leases->renewal_ended);
    pthread_mutex_unlock(&leases->mutex);
    ph_arena_fini(&renewal->arena);
    free(renewal);
}

static int renew(void *ctx, struct ph_error *err)
{
    struct ph_leases *leases = ctx;
    pthread_mutex_lock(&leases->mutex);
    struct renewal *renewal = plan_renewal(leases);
    const int result = leases->result;
    *err = leases->error;
    leases->result = PH_PERIODIC_IDLE;
    if (leases->first == NULL && leases->renewals == 0) {
        ph_periodic_set_next(leases->job, PH_NEVER);
    }
    pthread_mutex_unlock(&leases->mutex);
    if (renewal != NULL) {
        ph_db_submit(leases->node->db, &renewal->plan, end_renewal, renewal);
    }
    return result;
}

struct ph_leases *ph_leases_new(struct ph_node *node, unsigned request_timeout_ms)
{
    const unsigned seconds = (request_timeout_ms + 999) / 1000;
    const unsigned seconds_max = PH_MAILDROP_NODE_SECONDS - PH_LEASE_SPARE_SECONDS;
    struct ph_leases *leases = ph_zalloc(sizeof *leases);
    leases->node = node;
    leases->timeout_seconds = seconds < seconds_max ? seconds : seconds_max;
    leases->result = PH_PERIODIC_IDLE;
    leases->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "maildrop-locks", .interval_ms = 1000, .run = renew, .ctx = leases, .log = node->log});
    pthread_mutex_init(&leases->mutex, NULL);
    ph_cond_init(&leases->renewal_ended);
    return leases;
}

static void await_renewals(struct ph_leases *leases)
{
    pthread_mutex_lock(&leases->mutex);
    while (leases->renewals != 0) {
        ph_cond_wait(&leases->renewal_ended, &leases->mutex);
    }
    pthread_mutex_unlock(&leases->mutex);
}

void ph_leases_free(struct ph_leases **leases)
{
    if (*leases != NULL) {
        ph_periodic_free(&(*leases)->job);
        await_renewals(*leases);
        assert((*leases)->first == NULL);
        ph_cond_fini(&(*leases)->renewal_ended);
        pthread_mutex_destroy(&(*leases)->mutex);
        free(*leases);
        *leases = NULL;
    }
}

/* ---- One lease ---- */

void ph_lease_take(struct ph_lease *lease, struct ph_leases *leases, const struct ph_uuid *mailbox,
                   struct ph_plan *plan)
{
    *lease = (struct ph_lease){.leases = leases, .link = &leases->first};
    ph_node_lock_take_for(&lease->lock, leases->node, mailbox, ttl_seconds(leases), plan);
    extend(lease, lease->lock.renewed_us);
    pthread_mutex_lock(&leases->mutex);
    lease->next = leases->first;
    leases->first = lease;
    if (lease->next != NULL) {
        lease->next->link = &lease->next;
    } else if (ph_periodic_start(leases->job, NULL) == PH_OK) { /* otherwise the lease lapses */
        ph_periodic_wake_at(leases->job, ph_after_ms(RENEW_US / 1000));
    }
    pthread_mutex_unlock(&leases->mutex);
}

bool ph_lease_has_lapsed(const struct ph_lease *lease)
{
    if (lease->leases == NULL) {
        return false;
    }
    pthread_mutex_lock(&lease->leases->mutex);
    const bool has_lapsed = now_us(lease->leases) >= lease->expires_us;
    pthread_mutex_unlock(&lease->leases->mutex);
    return has_lapsed;
}

/* Competes for the lock as a login does. */
static int claim(struct ph_lease *lease, struct ph_error *err)
{
    struct ph_leases *leases = lease->leases;
    const uint64_t begun_us = now_us(leases);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    pthread_mutex_lock(&leases->mutex);
    ph_node_lock_put(&lease->lock, &plan);
    pthread_mutex_unlock(&leases->mutex);
    int result = ph_db_apply(leases->node->db, &plan, err);
    ph_arena_fini(&arena);
    result = result == PH_OK ? ph_node_lock_look_alone(&lease->lock, err) : result;
    result = result == PH_OK ? ph_node_lock_settle(&lease->lock, err) : result;
    if (result == PH_OK) {
        pthread_mutex_lock(&leases->mutex);
        extend(lease, begun_us);
        pthread_mutex_unlock(&leases->mutex);
    }
    return result;
}

int ph_lease_confirm(struct ph_lease *lease, struct ph_error *err)
{
    if (!ph_lease_has_lapsed(lease)) {
        return PH_OK;
    }
    struct ph_leases *leases = lease->leases;
    /* A login that sees this session's row gives up, but its release is as slow as any other request. */
    const uint64_t deadline_us = ph_after_ms(leases->timeout_seconds * UINT64_C(1000));
    const bool was_bulk = ph_db_set_bulk(false); /* a large deletion is bulk work, but its lock is not */
    int result = claim(lease, err);
    while (result == PH_EBUSY && lease->lock.has_other && ph_now_us() < deadline_us) {
        ph_pool_pause(CLAIM_PAUSE_US);
        result = claim(lease, err);
    }
    (void)ph_db_set_bulk(was_bulk);
    if (result == PH_EBUSY) {
        char mailbox[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&lease->lock.mailbox, mailbox);
        ph_log_event(leases->node->log, PH_LOG_WARNING, "maildrop-lock-lost",
                     "the lock of mailbox %s was not renewed in time, and another session has claimed it",
                     mailbox);
    }
    return result;
}

void ph_lease_end(struct ph_lease *lease)
{
    if (lease->leases == NULL) {
        return;
    }
    pthread_mutex_lock(&lease->leases->mutex);
    *lease->link = lease->next;
    if (lease->next != NULL) {
        lease->next->link = lease->link;
    }
    pthread_mutex_unlock(&lease->leases->mutex);
    lease->leases = NULL;
    ph_node_lock_release(&lease->lock);
}
