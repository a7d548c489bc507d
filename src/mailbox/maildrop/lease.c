/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A lease is measured on the holder's monotonic clock from before its row is written, so it ends before the row expires. A renewal
 * extends it only if it is acknowledged before that end, which proves that the row existed all the time.
 */
#include "mailbox/maildrop/lease.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/periodic.h"

enum {
    SECOND_US = 1000 * 1000,
    /* Cassandra rounds the start of a TTL down to a second. The other second allows for the clocks of its nodes. */
    VALID_US = (PH_LEASE_SECONDS - 2) * SECOND_US,
    RENEW_US = PH_LEASE_RENEW_SECONDS * SECOND_US,
};

struct ph_leases {
    struct ph_node *node;
    struct ph_periodic *job;
    pthread_mutex_t mutex;
    struct ph_lease *first;
};

static uint64_t now_us(const struct ph_leases *leases)
{
    return ph_mono_us(leases->node->clock);
}

/* ---- The job ---- */

static void plan_renewals(struct ph_leases *leases, uint64_t begun_us, struct ph_plan *plan)
{
    pthread_mutex_lock(&leases->mutex);
    for (struct ph_lease *lease = leases->first; lease != NULL; lease = lease->next) {
        lease->is_renewing = lease->lock.renewed_us + RENEW_US <= begun_us;
        if (lease->is_renewing) {
            ph_node_lock_put(&lease->lock, plan);
        }
    }
    pthread_mutex_unlock(&leases->mutex);
}

static void end_renewals(struct ph_leases *leases, uint64_t begun_us, int result)
{
    pthread_mutex_lock(&leases->mutex);
    const uint64_t ended_us = now_us(leases);
    for (struct ph_lease *lease = leases->first; lease != NULL; lease = lease->next) {
        if (lease->is_renewing && result != PH_OK) {
            lease->lock.renewed_us = 0; /* the next run tries again */
        } else if (lease->is_renewing && ended_us < lease->expires_us) {
            lease->expires_us = begun_us + VALID_US;
        }
    }
    if (leases->first == NULL) {
        ph_periodic_set_next(leases->job, PH_NEVER);
    }
    pthread_mutex_unlock(&leases->mutex);
}

static int renew(void *ctx, struct ph_error *err)
{
    struct ph_leases *leases = ctx;
    const uint64_t begun_us = now_us(leases);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    plan_renewals(leases, begun_us, &plan);
    const int result = plan.count == 0 ? PH_PERIODIC_IDLE : ph_db_apply(leases->node->db, &plan, err);
    end_renewals(leases, begun_us, result);
    ph_arena_fini(&arena);
    return result;
}

struct ph_leases *ph_leases_new(struct ph_node *node)
{
    struct ph_leases *leases = ph_zalloc(sizeof *leases);
    leases->node = node;
    leases->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "maildrop-locks", .interval_ms = 1000, .run = renew, .ctx = leases, .log = node->log});
    pthread_mutex_init(&leases->mutex, NULL);
    return leases;
}

void ph_leases_free(struct ph_leases **leases)
{
    if (*leases != NULL) {
        ph_periodic_free(&(*leases)->job);
        assert((*leases)->first == NULL);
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
    ph_node_lock_take_for(&lease->lock, leases->node, mailbox, PH_LEASE_SECONDS, plan);
    lease->expires_us = lease->lock.renewed_us + VALID_US;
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

int ph_lease_confirm(struct ph_lease *lease, struct ph_error *err)
{
    if (!ph_lease_has_lapsed(lease)) {
        return PH_OK;
    }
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
        lease->expires_us = begun_us + VALID_US;
        pthread_mutex_unlock(&leases->mutex);
    } else if (result == PH_EBUSY) {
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
