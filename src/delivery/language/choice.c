/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/language/choice.h"

#include "account/address.h"
#include "base/local.h"
#include "delivery/delivery-private.h"
#include "delivery/policy/policy.h"

struct ph_catalogs *ph_deliveries_catalogs(struct ph_deliveries *deliveries)
{
    return deliveries->catalogs;
}

static struct ph_bytes setting_of(struct ph_accounts *accounts, struct ph_bytes term, struct ph_arena *arena)
{
    return ph_rule_get(accounts, PH_RULE_SETTING, term, ph_bytes_str(ph_settings[PH_SETTING_LANGUAGE].name),
                       arena);
}

struct ph_bytes ph_language_of_user(struct ph_deliveries *deliveries, struct ph_id user,
                                    struct ph_arena *arena)
{
    struct ph_accounts *accounts = deliveries->options.accounts;
    return setting_of(accounts, ph_term_account(user, arena), arena);
}

/* A language whose catalog was removed counts as not set. */
static struct ph_bytes usable_setting_of(struct ph_deliveries *deliveries, struct ph_bytes term,
                                         struct ph_arena *arena)
{
    struct ph_wording wording;
    const struct ph_bytes tag = setting_of(deliveries->options.accounts, term, arena);
    return tag.len > 0 && ph_catalogs_find(deliveries->catalogs, tag, &wording) ? tag : PH_BYTES("");
}

static struct ph_bytes language_of(struct ph_deliveries *deliveries, struct ph_bytes name,
                                   struct ph_arena *arena)
{
    struct ph_accounts *accounts = deliveries->options.accounts;
    struct ph_bytes canonical;
    if (name.len == 0 || name.ptr[0] == '@') {
        return name.len == 0 ? name : usable_setting_of(deliveries, name, arena);
    }
    if (ph_address_canonical_in_envelope(name, arena, &canonical, NULL) == PH_OK) {
        name = ph_policy_base_address(canonical, deliveries->options.subaddress_separator, arena);
    }
    const struct ph_scope scope = ph_scope_of(accounts, ph_user_id(accounts, name), name, arena);
    const struct ph_bytes own = usable_setting_of(deliveries, scope.terms[PH_SCOPE_USER], arena);
    return own.len > 0 ? own : usable_setting_of(deliveries, scope.terms[PH_SCOPE_DOMAIN], arena);
}

struct ph_wording ph_wording_for(struct ph_deliveries *deliveries, struct ph_bytes reader,
                                 struct ph_bytes writer)
{
    struct ph_accounts *accounts = deliveries->options.accounts;
    struct ph_wording wording;
    struct ph_bytes tag = {0};
    PH_LOCAL_ARENA(arena);
    if (ph_rules_exist(accounts, PH_RULE_SETTING)) {
        tag = language_of(deliveries, reader, &arena);
        tag = tag.len > 0 ? tag : language_of(deliveries, writer, &arena);
        tag = tag.len > 0 ? tag : setting_of(accounts, PH_BYTES(PH_RULE_SITE), &arena);
    }
    (void)ph_catalogs_find(deliveries->catalogs, tag, &wording);
    return wording;
}
