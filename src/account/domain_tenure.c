/* SPDX-License-Identifier: Apache-2.0 */
#include "account/domain_tenure.h"

#include "account/identity.h"

static struct ph_bytes state_name(struct ph_bytes domain, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "@%s", ph_arena_strdup(arena, domain)));
}

uint64_t ph_domain_tenure_start_us(struct ph_accounts *accounts, struct ph_bytes domain)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    if (!ph_account_state_is_used(states, PH_ACCOUNT_REMOVED)) {
        return 0;
    }
    struct ph_arena arena;
    struct ph_bytes value = {0};
    uint64_t start_us = 0;
    ph_arena_init(&arena, 0);
    const bool is_known =
        ph_account_state_get(states, PH_ACCOUNT_REMOVED, state_name(domain, &arena), &arena, &value) &&
        ph_bytes_to_u64(value, &start_us);
    ph_arena_fini(&arena);
    return is_known ? start_us : 0;
}

struct ph_bytes ph_domain_tenure_key(struct ph_accounts *accounts, struct ph_bytes domain,
                                     struct ph_arena *arena)
{
    const uint64_t start_us = ph_domain_tenure_start_us(accounts, domain);
    return start_us == 0 ? domain
                         : ph_bytes_str(ph_arena_printf(arena, "%llu@%s", (unsigned long long)start_us,
                                                        ph_arena_strdup(arena, domain)));
}

int ph_domain_tenure_note_removal(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const int result =
        ph_identity_note_removal(ph_accounts_states(accounts), state_name(domain, &arena), err);
    ph_arena_fini(&arena);
    return result;
}

/* Mail to the domain while it was elsewhere is not the next customer's either. */
int ph_domain_tenure_note_addition(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    return ph_domain_tenure_start_us(accounts, domain) == 0
               ? PH_OK
               : ph_domain_tenure_note_removal(accounts, domain, err);
}
