/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each queue message stores the content again. So after MESSAGES_MAX messages, further accounts are still counted one by one, but
 * share a message that their domain owns.
 */
#include "delivery/outgoing/owner.h"

#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "base/local.h"
#include "base/problems.h"
#include "delivery/policy/rules.h"
#include "queue/queue.h"

enum { MESSAGES_MAX = 16, RESERVE_DIVISOR = 16 };

/* ---- Who is responsible ---- */

/* A local program, or a user without a domain, belongs to no customer. */
static bool has_customer_of(const struct ph_delivery *delivery, struct ph_id account, struct ph_bytes address)
{
    const struct ph_bytes domain = ph_domain_of(ph_delivery_name(delivery, account));
    return domain.len == 0 ||
           ph_domains_have_same_customer(delivery->shared->options.accounts, domain, ph_domain_of(address));
}

/* A customer can give their address any number of targets, so that must not use up the limits of another customer. */
struct ph_id ph_owner_of_target(const struct ph_delivery *delivery, struct ph_id sender,
                                struct ph_id forwarder, struct ph_bytes source)
{
    const struct ph_id account = ph_id_is_set(forwarder) ? forwarder : sender;
    const struct ph_id domain = ph_owner_of_domain(source);
    return ph_id_is_set(account) && has_customer_of(delivery, account, source) &&
                   !ph_owner_is_suspended(delivery, domain)
               ? account
               : domain;
}

bool ph_owner_is_suspended(const struct ph_delivery *delivery, struct ph_id owner)
{
    return ph_id_is_set(owner) && ph_user_is_blocked(delivery->shared->options.accounts, owner);
}

static void report_used_share(const struct ph_deliveries_options *options, struct ph_id owner)
{
    PH_LOCAL_ARENA(arena);
    const char *name = ph_arena_strdup(&arena, ph_user_name(options->accounts, owner));
    const char *text = ph_arena_printf(
        &arena,
        "%s has used its share of the queue, so its further outgoing mail is refused or not forwarded",
        name[0] == '@' ? name + 1 : name);
    ph_problem_raise(options->log,
                     &(struct ph_problem){PH_PROBLEM_QUEUE_SHARE, text, name,
                                          ph_arena_strdup(&arena, ph_domain_of(ph_bytes_str(name))),
                                          .bytes = options->sending.owner_bytes});
}

bool ph_owner_has_used_share(const struct ph_delivery *delivery, struct ph_id owner)
{
    const struct ph_sending_options *sending = &delivery->shared->options.sending;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    if (sending->owner_bytes == 0 || sending->queue == NULL || delivery->outgoing.resumed != NULL) {
        return false;
    }
    const uint64_t since_us = ph_id_is_renamed(ph_accounts_states(accounts), owner)
                                  ? 0
                                  : ph_name_held_since_us(accounts, ph_delivery_name(delivery, owner));
    const bool is_used = ph_queue_owner_bytes(sending->queue, owner, since_us) >= sending->owner_bytes;
    if (is_used && !delivery->is_dry_run) {
        report_used_share(&delivery->shared->options, owner);
    }
    return is_used;
}

struct held_bytes {
    struct ph_accounts *accounts;
    struct ph_bytes domain;
    uint64_t of_customer;  /* of that domain */
    uint64_t of_strangers; /* for all customers, without what their users submitted */
};

static void add_held(const struct ph_queue_message *message, void *ctx)
{
    struct held_bytes *held = ctx;
    if (message->hold == PH_HOLD_UNDELIVERABLE) {
        const uint64_t bytes =
            message->size > PH_QUEUE_HELD_BYTES_MIN ? message->size : PH_QUEUE_HELD_BYTES_MIN;
        const struct ph_bytes domain = ph_domain_of(ph_bytes_str(ph_queue_owner(message)));
        held->of_customer += ph_domains_have_same_customer(held->accounts, domain, held->domain) ? bytes : 0;
        held->of_strangers +=
            (ph_entry_info(message->origin.entry)->rules & PH_ORIGIN_LIMITED) != 0 ? 0 : bytes;
    }
}

