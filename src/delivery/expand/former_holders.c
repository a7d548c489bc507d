/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/former_holders.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/identity.h"
#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "delivery/expand/recipient.h"
#include "delivery/outcome.h"
#include "delivery/policy/policy.h"
#include "mailbox/user/scripts.h"
#include "mime/mail_date.h"

enum { BOUNCE_BYTES_MAX = 128 * 1024, BOUNCE_DAYS = 30 };
static const uint64_t SECOND_US = 1000000;

/* Finds the name in ADDRESS, with or without its subaddress, that has been given up at some time. */
static bool find_reused_name(struct ph_delivery *delivery, struct ph_bytes address, struct ph_bytes *out_name)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_account_states *states = ph_accounts_states(options->accounts);
    if (!ph_account_state_is_used(states, PH_ACCOUNT_HOLDERS) ||
        ph_address_canonical(address, &delivery->arena, out_name, NULL) != PH_OK) {
        return false;
    }
    if (!ph_account_state_get(states, PH_ACCOUNT_HOLDERS, *out_name, NULL, NULL)) {
        *out_name = ph_policy_base_address(*out_name, options->subaddress_separator, &delivery->arena);
    }
    return ph_account_state_get(states, PH_ACCOUNT_HOLDERS, *out_name, NULL, NULL);
}

/* ---- Scripts ---- */

/* Follows a group or an alias, which has no identity, if its DOMAIN was renamed after AT_US and before it changed hands. */
static void follow_domain(struct ph_delivery *delivery, struct ph_bytes domain, uint64_t at_us,
                          struct ph_bytes *address)
{
    struct ph_arena *arena = &delivery->arena;
    const struct ph_bytes present =
        ph_domain_follow(ph_accounts_states(delivery->shared->options.accounts), domain, at_us, arena);
    if (present.len > 0) {
        *address = ph_address_join(ph_bytes_first(*address, address->len - ph_domain_of(*address).len - 1),
                                   present, arena);
    }
}

/* Refuses an ADDRESS of another customer than USER's if either domain has changed hands since AT_US. A domain that has not been added
 * again may have moved to another host. */
static int check_customer(struct ph_delivery *delivery, struct ph_bytes user, struct ph_bytes address,
                          uint64_t at_us)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct ph_bytes name = {0};
    if (ph_address_canonical(address, &delivery->arena, &name, NULL) != PH_OK ||
        !ph_delivery_has_parted(delivery, user, name, at_us)) {
        return PH_OK;
    }
    const int result = ph_domain_check(accounts, ph_domain_of(name), &delivery->error);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    return ph_fail(
        &delivery->error, PH_EDENIED,
        "%.100s: a domain was removed and added again, or has another customer; save the script again to confirm the address",
        ph_arena_strdup(&delivery->arena, address));
}

static int follow(struct ph_delivery *delivery, struct ph_bytes user, const struct ph_sieve_action *action,
                  struct ph_bytes *address)
{
    static const struct ph_access server = {.is_administrator = true};
    struct ph_script_list list;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct ph_bytes name = {0};
    struct ph_bytes domain = {0};
    uint64_t alias_removed_us = 0;
    bool is_reused = find_reused_name(delivery, *address, &name);
    if (!action->is_trusted && ph_account_state_is_used(ph_accounts_states(accounts), PH_ACCOUNT_HOLDERS)) {
        const struct ph_bytes other = ph_recipient_follow_domain_aliases(
            accounts, delivery->shared->options.subaddress_separator, *address, &delivery->arena);
        is_reused = is_reused || (other.len > 0 && find_reused_name(delivery, other, &name));
        PH_TRY(ph_delivery_find_alias_removal(delivery, *address, &alias_removed_us, &delivery->error));
    }
    const uint64_t tenure_start_us =
        ph_domain_canonical(ph_domain_of(*address), &delivery->arena, &domain, NULL) == PH_OK
            ? ph_domain_tenure_start_us(accounts, domain)
            : 0;
    const uint64_t own_start_us = ph_address_changed_hands_us(accounts, user);
    const bool may_cross =
        own_start_us > 0 && !ph_domains_have_same_customer(accounts, domain, ph_domain_of(user));
    if (action->is_trusted || (!is_reused && alias_removed_us == 0 && tenure_start_us == 0 && !may_cross)) {
        return PH_OK;
    }
    int result = ph_scripts_list(delivery->shared->options.mailboxes, &server, user, &delivery->arena, &list,
                                 &delivery->error);
    /* A global script that the user's script includes is not in the list. */
    const struct ph_script_info *script = ph_script_list_find(&list, ph_bytes_str(action->script_name));
    struct ph_bytes present = *address;
    if (result != PH_OK || script == NULL) {
        return result;
    }
    if (alias_removed_us > script->stored_us ||
        (is_reused && ph_delivery_follow_address(delivery, script->stored_us, &present) != PH_OK)) {
        return ph_fail(
            &delivery->error, PH_EDENIED,
            "%.100s: the user who had this address was removed; save the script again to confirm the address",
            ph_arena_strdup(&delivery->arena, *address));
    }
    const bool is_account =
        is_reused &&
        (!ph_bytes_eq(present, *address) ||
         !ph_identity_at(ph_accounts_states(accounts), name, script->stored_us, &delivery->arena).is_vacant);
    if (!is_account && tenure_start_us > script->stored_us) {
        follow_domain(delivery, domain, script->stored_us, &present);
    }
    *address = ph_bytes_str(ph_arena_strdup(&delivery->arena, present));
    return result == PH_OK ? check_customer(delivery, user, *address, script->stored_us) : result;
}

