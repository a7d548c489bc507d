/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/outgoing/crossing.h"

#include "account/domain_settings.h"
#include "base/hash.h"
#include "base/local.h"
#include "delivery/outgoing/owner.h"

/* Each crossing is decided once, so that it is counted once. */
struct decision {
    struct ph_map_node node;
    struct ph_bytes source;
    struct ph_bytes address;
    bool is_stopped;
};

static bool is_same(const void *item, const void *key)
{
    const struct decision *one = item;
    const struct decision *other = key;
    return ph_bytes_eq(one->source, other->source) && ph_bytes_eq(one->address, other->address);
}

static const struct decision *find(const struct ph_delivery *delivery, struct ph_bytes source,
                                   struct ph_bytes address)
{
    return ph_map_find(&delivery->outgoing.crossings, ph_hash_bytes(address), is_same,
                       &(struct decision){.source = source, .address = address});
}

bool ph_crossing_is_stopped(void *ctx, struct ph_bytes source, struct ph_bytes address)
{
    const struct decision *decision = find(ctx, source, address);
    return decision != NULL && decision->is_stopped;
}

/* USER has the script that names the address, or is empty. */
static int decide(struct ph_delivery *delivery, struct ph_id user, const struct ph_outside_target *target,
                  bool *out_is_stopped)
{
    const bool is_script = ph_id_is_set(user) && !ph_id_is_set(target->forwarder);
    const struct ph_id sender = ph_id_is_set(user) ? user : delivery->origin.account;
    struct ph_queue_message message = {0};
    const bool is_allowed =
        ph_forwarding_decide(delivery, is_script ? user : target->forwarder, target->source, target->address,
                             is_script) == PH_FORWARDING_ALLOWED;
    if (is_allowed && ph_deliveries_can_send(delivery->shared)) {
        PH_TRY(ph_owner_admit(
            delivery, ph_owner_of_target(delivery, sender, target->forwarder, target->source), 1, &message));
    }
    *out_is_stopped = !is_allowed || message.hold != PH_HOLD_NONE;
    return PH_OK;
}

int ph_crossings_decide(struct ph_delivery *delivery, struct ph_id user, const struct ph_crossing *crossings,
                        bool *out_has_stopped)
{
    struct ph_outgoing *outgoing = &delivery->outgoing;
    struct ph_bytes stopped = {0}; /* a source */
    for (; crossings != NULL; crossings = crossings->next) {
        const struct ph_outside_target *target = &crossings->target;
        /* Another customer's crossings may follow the one that is stopped, so they wait for the next expansion. */
        if (find(delivery, target->source, target->address) != NULL ||
            (stopped.len > 0 &&
             ph_domains_are_apart(delivery->shared->options.accounts, stopped, target->source))) {
            continue;
        }
        struct decision *decision = ph_arena_zalloc(&delivery->arena, sizeof *decision);
        PH_TRY(decide(delivery, user, target, &decision->is_stopped));
        decision->source = ph_arena_bytes(&delivery->arena, target->source);
        decision->address = ph_arena_bytes(&delivery->arena, target->address);
        outgoing->crossings.arena = &delivery->arena;
        ph_map_add(&outgoing->crossings, &decision->node, ph_hash_bytes(decision->address));
        stopped = decision->is_stopped && stopped.len == 0 ? decision->source : stopped;
    }
    *out_has_stopped = stopped.len > 0;
    outgoing->has_stopped = outgoing->has_stopped || *out_has_stopped;
    return PH_OK;
}

static bool leaves_sender(const struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    return !recipient->is_direct && !recipient->is_removed && recipient->rejection == NULL &&
           ph_address_is_of_other_customer(delivery->shared->options.accounts,
                                           ph_delivery_name(delivery, delivery->origin.account),
                                           recipient->local);
}

/* Counts the recipients that the sender has named. Beyond a limit, ph_enqueue holds them. */
static int admit_named(struct ph_delivery *delivery)
{
    const char *limit = NULL;
    unsigned count = 0;
    if (!ph_delivery_has(delivery, PH_ORIGIN_LIMITED) || delivery->outgoing.is_admitted ||
        !ph_deliveries_can_send(delivery->shared)) {
        return PH_OK;
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        count += leaves_sender(delivery, &delivery->recipients[i]) ? 1 : 0;
    }
    PH_TRY(count == 0 ? PH_OK : ph_sending_take(delivery, delivery->origin.account, count, &limit));
    for (unsigned i = 0; limit != NULL && i < delivery->recipient_count; i++) {
        if (leaves_sender(delivery, &delivery->recipients[i])) {
            PH_TRY(ph_delivery_check_address(delivery, &delivery->recipients[i]));
            ph_remotes_make_direct(delivery, &delivery->recipients[i]);
            delivery->outgoing.has_stopped = true;
        }
    }
    return PH_OK;
}

static int apply_to(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient)
{
    PH_TRY(ph_delivery_check_address(delivery, recipient));
    for (bool has_stopped = true; has_stopped;) {
        struct ph_resolved resolved;
        int result = ph_delivery_resolve(delivery, recipient->address, false, &resolved, &delivery->error);
        result = result == PH_OK
                     ? ph_crossings_decide(delivery, PH_NO_ID, resolved.targets.crossings, &has_stopped)
                     : result;
        ph_arena_reset(&delivery->lookup);
        PH_TRY(result);
    }
    return delivery->outgoing.has_stopped ? ph_delivery_expand_again(delivery, recipient) : PH_OK;
}

int ph_crossings_apply(struct ph_delivery *delivery)
{
    if (!ph_domain_setting_is_used(delivery->shared->options.accounts, PH_DOMAIN_ISOLATION)) {
        return PH_OK;
    }
    PH_TRY(admit_named(delivery));
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        PH_TRY(recipient->has_crossings && !recipient->is_removed && recipient->rejection == NULL
                   ? apply_to(delivery, recipient)
                   : PH_OK);
    }
    if (delivery->outgoing.has_stopped) {
        ph_delivery_collect_again(delivery);
    }
    return PH_OK;
}

bool ph_crossings_leave_sender(const struct ph_delivery *delivery)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    if (!ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN) ||
        !ph_domain_setting_is_used(accounts, PH_DOMAIN_ISOLATION)) {
        return false;
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        if (ph_domains_are_apart(accounts, ph_delivery_name(delivery, delivery->origin.account),
                                 ph_delivery_name(delivery, delivery->targets.list[i].target.user))) {
            return true;
        }
    }
    return false;
}