/* Above the limit each customer has a reserve. Together, those are at most as large as the limit. */
bool ph_owner_is_hold_full(const struct ph_delivery *delivery, struct ph_id owner)
{
    const struct ph_sending_options *sending = &delivery->shared->options.sending;
    const uint64_t max_bytes = sending->undeliverable_bytes;
    if (max_bytes == 0 || sending->queue == NULL || delivery->outgoing.resumed != NULL ||
        ph_delivery_has(delivery, PH_ORIGIN_LIMITED) || ph_delivery_has(delivery, PH_ORIGIN_AUTOMATIC)) {
        return false;
    }
    struct ph_queue_stats stats;
    ph_queue_get_stats(sending->queue, &stats);
    if (stats.undeliverable_bytes < max_bytes) {
        return false;
    }
    struct held_bytes held = {delivery->shared->options.accounts,
                              ph_domain_of(ph_delivery_name(delivery, owner))};
    ph_queue_each_held(sending->queue, add_held, &held);
    return held.of_customer > max_bytes / RESERVE_DIVISOR || held.of_strangers / 2 >= max_bytes;
}

/* Returns why OWNER can have no further copy, or NULL. A forward above the share is withheld instead (forwarding.c). */
static const char *lack_of_room(const struct ph_delivery *delivery, struct ph_id owner, bool is_forward)
{
    return !is_forward && ph_owner_has_used_share(delivery, owner)
               ? "too much mail of its owner is queued (outbound.owner_bytes)"
           : ph_owner_is_hold_full(delivery, owner) ? ph_forwarding_reason(PH_FORWARDING_HOLD_FULL)
                                                    : NULL;
}

/* A report must leave, so that the mail that it is about can leave the queue. */
int ph_owner_check_share(struct ph_delivery *delivery, struct ph_bytes address,
                         const struct ph_resolved *resolved, struct ph_error *err)
{
    const struct ph_origin *origin = &delivery->origin;
    if (origin->entry == PH_ENTRY_REPORT || origin->entry == PH_ENTRY_JOURNAL ||
        origin->entry == PH_ENTRY_PROBLEM) {
        return PH_OK;
    }
    const char *reason = resolved->direct.len > 0 ? lack_of_room(delivery, origin->owner, false) : NULL;
    struct ph_id checked = {0}; /* the targets of a large group have one owner */
    for (unsigned i = 0; reason == NULL && i < resolved->targets.outside_count; i++) {
        const struct ph_outside_target *target = &resolved->targets.outside[i];
        const struct ph_id owner = target->is_routed ? origin->owner
                                                     : ph_owner_of_target(delivery, origin->account,
                                                                          target->forwarder, target->source);
        const bool is_forward = !target->is_routed && ph_id_is_set(target->forwarder);
        if (!ph_id_is_set(checked) || !ph_id_eq(owner, checked)) {
            reason = lack_of_room(delivery, owner, is_forward);
            checked = is_forward ? checked : owner;
        }
    }
    if (reason == NULL) {
        return PH_OK;
    }
    delivery->refusal = PH_REFUSAL_QUEUE_SHARE;
    ph_outcome_refuse(delivery, address, resolved->targets.owner, reason);
    return ph_fail(err, PH_EOVERQUOTA, "%s", reason);
}

int ph_owner_reserve_share(struct ph_delivery *delivery)
{
    const struct ph_sending_options *sending = &delivery->shared->options.sending;
    struct ph_outgoing *outgoing = &delivery->outgoing;
    const struct ph_id owner = delivery->origin.owner;
    if (sending->owner_bytes == 0 || !ph_id_is_set(owner) || !ph_delivery_has(delivery, PH_ORIGIN_LIMITED) ||
        outgoing->resumed != NULL || ph_id_is_set(outgoing->reserved_for)) {
        return PH_OK;
    }
    if (!ph_queue_reserve(sending->queue, owner, delivery->spool.size, sending->owner_bytes)) {
        report_used_share(&delivery->shared->options, owner);
        return ph_fail(&delivery->error, PH_EBUSY,
                       "too much mail of its owner is queued (outbound.owner_bytes)");
    }
    outgoing->reserved_for = owner;
    outgoing->reserved_bytes = delivery->spool.size;
    return PH_OK;
}

