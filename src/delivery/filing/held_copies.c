/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A legal hold keeps all mail of its users (account/holds.h). A message that a held user's script or forward leaves in none of their
 * mailboxes is stored in their vault instead, by the plan of the delivery.
 */
#include "account/holds.h"
#include "base/local.h"
#include "delivery/filing/filing.h"
#include "mailbox/hidden.h"
#include "mailbox/message/vault.h"

struct search {
    struct ph_delivery *delivery;
    struct ph_target_set seen; /* the users who have a copy, or were checked */
    struct ph_target_set *held;
};

static bool has_own_copy(const struct ph_delivery_target *target)
{
    const struct ph_filed_copy *copy = target->filing == NULL ? NULL : target->filing->copies;
    while (copy != NULL && ph_id_is_set(copy->owner)) {
        copy = copy->next;
    }
    return target->filing == NULL || copy != NULL;
}

static bool is_new(struct search *search, struct ph_id user)
{
    const unsigned count = search->seen.count;
    return ph_id_is_set(user) &&
           ph_target_set_add(&search->seen, &(struct ph_target){user, PH_BYTES("INBOX")}) == count;
}

/* NAMED_BY is as in struct ph_delivery_target. */
static int add_if_held(struct search *search, struct ph_id user, unsigned named_by)
{
    struct ph_delivery *delivery = search->delivery;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    bool is_held = false;
    PH_TRY(is_new(search, user)
               ? ph_holds_apply(accounts, user, PH_DB_THIS_DATACENTER, &is_held, &delivery->error)
               : PH_OK);
    if (!is_held) {
        return PH_OK;
    }
    PH_TRY(ph_user_check(accounts, user, &delivery->error));
    /* The flag keeps the copy off the self-service page, which must not reveal the hold. */
    struct ph_filed_copy copy = {.owner = ph_hidden_user(user, PH_HIDDEN_VAULT, &delivery->arena),
                                 .mailbox = PH_BYTES("INBOX"),
                                 .kept.flags = PH_VAULT_RESTORED};
    const struct ph_filing filing = {.copies = ph_arena_copy(&delivery->arena, &copy, sizeof copy),
                                     .copy_count = 1};
    const unsigned index = ph_target_set_add(search->held, &(struct ph_target){user, copy.mailbox});
    search->held->list[index].filing = ph_arena_copy(&delivery->arena, &filing, sizeof filing);
    search->held->list[index].named_by = named_by;
    return PH_OK;
}

static int add_forwarders(struct search *search, const struct ph_passed_address *passed, unsigned named_by)
{
    for (; passed != NULL; passed = passed->next) {
        PH_TRY(add_if_held(search, passed->user, named_by));
    }
    return PH_OK;
}

static int add_all(struct search *search)
{
    const struct ph_delivery *delivery = search->delivery;
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (!ph_delivery_target_is_out(target) && has_own_copy(target)) {
            (void)is_new(search, target->target.user);
        }
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (!ph_delivery_target_is_out(target) && target->filing != NULL) {
            PH_TRY(add_if_held(search, target->target.user, target->named_by));
            PH_TRY(add_forwarders(search, target->filing->passed, 0));
        }
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!recipient->is_removed && ph_delivery_recipient_result(delivery, i) == PH_OK) {
            PH_TRY(add_forwarders(search, recipient->passed, i + 1));
        }
    }
    return PH_OK;
}

int ph_filing_find_held(struct ph_delivery *delivery, struct ph_target_set *held)
{
    if (delivery->is_dry_run || ph_delivery_is_postponed(delivery) ||
        !ph_holds_may_exist(delivery->shared->options.accounts)) {
        return PH_OK;
    }
    struct search search = {.delivery = delivery, .held = held};
    const int result = add_all(&search);
    ph_target_set_fini(&search.seen);
    return result;
}
