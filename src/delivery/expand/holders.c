/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/holders.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

/* Adds NAME, and then NAME without its subaddress unless it has a holder of its own. */
static void add_to_path(struct ph_holder_path *path, struct ph_accounts *accounts, char separator,
                        struct ph_bytes name, struct ph_arena *arena)
{
    const struct ph_bytes base = ph_policy_base_address(name, separator, arena);
    path->list[path->count++] = name;
    if (!ph_bytes_eq(base, name) &&
        (ph_recipient_is_missing(accounts, '\0', name) ||
         ph_recipient_follow_domain_aliases(accounts, '\0', name, arena).len > 0)) {
        path->list[path->count++] = base;
    }
}

struct ph_holder_path ph_holder_path(struct ph_accounts *accounts, char subaddress_separator,
                                     struct ph_bytes address, struct ph_arena *arena)
{
    struct ph_holder_path path = {0};
    struct ph_bytes name;
    if (ph_address_canonical(address, arena, &name, NULL) == PH_OK) {
        add_to_path(&path, accounts, subaddress_separator, name, arena);
        name = ph_recipient_follow_domain_aliases(accounts, subaddress_separator, name, arena);
        if (name.len > 0) {
            add_to_path(&path, accounts, subaddress_separator, name, arena);
        }
    }
    return path;
}

bool ph_holders_have_changed(struct ph_accounts *accounts)
{
    return ph_account_state_is_used(ph_accounts_states(accounts), PH_ACCOUNT_ADDRESS);
}

struct ph_id ph_holder_of(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                          struct ph_arena *arena)
{
    if (!ph_holders_have_changed(accounts)) {
        return PH_NO_ID;
    }
    const struct ph_holder_path path = ph_holder_path(accounts, subaddress_separator, address, arena);
    const struct ph_id holder = path.count == 0 ? PH_NO_ID : ph_user_id(accounts, path.list[path.count - 1]);
    return ph_bytes_eq(holder.text, path.list[0]) && path.count == 1 ? PH_NO_ID : holder;
}

/* Returns the first address of PATH that has changed hands since AT_US, or nothing. */
static struct ph_bytes find_changed(struct ph_accounts *accounts, const struct ph_holder_path *path,
                                    uint64_t at_us)
{
    for (unsigned i = 0; i < path->count; i++) {
        if (ph_address_row(ph_accounts_states(accounts), path->list[i]).since_us > at_us) {
            return path->list[i];
        }
    }
    return PH_BYTES("");
}

struct ph_id ph_holder_first(struct ph_accounts *accounts, const struct ph_holder_path *path)
{
    return ph_id_stored(find_changed(accounts, path, 0));
}

struct ph_id ph_holder_at(struct ph_accounts *accounts, const struct ph_holder_path *path, uint64_t at_us,
                          struct ph_arena *arena)
{
    const struct ph_bytes name = find_changed(accounts, path, at_us);
    if (name.len == 0) {
        return PH_NO_ID;
    }
    /* Any but the first holder may have got the address after AT_US. */
    const struct ph_id previous = ph_address_row(ph_accounts_states(accounts), name).previous;
    return ph_bytes_eq(previous.text, name) ? previous : ph_holder_ended(name, arena);
}

struct ph_id ph_holder_ended(struct ph_bytes address, struct ph_arena *arena)
{
    return ph_id_stored(ph_bytes_str(ph_arena_printf(arena, "%s#0", ph_arena_strdup(arena, address))));
}

/* Reports whether HOLDER ended because an account was renamed to its address. It was that account's alias, or stood for nothing. */
static bool was_taken_over(struct ph_account_states *states, struct ph_id holder)
{
    const struct ph_address_row row = ph_address_row(states, ph_id_address(states, holder));
    return ph_id_eq(row.previous, holder) &&
           ph_account_state_get(states, PH_ACCOUNT_NAME, row.id.text, NULL, NULL);
}

bool ph_holder_follow(struct ph_accounts *accounts, const struct ph_holder_path *path, struct ph_id holder,
                      uint64_t made_us, struct ph_bytes *address)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    if (!ph_id_is_set(holder)) {
        return true;
    }
    if (!ph_id_survives(states, holder, made_us) && !was_taken_over(states, holder)) {
        return false;
    }
    const struct ph_bytes present = ph_id_address(states, holder);
    if (path->count == 0 || !ph_bytes_eq(path->list[path->count - 1], present)) {
        *address = present;
    }
    return true;
}

bool ph_holder_has_parted(struct ph_accounts *accounts, char subaddress_separator, struct ph_id user,
                          struct ph_bytes address, uint64_t at_us)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes base = ph_policy_base_address(address, subaddress_separator, &arena);
    return !ph_domains_have_same_customer(accounts, ph_domain_of(address),
                                          ph_domain_of(ph_user_name(accounts, user))) &&
           (ph_user_changed_hands_us(accounts, user) > at_us ||
            ph_address_changed_hands_us(accounts, address) > at_us ||
            ph_address_changed_hands_us(accounts, base) > at_us);
}
