/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_items.h"

#include "account/domain_tenure.h"
#include "admin/core/operations-private.h"
#include "auth/grant.h"

json_t *ph_role_item(const struct ph_role *role, struct ph_arena *arena)
{
    char *domains =
        ph_arena_strdup(arena, role->grant.domains.len > 0 ? role->grant.domains : PH_BYTES("all"));
    for (char *at = strchr(domains, ' '); at != NULL; at = strchr(at, ' ')) {
        *at = ',';
    }
    return json_pack("{s:s, s:s}", "role", role->name, "domains", domains);
}

json_t *ph_support_item(struct ph_accounts *accounts, const struct ph_support_grant *grant)
{
    return json_pack("{s:o, s:o, s:o, s:o}", "user", ph_op_string(ph_user_name(accounts, grant->user)), "to",
                     ph_op_string(ph_user_name(accounts, grant->administrator)), "until",
                     ph_op_date((int64_t)grant->until_ms), "reason", ph_op_string(grant->reason));
}

json_t *ph_hold_item(struct ph_accounts *accounts, const struct ph_legal_hold *hold)
{
    const struct ph_bytes name = ph_hold_name(ph_accounts_states(accounts), hold->subject);
    const struct ph_id user = ph_hold_user(hold->subject);
    const uint64_t changed_us = ph_id_is_set(user)
                                    ? ph_user_changed_hands_us(accounts, user)
                                    : ph_domain_tenure_start_us(accounts, ph_grant_domain_of(name));
    const char *customer = changed_us / 1000 > (uint64_t)hold->since_ms ? "former customer" : "customer";
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:s, s:o*}", "id", ph_op_string(hold->id), "name",
                     ph_op_string(name), "since", ph_op_date((int64_t)hold->since_ms), "author",
                     ph_op_string(hold->author), "reason", ph_op_string(hold->reason), "placed_by",
                     hold->is_delegated ? customer : "site", "origin",
                     hold->origin.len == 0 ? NULL : ph_op_string(hold->origin));
}

json_t *ph_hold_items(struct ph_accounts *accounts, const struct ph_legal_hold *holds)
{
    json_t *items = json_array();
    for (const struct ph_legal_hold *hold = holds; hold != NULL; hold = hold->next) {
        json_array_append_new(items, ph_hold_item(accounts, hold));
    }
    return items;
}
