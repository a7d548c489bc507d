/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/queued_names.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/identity.h"
#include "account/records.h"
#include "account/withdrawn.h"
#include "base/local.h"
#include "delivery/delivery-private.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"
#include "delivery/policy/rules.h"

bool ph_queued_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                    struct ph_arena *arena, struct ph_bytes *out_user)
{
    return ph_identity_follow(ph_accounts_states(accounts), ph_bytes_str(message->user), message->queued_us,
                              arena, out_user);
}

bool ph_queued_owner(struct ph_accounts *accounts, const struct ph_queue_message *message,
                     struct ph_arena *arena, struct ph_bytes *out_user)
{
    return ph_identity_follow(ph_accounts_states(accounts), ph_bytes_str(ph_queue_account(message)),
                              message->queued_us, arena, out_user);
}

int ph_queued_check_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes user;
    struct ph_bytes renamed;
    const bool exists = ph_queued_user(accounts, message, &arena, &user);
    const char *reason = !exists ? "was removed" : ph_user_is_blocked(accounts, user) ? "is suspended" : NULL;
    /* The lookup itself renames an account whose entry has a new address. */
    if (reason == NULL && ph_directory_refuses(accounts, user, &arena) &&
        (!ph_queued_user(accounts, message, &arena, &renamed) ||
         ph_directory_refuses(accounts, renamed, &arena))) {
        reason = "is disabled or deleted in the directory";
    }
    return reason == NULL ? PH_OK : ph_fail(err, PH_EDENIED, "the user %s", reason);
}

/* Replaces the canonical *NAME, if it has changed hands. Returns PH_ECONFLICT if it has not, and PH_ENOTFOUND for a removed account. */
static int follow_name(struct ph_account_states *states, uint64_t at_us, struct ph_arena *arena,
                       struct ph_bytes *name)
{
    const struct ph_holder holder = ph_identity_at(states, *name, at_us, arena);
    const bool was_mapping =
        holder.is_vacant && (ph_identity_is_vacant(states, *name) || ph_bytes_eq(holder.key, PH_BYTES("#")));
    if (was_mapping || ph_bytes_eq(holder.key, ph_identity_key(states, *name, arena))) {
        return PH_ECONFLICT;
    }
    return ph_identity_find(states, holder.key, arena, name) ? PH_OK : PH_ENOTFOUND;
}

/* Returns PH_ECONFLICT if the address has not changed hands. */
static int follow_spelling(struct ph_delivery *delivery, uint64_t at_us, struct ph_bytes *address)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_account_states *states = ph_accounts_states(options->accounts);
    struct ph_arena *arena = &delivery->arena;
    struct ph_bytes name;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (ph_address_canonical(*address, arena, &name, NULL) != PH_OK ||
        !ph_address_split(name, &local, &domain)) {
        return PH_ECONFLICT;
    }
    const size_t tag = ph_bytes_find(local, (uint8_t)options->subaddress_separator);
    const bool has_tag = tag < local.len && ph_recipient_is_missing(options->accounts, '\0', name);
    const struct ph_bytes base = ph_address_join(ph_bytes_first(local, tag), domain, arena);
    (void)!ph_user_check(options->accounts, has_tag ? base : name,
                         NULL); /* applies a change in the directory */
    int result = follow_name(states, at_us, arena, &name);
    if (result == PH_ECONFLICT && has_tag) {
        name = base;
        result = follow_name(states, at_us, arena, &name);
    }
    *address = result == PH_OK ? name : *address;
    return result;
}

int ph_delivery_follow_address(struct ph_delivery *delivery, uint64_t at_us, struct ph_bytes *address)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    int result = follow_spelling(delivery, at_us, address);
    if (result == PH_ECONFLICT &&
        ph_account_state_is_used(ph_accounts_states(options->accounts), PH_ACCOUNT_HOLDERS)) {
        struct ph_bytes name = ph_recipient_follow_domain_aliases(
            options->accounts, options->subaddress_separator, *address, &delivery->arena);
        result = name.len > 0 ? follow_spelling(delivery, at_us, &name) : result;
        *address = result == PH_OK ? name : *address;
    }
    return result == PH_ECONFLICT ? PH_OK : result;
}

