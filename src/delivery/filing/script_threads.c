/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/filing/script_threads.h"

#include <limits.h>
#include <unistd.h>

#include "account/customers.h"
#include "auth/grant.h"
#include "base/fair_queue.h"
#include "base/local.h"
#include "delivery/delivery-private.h"

/* At least two, so that one account cannot occupy them all. */
static unsigned thread_count(void)
{
    const long processors = sysconf(_SC_NPROCESSORS_ONLN);
    return processors > 4 ? (unsigned)processors / 2 : 2;
}

/* The queue needs no limit, because a connection or a thread waits for each job. */
static int start(struct ph_deliveries *deliveries, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&deliveries->lock);
    if (deliveries->script_jobs == NULL) {
        ph_rand_fill(&ph_rand_system, &deliveries->script_key, sizeof deliveries->script_key);
        result = ph_jobs_new(thread_count(), UINT_MAX, "ph-sieve", &deliveries->script_jobs, err);
    }
    pthread_mutex_unlock(&deliveries->lock);
    return result;
}

int ph_script_threads_submit(struct ph_deliveries *deliveries, struct ph_job *job, struct ph_id user,
                             const struct ph_address *peer, struct ph_error *err)
{
    struct ph_error cause = {0};
    if (start(deliveries, &cause) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot run a long Sieve script: %.200s", cause.text);
    }
    const struct ph_hash_key *key = &deliveries->script_key;
    PH_LOCAL_ARENA(arena);
    const uint32_t account = ph_hash_keyed(key, user.text);
    const uint32_t customer = ph_hash_keyed(
        key, ph_customer_of(deliveries->options.accounts,
                            ph_grant_domain_of(ph_user_name(deliveries->options.accounts, user)), &arena));
    const uint32_t client = peer == NULL ? 0 : ph_hash_keyed(key, ph_address_client(peer));
    const struct ph_owners owners = {{account + client, account, customer}, 2};
    return ph_jobs_submit_for(deliveries->script_jobs, job, &owners) == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "the server is shutting down");
}

int ph_script_threads_check(struct ph_deliveries *deliveries, struct ph_error *err)
{
    return atomic_load(&deliveries->is_hurried) ? ph_fail(err, PH_EUNAVAILABLE, "the server is shutting down")
                                                : PH_OK;
}

void ph_script_threads_hurry(struct ph_deliveries *deliveries)
{
    atomic_store(&deliveries->is_hurried, true);
}
