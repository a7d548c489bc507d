/* SPDX-License-Identifier: Apache-2.0 */
/* Up to 0.4.0, the terms of a link (admin/account/links.c) included its user's address. A link whose terms still hold gets the new form. */
#include "admin/account/links.h"

#include <inttypes.h>
#include <xxhash.h>

#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "auth/roles.h"
#include "upgrade/ids/table.h"

static uint64_t old_terms(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    const struct ph_bytes address = ph_user_name(accounts, user);
    struct ph_role role = {"user"};
    (void)ph_role_get(accounts, user, arena, &role);
    const char *text =
        ph_arena_printf(arena, "%s\n%s\n%s\n%s\n%" PRIu64, ph_arena_strdup(arena, address), role.name,
                        ph_arena_strdup(arena, role.grant.domains),
                        ph_arena_strdup(arena, ph_customer_of(accounts, ph_domain_of(address), arena)),
                        ph_domain_tenure_start_us(accounts, ph_domain_of(address)));
    return XXH3_64bits(text, strlen(text));
}

/* VALUE is "UNTIL MADE STAMP TERMS MAKER". */
static int convert(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name, struct ph_bytes value,
                   struct ph_plan *plan, struct ph_error *err)
{
    enum { WORDS_BEFORE_TERMS = 3 };
    struct ph_accounts *accounts = ids->upgrade->admin->accounts;
    const struct ph_id user = ph_id_stored(ph_bytes_first(name, ph_bytes_find(name, '\t')));
    const char *start = "";
    uint64_t terms = 0;
    (void)err;
    for (unsigned i = 0; i < WORDS_BEFORE_TERMS; i++) {
        start = ph_arena_printf(plan->arena, "%s%s ", start,
                                ph_arena_strdup(plan->arena, ph_bytes_next_word(&value)));
    }
    if (ph_bytes_to_u64(ph_bytes_next_word(&value), &terms) &&
        terms == old_terms(accounts, user, plan->arena)) {
        const char *text =
            ph_arena_printf(plan->arena, "%s%" PRIu64 " %s", start, ph_link_terms(accounts, user),
                            ph_arena_strdup(plan->arena, ph_bytes_trim(value)));
        ph_upgrade_set_state(ids, plan, state, name, ph_bytes_str(text));
    }
    return PH_OK;
}

int ph_upgrade_links(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    const struct ph_upgrade_ids ids = {.upgrade = upgrade,
                                       .states = ph_accounts_states(upgrade->admin->accounts)};
    return ph_upgrade_each_state(&ids, PH_ACCOUNT_LINK, convert, err);
}
