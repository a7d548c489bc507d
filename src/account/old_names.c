/* SPDX-License-Identifier: Apache-2.0 */
#include "account/old_names.h"

#include "account/account_state.h"
#include "account/accounts-private.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "base/local.h"

struct ph_bytes ph_domain_new_name(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_bytes present =
        ph_domain_follow(states, domain, ph_domain_tenure_start_us(accounts, domain), arena);
    return present.len > 0 && !ph_bytes_eq(present, domain) &&
                   ph_domains_have_same_customer(accounts, domain, present)
               ? present
               : PH_BYTES("");
}

struct targets {
    struct ph_arena *arena;
    struct ph_bytes alias;
    unsigned count;
};

static int note_target(const struct ph_mapping *mapping, void *ctx)
{
    struct targets *targets = ctx;
    if (targets->count++ == 0 && mapping->type == PH_MAPPING_ALIAS) {
        targets->alias = ph_arena_bytes(targets->arena, mapping->target);
    }
    return PH_OK;
}

int ph_address_follow_aliases(struct ph_accounts *accounts, struct ph_bytes *address, struct ph_arena *arena,
                              struct ph_error *err)
{
    enum { STEPS_MAX = 8 };
    for (unsigned step = 0; step < STEPS_MAX && ph_domain_of(*address).len > 0; step++) {
        struct targets targets = {arena};
        const int result = ph_mapping_list(accounts, *address, note_target, &targets, err);
        if (result != PH_OK || targets.count != 1 || targets.alias.len == 0) {
            return ph_error_is_trouble(result) ? result : PH_OK;
        }
        *address = targets.alias;
    }
    return PH_OK;
}

/* Returns the id that gave up NAME by a rename, or none. */
static struct ph_id renamed_from(struct ph_accounts *accounts, struct ph_bytes name)
{
    const struct ph_address_row row = ph_address_row(accounts->states, name);
    return !ph_id_eq(row.previous, row.id) && ph_user_is_current(accounts, row.previous) ? row.previous
                                                                                         : PH_NO_ID;
}

static bool leads_to(struct ph_accounts *accounts, struct ph_id alias, struct ph_bytes target,
                     struct ph_arena *arena)
{
    struct ph_bytes address = ph_user_name(accounts, alias);
    return ph_address_follow_aliases(accounts, &address, arena, &(struct ph_error){0}) == PH_OK &&
           ph_bytes_eq(address, target);
}

int ph_user_follow_rename(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_arena *arena,
                          struct ph_error *err)
{
    const struct ph_id renamed = renamed_from(accounts, *name);
    struct ph_bytes target = *name;
    if (!ph_id_is_set(renamed)) {
        return PH_OK;
    }
    PH_TRY(ph_address_follow_aliases(accounts, &target, arena, err));
    const struct ph_id user = ph_user_id(accounts, target);
    /* The rename of a domain also renames the alias that an earlier rename has left, which is not the first holder of its address. */
    const bool had_name =
        ph_id_eq(renamed, user) || (ph_id_made_us(renamed) > 0 && leads_to(accounts, renamed, target, arena));
    struct ph_error cause = {0};
    /* A group can be renamed too. */
    const int result =
        had_name && ph_domains_have_same_customer(accounts, ph_domain_of(*name), ph_domain_of(target))
            ? ph_accounts_check_user(accounts, user, &cause)
            : PH_ENOTFOUND;
    *name = result == PH_OK ? target : *name;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_user_follow_login(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_arena *arena,
                         struct ph_error *err)
{
    return ph_domain_is_suspended(accounts, ph_domain_of(*name))
               ? PH_OK
               : ph_user_follow_rename(accounts, name, arena, err);
}