int ph_owner_check_recipient(const struct ph_delivery *delivery, const struct ph_resolved *resolved,
                             struct ph_error *err)
{
    if (delivery->origin.entry == PH_ENTRY_JOURNAL && resolved->targets.is_discarded) {
        return ph_fail(err, PH_EDENIED, "an alias discards the journal's mail");
    }
    const bool is_local_report = !ph_id_is_set(delivery->origin.account) &&
                                 (resolved->targets.count > 0 || ph_id_is_set(resolved->targets.owner));
    return ph_delivery_has(delivery, PH_ORIGIN_AUTOMATIC) && !is_local_report &&
                   ph_owner_is_suspended(delivery, delivery->origin.owner)
               ? ph_fail(err, PH_EDENIED, "no automatic mail is sent for a suspended user or domain")
               : PH_OK;
}

/* A suspended user has kept the message before this (forwarding.c). The notice of a limit must reach a postmaster who forwards. */
int ph_owner_admit(struct ph_delivery *delivery, struct ph_id owner, unsigned count,
                   struct ph_queue_message *message)
{
    const struct ph_origin *origin = &delivery->origin;
    const char *limit = NULL;
    if (count == 0 || !ph_id_is_set(owner) ||
        (origin->has_proven_recipient && !ph_id_is_set(origin->owner))) {
        return PH_OK;
    }
    if (ph_owner_is_domain(owner) && ph_owner_is_suspended(delivery, owner)) {
        message->hold = PH_HOLD_ACCOUNT;
        message->origin.hold_text = "the domain is suspended";
        return PH_OK;
    }
    const int result = ph_sending_take(delivery, owner, count, &limit);
    if (limit != NULL) {
        message->hold = PH_HOLD_LIMIT;
        message->origin.hold_text = limit;
    }
    return result;
}

int ph_owner_count_forward(struct ph_delivery *delivery, struct ph_id user, bool *out_is_counted)
{
    struct ph_queue_message message = {0};
    const int result = ph_owner_admit(delivery, user, 1, &message);
    *out_is_counted = result == PH_OK && message.hold == PH_HOLD_NONE;
    return result;
}

/* ---- A queue message for each owner ---- */

struct envelope {
    struct ph_queue_message message;
    struct ph_outcome *about;
    struct ph_id owner;
    unsigned count; /* of its recipients, once all are listed */
    struct envelope *next;
};

/* The copies of one owner. */
struct share {
    struct ph_map_node node;
    struct ph_id owner;
    unsigned count; /* of those that are not counted yet */
    struct envelope *envelope;
};

struct grouping {
    struct ph_delivery *delivery;
    const struct ph_owned_copies *copies;
    struct ph_map shares;
    struct envelope first; /* of the caller's owner; it may stay empty */
    unsigned envelope_count;
};

static bool has_owner(const void *item, const void *key)
{
    return ph_id_eq(((const struct share *)item)->owner, *(const struct ph_id *)key);
}

static struct share *share_of(struct grouping *grouping, struct ph_id owner)
{
    const uint32_t hash = ph_hash_bytes(owner.text);
    struct share *share = ph_map_find(&grouping->shares, hash, has_owner, &owner);
    if (share == NULL) {
        share = ph_arena_zalloc(&grouping->delivery->arena, sizeof *share);
        share->owner = owner;
        ph_map_add(&grouping->shares, &share->node, hash);
    }
    return share;
}

