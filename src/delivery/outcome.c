/* SPDX-License-Identifier: Apache-2.0 */
/* Outcomes wait until the message ends, because only then are its id and its Message-ID known. */
#include "delivery/outcome.h"

#include "account/domain_settings.h"
#include "base/local.h"
#include "delivery/counting.h"
#include "delivery/intake/intake.h"
#include "mailbox/history.h"

/* A client may name any number of recipients that are refused. */
enum { WAITING_REFUSALS_MAX = 200 };

void ph_delivery_set_dry_run(struct ph_delivery *delivery)
{
    delivery->is_dry_run = true;
}

const struct ph_outcome *ph_delivery_outcomes(const struct ph_delivery *delivery)
{
    return delivery->outcomes.first;
}

static void write_outcome(struct ph_delivery *delivery, const struct ph_outcome *outcome)
{
    struct ph_by by = delivery->origin.by;
    const struct ph_access access = {.user = outcome->user, .is_administrator = true, .by = &by};
    const bool has_id = strcmp(outcome->event, "refused") != 0;
    const struct ph_bytes name = ph_delivery_name(delivery, outcome->user);
    const struct ph_bytes domain = ph_domain_of(name.len > 0 ? name : outcome->to);
    const struct ph_bytes owner_domain = ph_domain_of(ph_delivery_name(delivery, outcome->owner));
    const bool has_other_owner = owner_domain.len > 0 && !ph_bytes_ieq(owner_domain, domain);
    const struct ph_history_event event = {
        .name = outcome->event,
        .user = outcome->user,
        .mailbox = outcome->mailbox,
        .has_sender = true,
        .sender = delivery->sender,
        .reason = outcome->reason,
        .recipient = outcome->recipient,
        .remote_host = "",
        .owner = has_other_owner ? outcome->owner : PH_NO_ID,
        .ids = {outcome->id != NULL ? outcome->id : &delivery->id, 0, has_id ? 1 : 0},
    };
    PH_LOCAL_HEAP char *to =
        outcome->to.len == 0 || ph_bytes_eq(outcome->to, name) ? NULL : ph_bytes_dup(outcome->to);
    by.to = to;
    ph_history_tell(delivery->shared->options.mailboxes, &access, &event, NULL);
}

void ph_outcome_add(struct ph_delivery *delivery, struct ph_outcome outcome)
{
    struct ph_outcomes *outcomes = &delivery->outcomes;
    struct ph_outcome *kept = ph_arena_copy(&delivery->arena, &outcome, sizeof outcome);
    *(outcomes->last == NULL ? &outcomes->first : &outcomes->last->next) = kept;
    outcomes->last = kept;
    outcomes->count++;
}

/* LOCAL is an address in the local domain that the outcome concerns, or empty. */
static void add_final(struct ph_delivery *delivery, const char *event, struct ph_bytes to, struct ph_id user,
                      struct ph_bytes local, const char *reason)
{
    if (strcmp(event, "refused") == 0) {
        ph_counting_refused(delivery, local);
    }
    struct ph_arena *arena = &delivery->arena;
    struct ph_outcome outcome = {
        event,           to, user, ph_id_is_set(user) ? PH_BYTES("INBOX") : PH_BYTES(""), .reason = reason,
        .is_final = true};
    if (delivery->outcomes.count >= WAITING_REFUSALS_MAX && !delivery->is_dry_run) {
        write_outcome(delivery, &outcome);
        return;
    }
    outcome.to = ph_arena_bytes(arena, to);
    outcome.user = ph_id_copy(arena, user);
    outcome.reason = ph_arena_strdup(arena, ph_bytes_str(reason));
    ph_outcome_add(delivery, outcome);
}

void ph_outcome_refuse(struct ph_delivery *delivery, struct ph_bytes to, struct ph_id user,
                       const char *reason)
{
    delivery->outcomes.has_refusal = delivery->plan != NULL;
    add_final(delivery, "refused", to, user, ph_delivery_name(delivery, user), reason);
}

void ph_outcome_refuse_unknown(struct ph_delivery *delivery, struct ph_bytes to, const char *reason)
{
    delivery->outcomes.has_refusal = delivery->plan != NULL;
    add_final(delivery, "refused", to, PH_NO_ID, to, reason);
}

void ph_delivery_note(struct ph_delivery *delivery, const char *event, struct ph_bytes to, const char *reason)
{
    if (to.len > 0 || delivery->recipient_count == 0) {
        struct ph_id owner = PH_NO_ID;
        for (unsigned i = 0; i < delivery->recipient_count && !ph_id_is_set(owner); i++) {
            owner = ph_bytes_eq(delivery->recipients[i].address, to) ? delivery->recipients[i].owner : owner;
        }
        add_final(delivery, event, to, owner, ph_delivery_name(delivery, owner), reason);
        return;
    }
    ph_intake_read_message_id(delivery);
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!recipient->is_removed) {
            add_final(delivery, event, recipient->address, recipient->owner, recipient->local, reason);
        }
    }
}

void ph_outcomes_write(struct ph_delivery *delivery, bool is_stored)
{
    if (delivery->is_dry_run) {
        return;
    }
    for (const struct ph_outcome *outcome = delivery->outcomes.first; outcome != NULL;
         outcome = outcome->next) {
        if (is_stored || outcome->is_final) {
            write_outcome(delivery, outcome);
        }
    }
    delivery->outcomes = (struct ph_outcomes){0};
}
