/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for mail that leaves without a person sending it: by a forward, an alias, a redirect or a notification. */
#include "account/directory/directory.h"
#include "base/local.h"
#include "delivery/filing/compiled.h"
#include "delivery/intake/intake.h"
#include "delivery/outgoing/owner.h"
#include "delivery/policy/policy.h"

enum ph_forwarding ph_forwarding_decide(struct ph_delivery *delivery, struct ph_id user,
                                        struct ph_bytes source, struct ph_bytes address, bool is_script)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    /* These two keys together were the way to ban forwarding, so they also stop notify. */
    const bool is_allowed = !is_script || options->sending.lets_users_forward ||
                            ph_compiled_scripts_may_redirect(delivery->shared->scripts);
    if (ph_owner_is_suspended(delivery, user)) {
        return PH_FORWARDING_SUSPENDED;
    }
    if (ph_directory_refuses(options->accounts, user, &delivery->lookup)) {
        return PH_FORWARDING_DISABLED;
    }
    if (ph_id_is_set(user) &&
        !ph_policy_may_forward(options->accounts, user, address, is_allowed, &delivery->lookup)) {
        return PH_FORWARDING_BANNED;
    }
    if (ph_owner_has_used_share(delivery, user)) {
        return PH_FORWARDING_QUEUE_SHARE;
    }
    if (!ph_access_is_spam(delivery, user, source)) {
        return PH_FORWARDING_ALLOWED;
    }
    const struct ph_bytes mode =
        ph_policy_get(options->accounts, PH_SETTING_SPAM_FORWARDING, user, source, &delivery->lookup);
    const bool is_sent =
        ph_id_is_set(user) ? ph_bytes_eq(mode, PH_BYTES("always")) : !ph_bytes_eq(mode, PH_BYTES("never"));
    return is_sent ? PH_FORWARDING_ALLOWED : PH_FORWARDING_SPAM;
}

const char *ph_forwarding_reason(enum ph_forwarding decision)
{
    static const char *const reasons[] = {
        [PH_FORWARDING_ALLOWED] = "",
        [PH_FORWARDING_SPAM] = "spam is not forwarded (spam-forwarding)",
        [PH_FORWARDING_BANNED] = "forwarding to outside addresses is not allowed (outside-forwarding)",
        [PH_FORWARDING_SUSPENDED] = "the user or their domain is suspended",
        [PH_FORWARDING_DISABLED] = "the user is disabled or deleted in the directory",
        [PH_FORWARDING_QUEUE_SHARE] = "the user has too much mail in the queue (outbound.owner_bytes)",
        [PH_FORWARDING_HOLD_FULL] = "too much undeliverable mail is held (outbound.undeliverable_bytes)"};
    return reasons[decision];
}

/* The list has room for it. MARK is the `named_by` of the targets that it has. */
static void add_target(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient, unsigned mark,
                       struct ph_id user)
{
    const unsigned index = ph_delivery_keep_target(delivery, &(struct ph_target){user, PH_BYTES("INBOX")});
    if (delivery->targets.list[index].named_by != mark) {
        delivery->targets.list[index].named_by = mark;
        recipient->targets[recipient->target_count++] = index;
    }
}

/* Counts a forward for its user, and reports whether it exceeds their limits. The origin's own copies are counted in enqueue.c. */
static int check_limit(struct ph_delivery *delivery, const struct ph_remote_link *link, bool *out_is_over)
{
    const struct ph_id user = link->forwarder;
    if (!ph_id_is_set(user) || link->is_routed || link->remote->is_listed || link->remote->is_counted ||
        ph_id_eq(user, delivery->origin.owner) ||
        !ph_id_eq(user, ph_owner_of_target(delivery, PH_NO_ID, user, link->source))) {
        *out_is_over = false;
        return PH_OK;
    }
    const int result = ph_owner_count_forward(delivery, user, &link->remote->is_counted);
    *out_is_over = !link->remote->is_counted;
    return result;
}

/* Sets *HAS_ANY_CHANGED if the destinations change. */
static int apply_to(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient,
                    bool *has_any_changed)
{
    const unsigned count = recipient->remote_count;
    const unsigned mark = 1 + (unsigned)(recipient - delivery->recipients);
    unsigned kept = 0;
    bool has_changed = false;
    for (unsigned i = 0; i < count; i++) {
        const struct ph_remote_link link = recipient->remotes[i];
        const enum ph_forwarding decision =
            recipient->is_direct || link.is_routed
                ? PH_FORWARDING_ALLOWED
                : ph_forwarding_decide(delivery, link.forwarder, recipient->local, link.remote->key, false);
        ph_arena_reset(&delivery->lookup);
        if (decision == PH_FORWARDING_ALLOWED) {
            recipient->remotes[kept++] = link;
            bool is_over_limit = false;
            PH_TRY(check_limit(delivery, &link, &is_over_limit));
            if (!is_over_limit) {
                continue;
            }
        } else {
            ph_outcome_add(delivery,
                           (struct ph_outcome){
                               "withheld", recipient->address, link.forwarder,
                               .recipient = link.remote->address, .reason = ph_forwarding_reason(decision),
                               .owner = ph_owner_of_target(delivery, PH_NO_ID, link.forwarder, link.source)});
        }
        if (!has_changed) {
            has_changed = true;
            unsigned *targets =
                ph_arena_alloc(&delivery->arena, (recipient->target_count + count) * sizeof *targets);
            recipient->targets =
                memcpy(targets, recipient->targets, recipient->target_count * sizeof *targets);
            for (unsigned k = 0; k < recipient->target_count; k++) {
                delivery->targets.list[targets[k]].named_by = mark;
            }
        }
        if (ph_id_is_set(link.forwarder)) {
            add_target(delivery, recipient, mark, link.forwarder);
        }
    }
    recipient->remote_count = kept;
    if (kept == 0 && count > 0 && recipient->target_count == 0) {
        recipient->rejection = "This address does not accept spam";
        ph_outcome_refuse(delivery, recipient->address, recipient->owner,
                          ph_forwarding_reason(PH_FORWARDING_SPAM));
    }
    *has_any_changed = *has_any_changed || has_changed;
    return PH_OK;
}

int ph_forwarding_apply(struct ph_delivery *delivery)
{
    bool has_changed = false;
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < delivery->recipient_count; i++) {
        result = apply_to(delivery, &delivery->recipients[i], &has_changed);
    }
    if (has_changed) {
        ph_delivery_collect_again(delivery);
    }
    return result;
}
