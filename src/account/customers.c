/* SPDX-License-Identifier: Apache-2.0 */
/* A domain of a customer has the state "@domain<TAB>customer". */
#include "account/customers.h"

#include "account/account_state.h"

struct lookup {
    struct ph_arena *arena;
    struct ph_bytes customer;
};

static void take_customer(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct lookup *lookup = ctx;
    lookup->customer = ph_arena_bytes(lookup->arena, ph_bytes_from(name, ph_bytes_find(name, '\t') + 1));
}

struct ph_bytes ph_customer_of(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct lookup lookup = {arena, domain};
    if (ph_account_state_is_used(states, PH_DOMAIN_CUSTOMER)) {
        const char *subject = ph_arena_printf(arena, "@%s", ph_arena_strdup(arena, domain));
        ph_account_state_each(states, PH_DOMAIN_CUSTOMER, ph_bytes_str(subject), take_customer, &lookup);
    }
    return lookup.customer;
}

bool ph_domains_have_same_customer(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_bytes other)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const bool is_same =
        ph_bytes_eq(ph_customer_of(accounts, domain, &arena), ph_customer_of(accounts, other, &arena));
    ph_arena_fini(&arena);
    return is_same;
}