/* Admits SHARE, and chooses its envelope. */
static int place(struct grouping *grouping, struct share *share)
{
    if (ph_id_eq(share->owner, grouping->first.owner)) {
        share->envelope = &grouping->first;
        return PH_OK;
    }
    struct envelope wanted = {
        .message = grouping->copies->envelope,
        .owner = grouping->envelope_count < MESSAGES_MAX
                     ? share->owner
                     : ph_owner_of_domain(ph_delivery_name(grouping->delivery, share->owner))};
    wanted.message.hold = PH_HOLD_NONE;
    wanted.message.origin.hold_text = NULL;
    wanted.message.marks &= ~(unsigned)PH_QUEUE_ROUTED;
    const int result = ph_owner_admit(grouping->delivery, share->owner, share->count, &wanted.message);
    struct envelope **link = &grouping->first.next;
    while (*link != NULL &&
           !(ph_id_eq((*link)->owner, wanted.owner) && (*link)->message.hold == wanted.message.hold)) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = ph_arena_copy(&grouping->delivery->arena, &wanted, sizeof wanted);
        grouping->envelope_count++;
    }
    share->envelope = *link;
    return result;
}

static void list_copy(struct ph_arena *arena, struct envelope *envelope, const struct ph_owned_copy *copy)
{
    struct ph_queue_message *message = &envelope->message;
    if (message->recipient_count == 0) {
        message->recipients = ph_arena_alloc(arena, envelope->count * sizeof *message->recipients);
        envelope->about = ph_arena_alloc(arena, envelope->count * sizeof *envelope->about);
    }
    envelope->about[message->recipient_count] = copy->about;
    envelope->about[message->recipient_count].owner = copy->owner;
    message->recipients[message->recipient_count++] = copy->recipient;
}

static int add_envelope(const struct grouping *grouping, struct envelope *envelope)
{
    struct ph_delivery *delivery = grouping->delivery;
    const struct ph_owned_copies *copies = grouping->copies;
    struct ph_queue_message *message = &envelope->message;
    const bool takes_id = copies->may_take_id && !delivery->outgoing.has_used_id;
    const enum ph_sender_use use = envelope == &grouping->first || copies->sender_use == PH_SENDER_EDITED
                                       ? copies->sender_use
                                       : PH_SENDER_FORWARDED;
    delivery->outgoing.has_used_id = delivery->outgoing.has_used_id || takes_id;
    message->id = takes_id ? delivery->id : ph_uuid_gen_next(delivery->shared->options.ids);
    message->origin.owner = ph_arena_strdup(&delivery->arena, ph_delivery_name(delivery, envelope->owner));
    message->origin.owner_id = envelope->owner;
    PH_TRY(ph_enqueue_sender(delivery, envelope->owner, use, &message->sender));
    return ph_enqueue_message(delivery, message, copies->content, envelope->about);
}

int ph_owner_enqueue(struct ph_delivery *delivery, const struct ph_owned_copies *copies)
{
    struct grouping grouping = {.delivery = delivery,
                                .copies = copies,
                                .shares.arena = &delivery->arena,
                                .first = {.message = copies->envelope, .owner = copies->owner}};
    int result = PH_OK;
    for (unsigned i = 0; i < copies->count; i++) {
        share_of(&grouping, copies->list[i].owner)->count += copies->list[i].is_counted ? 0 : 1;
    }
    for (unsigned i = 0; result == PH_OK && i < copies->count; i++) {
        struct share *share = share_of(&grouping, copies->list[i].owner);
        result = share->envelope == NULL ? place(&grouping, share) : PH_OK;
        share->envelope->count++;
    }
    for (unsigned i = 0; result == PH_OK && i < copies->count; i++) {
        list_copy(&delivery->arena, share_of(&grouping, copies->list[i].owner)->envelope, &copies->list[i]);
    }
    for (struct envelope *one = &grouping.first; result == PH_OK && one != NULL; one = one->next) {
        result = one->count > 0 ? add_envelope(&grouping, one) : PH_OK;
    }
    return result;
}