int ph_delivery_find_alias_removal(struct ph_delivery *delivery, struct ph_bytes address, uint64_t *out_us,
                                   struct ph_error *err)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_arena *arena = &delivery->arena;
    *out_us = 0;
    if (!ph_account_state_is_used(ph_accounts_states(options->accounts), PH_ACCOUNT_HOLDERS)) {
        return PH_OK;
    }
    struct ph_bytes names[] = {
        {0},
        ph_recipient_follow_domain_aliases(options->accounts, options->subaddress_separator, address, arena)};
    if (ph_address_canonical(address, arena, &names[0], NULL) != PH_OK) {
        return PH_OK;
    }
    const size_t count = names[1].len > 0 ? 2 : 1;
    const bool has_tag = ph_recipient_is_missing(options->accounts, '\0', names[count - 1]);
    uint64_t held_until_us = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_former_holders former;
        if (has_tag) {
            names[i] = ph_policy_base_address(names[i], options->subaddress_separator, arena);
        }
        ph_identity_former(ph_accounts_states(options->accounts), names[i], arena, &former);
        /* The delivery meets any other error of the lookup again. */
        const uint64_t until_us =
            ph_user_check(options->accounts, names[i], NULL) == PH_OK ? UINT64_MAX : former.until_us;
        held_until_us = until_us > held_until_us ? until_us : held_until_us;
    }
    for (size_t i = 0; held_until_us > 0 && i < count; i++) {
        uint64_t removed_us = 0;
        PH_TRY(ph_withdrawn_get(options->accounts,
                                &(struct ph_granted){PH_RECORD_ALIASES, names[i], PH_BYTES("")}, &removed_us,
                                err));
        *out_us = removed_us > *out_us && removed_us < held_until_us ? removed_us : *out_us;
    }
    return PH_OK;
}

bool ph_delivery_has_parted(struct ph_delivery *delivery, struct ph_bytes user, struct ph_bytes address,
                            uint64_t at_us)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    const struct ph_bytes base =
        ph_policy_base_address(address, delivery->shared->options.subaddress_separator, &delivery->arena);
    return !ph_domains_have_same_customer(accounts, ph_domain_of(address), ph_domain_of(user)) &&
           (ph_address_changed_hands_us(accounts, user) > at_us ||
            ph_address_changed_hands_us(accounts, address) > at_us ||
            ph_address_changed_hands_us(accounts, base) > at_us);
}

/* An alias or a group has no identity, so it is followed with its domain. PH_ENOTFOUND: that has changed hands since AT_US. */
static int follow_tenure(struct ph_delivery *delivery, uint64_t at_us, struct ph_bytes *address)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_arena *arena = &delivery->arena;
    struct ph_bytes name;
    if (ph_srs_is_address(*address) || ph_address_canonical(*address, arena, &name, NULL) != PH_OK ||
        ph_domain_tenure_start_us(options->accounts, ph_domain_of(name)) <= at_us) {
        return PH_OK;
    }
    const struct ph_bytes names[] = {name,
                                     ph_policy_base_address(name, options->subaddress_separator, arena)};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const bool is_user = ph_user_check(options->accounts, names[i], NULL) != PH_ENOTFOUND;
        if (!ph_domain_tenure_excludes(options->accounts, names[i], is_user, at_us)) {
            return PH_OK;
        }
    }
    const struct ph_bytes domain = ph_domain_of(name);
    const struct ph_bytes present =
        ph_domain_follow(ph_accounts_states(options->accounts), domain, at_us, arena);
    if (present.len == 0) {
        return PH_ENOTFOUND;
    }
    *address = ph_address_join(ph_bytes_first(name, name.len - domain.len - 1), present, arena);
    return PH_OK;
}

