/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/runner/waiting.h"

#include "account/customers.h"
#include "account/domain_settings.h"
#include "base/local.h"
#include "outbound/runner/runner-private.h"

enum { RETRY_TURN = 5 };

void ph_waiting_fini(struct ph_waiting *waiting)
{
    ph_fair_queue_fini(&waiting->fresh);
    ph_fair_queue_fini(&waiting->retries);
}

void ph_waiting_add(struct ph_waiting *waiting, struct ph_batch *batch)
{
    const struct ph_runner *runner = batch->attempt->runner;
    const struct ph_bytes owner = ph_bytes_str(ph_queue_owner(batch->attempt->message));
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes customer =
        runner->is_ended ? owner : ph_customer_of(runner->options.accounts, ph_domain_of(owner), &arena);
    const struct ph_owners owners = {
        {ph_hash_keyed(&runner->hash_key, ph_queue_owner_id(batch->attempt->message).text),
         ph_hash_keyed(&runner->hash_key, customer) + 1},
        0};
    ph_fair_queue_push(batch->attempt->is_fresh ? &waiting->fresh : &waiting->retries, batch, &owners);
    waiting->last = batch;
}

void ph_waiting_put_back(struct ph_waiting *waiting, struct ph_batch *batch)
{
    ph_list_prepend(ph_fair_side(&waiting->returned, batch->attempt->is_fresh), &batch->link);
}

struct ph_batch *ph_waiting_take(struct ph_waiting *waiting)
{
    const bool has_retries = waiting->retries.count + waiting->returned.retries.count > 0;
    const bool is_fresh =
        !has_retries || (ph_waiting_has_fresh(waiting) && ++waiting->turn % RETRY_TURN != 0);
    struct ph_link *link = ph_list_pop(ph_fair_side(&waiting->returned, is_fresh));
    struct ph_batch *batch = link != NULL
                                 ? PH_OWNER(link, struct ph_batch, link)
                                 : ph_fair_queue_pop(is_fresh ? &waiting->fresh : &waiting->retries, NULL);
    waiting->last = waiting->last == batch ? NULL : waiting->last;
    return batch;
}

size_t ph_waiting_count(const struct ph_waiting *waiting)
{
    return waiting->fresh.count + waiting->retries.count + ph_fair_count(&waiting->returned);
}

bool ph_waiting_has_fresh(const struct ph_waiting *waiting)
{
    return waiting->fresh.count + waiting->returned.fresh.count > 0;
}
