/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/letter.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "base/fair_queue.h"
#include "base/hash.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"

enum {
    QUEUE_MAX = 4000,
    ANSWERS_MAX = 500 /* of one customer */,
    LAST_US = 5000000 /* for what waits at the end: of one command, all of it */
};

int ph_letters_start(struct ph_deliveries *deliveries, struct ph_error *err)
{
    return deliveries->options.mailboxes == NULL
               ? PH_OK
               : ph_jobs_new(1, QUEUE_MAX, "ph-letters", &deliveries->letters, err);
}

bool ph_letters_are_ending(const struct ph_deliveries *deliveries)
{
    uint64_t until_us = atomic_load(&deliveries->letters_until_us);
    return until_us != 0 && ph_mono_us(deliveries->options.clock) >= until_us;
}

/* The number of a customer's answers that wait. The delivery's lock guards these. */
struct share {
    struct ph_map_node node;
    uint32_t customer;
    unsigned count;
};

struct answer {
    struct ph_job job;
    struct ph_job *inner;
    struct ph_deliveries *deliveries;
    struct share *share;
};

static bool has_customer(const void *item, const void *customer)
{
    return ((const struct share *)item)->customer == *(const uint32_t *)customer;
}

/* Returns NULL if the customer has used its share. */
static struct share *take_share(struct ph_deliveries *deliveries, uint32_t customer)
{
    pthread_mutex_lock(&deliveries->lock);
    struct share *share = ph_map_find(&deliveries->letter_shares, customer, has_customer, &customer);
    if (share == NULL) {
        share = ph_zalloc(sizeof *share);
        share->customer = customer;
        ph_map_add(&deliveries->letter_shares, &share->node, customer);
    }
    const bool has_room = share->count < ANSWERS_MAX;
    share->count += has_room ? 1 : 0;
    pthread_mutex_unlock(&deliveries->lock);
    return has_room ? share : NULL;
}

static void forget_answer(struct answer *answer)
{
    pthread_mutex_lock(&answer->deliveries->lock);
    if (--answer->share->count == 0) {
        ph_map_remove(&answer->deliveries->letter_shares, &answer->share->node);
        free(answer->share);
    }
    pthread_mutex_unlock(&answer->deliveries->lock);
    free(answer);
}

static void run_answer(struct ph_job *job)
{
    struct answer *answer = (struct answer *)job;
    struct ph_job *inner = answer->inner;
    forget_answer(answer);
    inner->run(inner);
}

static int submit_answer(struct ph_deliveries *deliveries, struct ph_job *job, const struct ph_owners *owners)
{
    struct share *share = take_share(deliveries, owners->keys[1]);
    if (share == NULL) {
        return PH_EBUSY;
    }
    struct answer *answer = ph_alloc(sizeof *answer);
    *answer = (struct answer){{run_answer}, job, deliveries, share};
    const int result = ph_jobs_submit_for(deliveries->letters, &answer->job, owners);
    if (result != PH_OK) {
        forget_answer(answer);
    }
    return result;
}

int ph_letters_submit(struct ph_deliveries *deliveries, struct ph_job *job, struct ph_id owner,
                      bool is_answer)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = ph_arena_bytes(&arena, ph_user_name(deliveries->options.accounts, owner));
    const struct ph_bytes domain = ph_domain_of(name);
    const struct ph_owners owners = {
        {ph_hash_bytes(owner.text),
         ph_hash_bytes(ph_customer_of(deliveries->options.accounts, domain, &arena)) + 1},
        0};
    const int result = is_answer ? submit_answer(deliveries, job, &owners)
                                 : ph_jobs_submit_for(deliveries->letters, job, &owners);
    if (result != PH_OK) {
        const char *what = is_answer ? "a vacation reply or notification" : "a quota warning";
        ph_log_event(deliveries->options.log, PH_LOG_INFO, "letter-dropped",
                     "%s was dropped: too many server-generated messages are queued", what);
        ph_problem_raise(deliveries->options.log,
                         &(struct ph_problem){
                             PH_PROBLEM_NOTICES_DROPPED,
                             ph_arena_printf(&arena, "%s of %s was dropped, because too many were waiting",
                                             what, name.len > 0 ? ph_arena_strdup(&arena, name) : "the site"),
                             .domain = ph_arena_strdup(&arena, domain)});
    }
    return result;
}

void ph_letters_stop(struct ph_deliveries *deliveries)
{
    if (deliveries->letters != NULL) {
        atomic_store(&deliveries->letters_until_us, ph_mono_us(deliveries->options.clock) + LAST_US);
        ph_jobs_free(&deliveries->letters);
        ph_map_fini(&deliveries->letter_shares, NULL);
    }
}

int ph_letter_send(struct ph_delivery **delivery, struct ph_bytes text, struct ph_error *err)
{
    const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    int result = ph_delivery_write(*delivery, text, err);
    if (result == PH_OK) {
        result = ph_delivery_finish(*delivery, &trace);
        *err = *ph_delivery_error(*delivery);
    }
    ph_delivery_free(delivery);
    return result;
}