/* A domain that was removed since AT_US may have moved to another host. If it was renamed first, the mail is still this site's. */
static void follow_removed_domain(struct ph_delivery *delivery, uint64_t at_us, struct ph_bytes *address)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct ph_bytes name;
    if (ph_address_canonical(*address, &delivery->arena, &name, NULL) != PH_OK ||
        ph_domain_tenure_start_us(accounts, ph_domain_of(name)) <= at_us) {
        return;
    }
    struct ph_bytes present = name;
    if (ph_delivery_follow_address(delivery, at_us, &present) == PH_OK &&
        (!ph_bytes_eq(present, name) || follow_tenure(delivery, at_us, &present) == PH_OK)) {
        *address = ph_bytes_eq(present, name) ? *address : present;
    }
}

int ph_delivery_add_queued_recipient(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                     const char *address, unsigned *out_index, struct ph_error *err)
{
    struct ph_bytes present = ph_bytes_str(address);
    const char *reason = NULL;
    if (ph_deliveries_check_local(delivery->shared, address, err) == PH_OK) {
        uint64_t alias_removed_us = 0;
        PH_TRY(ph_delivery_find_alias_removal(delivery, present, &alias_removed_us, err));
        if (follow_tenure(delivery, message->queued_us, &present) != PH_OK) {
            reason = "the domain has changed hands since the message was queued";
        } else if (alias_removed_us > message->queued_us ||
                   ph_delivery_follow_address(delivery, message->queued_us, &present) != PH_OK) {
            reason = "the user who had this address was removed";
        } else if (message->origin.entry == PH_ENTRY_JOURNAL &&
                   ph_address_changed_hands_us(delivery->shared->options.accounts, present) >
                       message->queued_us) {
            reason = "the journal's address has changed hands since the copy was queued";
        }
    } else {
        follow_removed_domain(delivery, message->queued_us, &present);
    }
    if (reason == NULL) {
        return ph_delivery_add_address(delivery, present, true, out_index, err);
    }
    ph_outcome_refuse(delivery, present, PH_BYTES(""), reason);
    return ph_fail(err, PH_ENOTFOUND, "%s", reason);
}

int ph_delivery_add_queued_sender(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                  unsigned *out_index, struct ph_error *err)
{
    struct ph_bytes user;
    if (!ph_queued_user(delivery->shared->options.accounts, message, &delivery->arena, &user) &&
        !ph_srs_is_address(ph_bytes_str(message->sender)) &&
        ph_deliveries_check_local(delivery->shared, message->sender, err) != PH_ENOTFOUND) {
        return ph_fail(err, PH_ENOTFOUND, "the user who sent the message was removed");
    }
    struct ph_bytes sender = {0};
    if (ph_domain_of(user).len > 0 && !ph_srs_is_address(ph_bytes_str(message->sender)) &&
        ph_address_canonical(ph_bytes_str(message->sender), &delivery->arena, &sender, NULL) == PH_OK &&
        ph_delivery_follow_address(delivery, message->queued_us, &sender) == PH_OK &&
        ph_delivery_has_parted(delivery, user, sender, message->queued_us) &&
        ph_deliveries_check_local(delivery->shared, message->sender, err) == PH_OK) {
        return ph_delivery_add_recipient(delivery, user, out_index,
                                         err); /* they sent as an address that another customer has now */
    }
    int result = ph_delivery_add_queued_recipient(delivery, message, message->sender, out_index, err);
    if (result == PH_ENOTFOUND && ph_domain_of(user).len > 0 &&
        ph_name_held_since_us(delivery->shared->options.accounts, ph_term_domain(user)) >
            message->queued_us) {
        result = ph_delivery_add_recipient(delivery, user, out_index,
                                           err); /* the account has moved with its domain */
    }
    /* A system account without an alias gets its mail where root does. */
    const char *fallbacks[] = {ph_arena_printf(&delivery->arena, "root%s", strchrnul(message->sender, '@')),
                               "postmaster"};
    for (size_t i = 0; i < 2 && result == PH_ENOTFOUND && message->origin.entry == PH_ENTRY_SENDMAIL; i++) {
        result = ph_delivery_add_recipient(delivery, ph_bytes_str(fallbacks[i]), out_index, err);
    }
    return result;
}
