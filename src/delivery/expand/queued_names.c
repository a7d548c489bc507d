/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/queued_names.h"

#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/epoch.h"
#include "base/local.h"
#include "delivery/delivery-private.h"
#include "delivery/expand/holders.h"
#include "delivery/policy/policy.h"

static bool survives(struct ph_accounts *accounts, const struct ph_queue_message *message, struct ph_id user)
{
    return !ph_id_is_set(user) || ph_id_survives(ph_accounts_states(accounts), user, message->queued_us);
}

bool ph_queued_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                    struct ph_id *out_user)
{
    *out_user = ph_queue_user_id(message);
    return survives(accounts, message, *out_user);
}

bool ph_queued_owner(struct ph_accounts *accounts, const struct ph_queue_message *message,
                     struct ph_id *out_user)
{
    *out_user = ph_queue_account_id(message);
    return survives(accounts, message, *out_user);
}

uint64_t ph_queued_missed_epoch(struct ph_accounts *accounts, const struct ph_queue_message *message)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_id owner = ph_queue_account_id(message);
    const uint64_t epoch = ph_epoch_of(states, owner);
    if (epoch <= message->origin.epoch) {
        return 0;
    }
    /* A lockdown outlasts the account. A keyspace shared with James reuses ids, so the epoch may be a later account's. */
    return survives(accounts, message, owner) || !ph_id_is_current(states, owner) ? epoch : 0;
}

int ph_queued_check_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_id user;
    const char *reason = !ph_queued_user(accounts, message, &user) ? "was removed"
                         : ph_user_is_blocked(accounts, user)      ? "is suspended"
                         : ph_directory_refuses(accounts, user, &arena)
                             ? "is disabled or deleted in the directory"
                             : NULL;
    return reason == NULL ? PH_OK : ph_fail(err, PH_EDENIED, "the user %s", reason);
}

static bool is_user(struct ph_delivery *delivery, struct ph_bytes address)
{
    struct ph_id user;
    return ph_user_find(delivery->shared->options.accounts, address, &delivery->arena, &user, NULL) !=
           PH_ENOTFOUND;
}

/* Reports whether the domain of the canonical NAME has changed hands since AT_US, and no user has had NAME all the time. */
static bool is_of_next_tenure(struct ph_delivery *delivery, struct ph_bytes name, uint64_t at_us)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const struct ph_bytes base =
        ph_policy_base_address(name, options->subaddress_separator, &delivery->arena);
    return ph_domain_tenure_excludes(options->accounts, name, is_user(delivery, name), at_us) &&
           ph_domain_tenure_excludes(options->accounts, base, is_user(delivery, base), at_us);
}

/* Replaces *ADDRESS, which MESSAGE has with HOLDER, with the present one. Returns why it leads nowhere, or NULL. */
static const char *follow(struct ph_delivery *delivery, const struct ph_queue_message *message,
                          struct ph_id holder, struct ph_bytes *address)
{
    static const char changed_hands[] = "the domain has changed hands since the message was queued";
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_arena *arena = &delivery->arena;
    const struct ph_bytes queued = *address;
    const struct ph_holder_path path =
        ph_holder_path(options->accounts, options->subaddress_separator, queued, arena);
    if (path.count == 0 || ph_srs_is_address(queued)) {
        return NULL;
    }
    const struct ph_bytes name = path.list[0];
    const struct ph_bytes domain = ph_domain_of(name);
    const bool has_new_tenure = ph_domain_tenure_start_us(options->accounts, domain) > message->queued_us;
    (void)is_user(delivery, path.list[path.count - 1]); /* applies a change in the directory */
    holder = ph_id_is_set(holder) ? holder : ph_holder_first(options->accounts, &path);
    if (!ph_holder_follow(options->accounts, &path, holder, message->queued_us, address)) {
        return has_new_tenure ? changed_hands : "the user, alias or group who had this address was removed";
    }
    const bool has_moved = !ph_bytes_eq(*address, queued);
    if (!has_new_tenure ||
        (has_moved ? is_user(delivery, *address) : !is_of_next_tenure(delivery, name, message->queued_us))) {
        return NULL;
    }
    /* Any other address belongs to its domain. */
    const struct ph_bytes present =
        ph_domain_follow(ph_accounts_states(options->accounts), domain, message->queued_us, arena);
    if (present.len > 0 && !has_moved) {
        *address = ph_address_join(ph_bytes_first(name, name.len - domain.len - 1), present, arena);
    }
    return present.len > 0 ? NULL : changed_hands;
}

