/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/counting.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "account/address.h"
#include "account/domain_tenure.h"
#include "base/hash.h"
#include "base/local.h"
#include "delivery/delivery-private.h"

/* The servers of a cluster may share `hostname`, and one machine may run several of them. */
struct ph_statistics *ph_counting_open(const struct ph_deliveries_options *options)
{
    struct ph_db *db = ph_mailboxes_db(options->mailboxes);
    char server[16] = "local";
    if (!ph_mailboxes_caps(options->mailboxes)->sees_all_changes) {
        char machine[HOST_NAME_MAX + 1] = "";
        (void)gethostname(machine, sizeof machine - 1);
        const struct ph_bytes directory = ph_bytes_str(options->spool_directory);
        (void)snprintf(server, sizeof server, "%08x", ph_hash_pair(ph_bytes_str(machine), directory));
    }
    return ph_statistics_new(db, options->clock, options->log, server);
}

struct ph_statistics *ph_deliveries_statistics(const struct ph_deliveries *deliveries)
{
    return deliveries->statistics;
}

/* Returns an empty domain for a name that is no address, such as a local program's. */
static struct ph_bytes domain_of(struct ph_bytes name)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(name, &local, &domain) ? domain : PH_BYTES("");
}

static void count(const struct ph_deliveries *deliveries, struct ph_bytes domain, enum ph_statistic statistic,
                  unsigned number)
{
    PH_LOCAL_ARENA(arena);
    ph_statistics_count(deliveries->statistics,
                        ph_domain_tenure_key(deliveries->options.accounts, domain, &arena), statistic,
                        number);
}

static bool is_received(const struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    if (recipient->local.len == 0 || recipient->is_loop || recipient->rejection != NULL) {
        return false;
    }
    bool is_taken = recipient->remote_count > 0;
    for (unsigned i = 0; !is_taken && i < recipient->target_count; i++) {
        is_taken = !ph_delivery_target_is_out(&delivery->targets.list[recipient->targets[i]]);
    }
    return is_taken;
}

void ph_counting_stored(const struct ph_delivery *delivery)
{
    if (ph_delivery_is_postponed(delivery)) {
        return; /* it is counted when it comes back from the queue */
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (is_received(delivery, &delivery->recipients[i])) {
            const struct ph_bytes domain = domain_of(delivery->recipients[i].local);
            count(delivery->shared, domain, PH_STAT_RECEIVED, 1);
            if (delivery->verdict.spam.is_spam) {
                count(delivery->shared, domain, PH_STAT_SPAM, 1);
            }
        }
    }
    for (const struct ph_outcome *outcome = delivery->outcomes.first; outcome != NULL;
         outcome = outcome->next) {
        if (outcome->route_sender != NULL) {
            count(delivery->shared, domain_of(ph_delivery_name(delivery, outcome->user)), PH_STAT_SENT, 1);
        }
    }
    if (!delivery->outgoing.is_admitted && delivery->outgoing.left_in_queue > 0) {
        count(delivery->shared, domain_of(ph_delivery_name(delivery, delivery->origin.account)), PH_STAT_SENT,
              delivery->outgoing.left_in_queue);
    }
}

void ph_counting_refused(struct ph_delivery *delivery, struct ph_bytes local)
{
    /* The queue would repeat a refusal at every attempt. */
    if (delivery->is_dry_run || delivery->is_resumed || ph_delivery_has(delivery, PH_ORIGIN_AUTOMATIC)) {
        return;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_error invalid = {0};
    struct ph_bytes domain =
        domain_of(local.len > 0 ? local : ph_delivery_name(delivery, delivery->origin.account));
    if (domain.len > 0 && ph_domain_canonical(domain, &arena, &domain, &invalid) != PH_OK) {
        domain = PH_BYTES("");
    }
    count(delivery->shared, domain, PH_STAT_REFUSED, 1);
}

/* Mail from before a domain was removed is not its next customer's. */
void ph_counting_bounced(const struct ph_deliveries *deliveries, const struct ph_queue_message *message)
{
    const struct ph_bytes domain = domain_of(ph_bytes_str(ph_queue_account(message)));
    const bool is_earlier = domain.len > 0 && message->queued_us < ph_domain_tenure_start_us(
                                                                       deliveries->options.accounts, domain);
    count(deliveries, is_earlier ? PH_BYTES("") : domain, PH_STAT_BOUNCED, 1);
}