/* The forward of a user who has left is for their own mail, and not for what a colleague's script passed to them. */
static int check_leaver(struct ph_delivery *delivery, struct ph_bytes user, struct ph_bytes address)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_account_states *states = ph_accounts_states(options->accounts);
    if (!ph_account_state_is_used(states, PH_ACCOUNT_CLOSED)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_targets targets;
    const int result = ph_recipient_expand(options->accounts, options->subaddress_separator, address, &arena,
                                           &targets, &delivery->error);
    if (result != PH_OK) {
        return ph_error_is_trouble(result) ? result : PH_OK; /* the action meets the refusal again */
    }
    return targets.owner.len > 0 &&
                   ph_account_state_get(states, PH_ACCOUNT_CLOSED, targets.owner, NULL, NULL) &&
                   !ph_address_is_of_other_customer(options->accounts, user, targets.address)
               ? ph_fail(&delivery->error, PH_EDENIED,
                         "%.100s: the user has left; name another address in the script",
                         ph_arena_strdup(&arena, address))
               : PH_OK;
}

static int follow_and_check(struct ph_delivery *delivery, struct ph_bytes user,
                            const struct ph_sieve_action *action, struct ph_bytes *address)
{
    PH_TRY(follow(delivery, user, action, address));
    return action->is_trusted ? PH_OK : check_leaver(delivery, user, *address);
}

int ph_former_check_owner(struct ph_delivery *delivery, struct ph_bytes user,
                          const struct ph_sieve_action *action, struct ph_bytes owner)
{
    struct ph_bytes present = owner;
    PH_TRY(follow(delivery, user, action, &present));
    return ph_bytes_eq(present, owner)
               ? PH_OK
               : ph_fail(
                     &delivery->error, PH_EDENIED,
                     "%.100s: the user who had this address was renamed; save the script again to confirm the address",
                     ph_arena_strdup(&delivery->arena, owner));
}

int ph_former_follow_action(struct ph_delivery *delivery, struct ph_bytes user,
                            struct ph_sieve_action *action)
{
    if (action->kind == PH_SIEVE_REDIRECT) {
        return follow_and_check(delivery, user, action, &action->redirect.address);
    }
    struct ph_sieve_strings *lists[] = {&action->notify.to, &action->notify.cc, &action->notify.bcc};
    int result = PH_OK;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        struct ph_bytes *items = ph_arena_alloc(&delivery->arena, (lists[i]->count + 1) * sizeof *items);
        for (size_t k = 0; k < lists[i]->count; k++) {
            items[k] = lists[i]->items[k];
            result = result == PH_OK ? follow_and_check(delivery, user, action, &items[k]) : result;
        }
        lists[i]->items = items;
    }
    return result;
}

/* ---- Bounces ---- */

/* Finds the first Date field in the body. That is the returned message's, in a report (RFC 3464) and in a plain text. *OUT_MS is 0 if
 * there is none. */
static int find_returned_date(struct ph_delivery *delivery, int64_t *out_ms)
{
    const struct ph_bytes field = PH_BYTES("Date:");
    const uint64_t start = ph_delivery_header_bytes(delivery);
    const uint64_t left = delivery->spool.size - start;
    const size_t len = left < BOUNCE_BYTES_MAX ? (size_t)left : BOUNCE_BYTES_MAX;
    uint8_t *text = ph_arena_alloc(&delivery->arena, len + 1);
    const int result = len == 0 ? PH_OK : ph_spool_read(&delivery->spool, start, text, len, &delivery->error);
    *out_ms = 0;
    for (struct ph_bytes rest = ph_bytes_of(text, len); result == PH_OK && rest.len > 0;) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        if (ph_bytes_ieq(ph_bytes_first(line, field.len), field)) {
            *out_ms = ph_mail_date_parse(ph_bytes_from(line, field.len), out_ms) ? *out_ms : 0;
            break;
        }
        rest = ph_bytes_from(rest, line.len + 1);
    }
    return result;
}

/* The time limit keeps a sender's wrong clock, or an old message that is sent again, from costing the present holder bounces forever. */
int ph_former_check_bounce(struct ph_delivery *delivery)
{
    struct ph_account_states *states = ph_accounts_states(delivery->shared->options.accounts);
    struct ph_delivery_recipient *recipient = &delivery->recipients[0];
    struct ph_arena *arena = &delivery->arena;
    const enum ph_entry entry = delivery->origin.entry;
    struct ph_former_holders former;
    struct ph_bytes name;
    int64_t date_ms = 0;
    if (delivery->sender.len > 0 || delivery->recipient_count > 1 ||
        (entry != PH_ENTRY_SMTP && entry != PH_ENTRY_LMTP && entry != PH_ENTRY_NETWORK) ||
        !find_reused_name(delivery, recipient->local, &name)) {
        return PH_OK;
    }
    ph_identity_former(states, name, arena, &former);
    if (ph_account_states_now_us(states) > former.until_us + (SECOND_US * 86400 * BOUNCE_DAYS)) {
        return PH_OK;
    }
    const int result = find_returned_date(delivery, &date_ms);
    if (result != PH_OK || date_ms <= 0) {
        return result;
    }
    /* A renamed account still gets its bounces through the alias that the rename left. */
    const struct ph_holder sender = ph_identity_at(states, name, (uint64_t)date_ms * 1000, arena);
    if (sender.is_vacant || ph_bytes_eq(sender.key, ph_identity_key(states, name, arena)) ||
        (ph_identity_is_vacant(states, name) && !ph_identity_was_removed(states, sender.key, arena))) {
        return PH_OK;
    }
    recipient->rejection = "The user who sent the returned message no longer has this address";
    delivery->is_rejected = true;
    ph_outcome_refuse(delivery, recipient->address, PH_BYTES(""), "a bounce for the address's former holder");
    return ph_fail(&delivery->error, PH_EDENIED, "%s", recipient->rejection);
}