/* A domain that was removed since may have moved to another host. If it was renamed first, the mail is still this site's. */
static struct ph_bytes follow_outside(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                      struct ph_id holder, struct ph_bytes address)
{
    struct ph_bytes domain;
    struct ph_bytes present = address;
    return ph_domain_canonical(ph_domain_of(address), &delivery->arena, &domain, NULL) == PH_OK &&
                   ph_domain_tenure_start_us(delivery->shared->options.accounts, domain) >
                       message->queued_us &&
                   follow(delivery, message, holder, &present) == NULL
               ? present
               : address;
}

int ph_delivery_add_queued_recipient(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                     const struct ph_queue_recipient *recipient, unsigned *out_index,
                                     struct ph_error *err)
{
    struct ph_bytes present = ph_bytes_str(recipient->address);
    const int is_local = ph_deliveries_check_local(delivery->shared, recipient->address, err);
    if (is_local == PH_ENOTFOUND) {
        return ph_delivery_add_address(
            delivery, follow_outside(delivery, message, recipient->holder, present), true, out_index, err);
    }
    PH_TRY(is_local);
    const char *reason = follow(delivery, message, recipient->holder, &present);
    if (reason == NULL && message->origin.entry == PH_ENTRY_JOURNAL &&
        ph_address_changed_hands_us(delivery->shared->options.accounts, present) > message->queued_us) {
        reason = "the journal's address has changed hands since the copy was queued";
    }
    if (reason == NULL) {
        return ph_delivery_add_address(delivery, present, true, out_index, err);
    }
    ph_outcome_refuse(delivery, present, PH_NO_ID, reason);
    return ph_fail(err, PH_ENOTFOUND, "%s", reason);
}

/* Reports whether USER has sent MESSAGE as a local address that another customer has now. */
static bool has_lost_sender(struct ph_delivery *delivery, const struct ph_queue_message *message,
                            struct ph_id user)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_bytes sender = ph_bytes_str(message->sender);
    (void)follow(delivery, message, message->sender_holder, &sender);
    return ph_address_canonical(sender, &delivery->arena, &sender, NULL) == PH_OK &&
           ph_holder_has_parted(options->accounts, options->subaddress_separator, user, sender,
                                message->queued_us);
}

int ph_delivery_add_queued_sender(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                  unsigned *out_index, struct ph_error *err)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct ph_id user;
    const bool exists = ph_queued_user(accounts, message, &user);
    const struct ph_bytes name = exists ? ph_user_name(accounts, user) : PH_BYTES("");
    const int is_local = ph_srs_is_address(ph_bytes_str(message->sender))
                             ? PH_ENOTFOUND
                             : ph_deliveries_check_local(delivery->shared, message->sender, err);
    if (!exists && is_local != PH_ENOTFOUND) {
        return ph_fail(err, PH_ENOTFOUND, "the user who sent the message was removed");
    }
    if (ph_domain_of(name).len > 0 && is_local == PH_OK && has_lost_sender(delivery, message, user)) {
        return ph_delivery_add_recipient(delivery, name, out_index, err);
    }
    const struct ph_queue_recipient sender = {.address = message->sender, .holder = message->sender_holder};
    int result = ph_delivery_add_queued_recipient(delivery, message, &sender, out_index, err);
    if (result == PH_ENOTFOUND && ph_domain_of(name).len > 0 &&
        ph_domain_tenure_start_us(accounts, ph_domain_of(name)) > message->queued_us) {
        result = ph_delivery_add_recipient(delivery, name, out_index,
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
