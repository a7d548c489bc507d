/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/policy/policy.h"

#include "account/address.h"
#include "account/deputies.h"
#include "account/domain_settings.h"
#include "account/mapping/holders.h"
#include "account/user_name.h"
#include "base/text/spelling.h"

const struct ph_setting_info ph_settings[PH_SETTING_COUNT] = {
    [PH_SETTING_SPAM] = {"spam", "file tag", .weakest = "tag"},
    [PH_SETTING_SPAM_FORWARDING] = {"spam-forwarding", "keep always never", .weakest = "always"},
    [PH_SETTING_OUTSIDE_FORWARDING] = {"outside-forwarding", "allow deny", .weakest = "allow"},
    [PH_SETTING_LIMIT_PER_HOUR] = {"limit-per-hour", PH_SETTING_NUMBER, .weakest = "0"},
    [PH_SETTING_LIMIT_PER_DAY] = {"limit-per-day", PH_SETTING_NUMBER, .weakest = "0"},
    [PH_SETTING_TOTAL_PER_HOUR] = {"total-per-hour", PH_SETTING_NUMBER, .is_of_domain = true, .weakest = "0"},
    [PH_SETTING_TOTAL_PER_DAY] = {"total-per-day", PH_SETTING_NUMBER, .is_of_domain = true, .weakest = "0"},
    [PH_SETTING_JOURNAL] = {"journal", PH_SETTING_ADDRESS, .weakest = "none"},
    [PH_SETTING_HOLD_NOTICE] = {"hold-notice", "on off", .weakest = "off"},
    [PH_SETTING_LANGUAGE] = {"language", PH_SETTING_TAG},
};

struct ph_scope ph_scope_of(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                            struct ph_arena *arena)
{
    struct ph_scope scope = {.terms[PH_SCOPE_SITE] = PH_BYTES(PH_RULE_SITE)};
    if (ph_id_is_set(user)) {
        scope.terms[PH_SCOPE_USER] = ph_term_account(user, arena);
        address = ph_user_address(accounts, user, arena);
    }
    scope.terms[PH_SCOPE_DOMAIN] = ph_term_domain(address);
    return scope;
}

static struct ph_bytes most_specific(struct ph_accounts *accounts, enum ph_account_state kind,
                                     const struct ph_scope *scope, struct ph_bytes key,
                                     struct ph_arena *arena)
{
    struct ph_bytes value = {0};
    for (unsigned level = 0; level < PH_SCOPE_LEVELS && value.len == 0; level++) {
        value = ph_rule_get(accounts, kind, scope->terms[level], key, arena);
    }
    return value;
}

/* Returns the site's most specific setting. *OUT_FIRST is the most specific one of any author. */
static struct ph_rule find_settings(struct ph_accounts *accounts, const struct ph_scope *scope,
                                    struct ph_bytes key, struct ph_arena *arena, struct ph_rule *out_first)
{
    *out_first = (struct ph_rule){0};
    for (unsigned level = 0; level < PH_SCOPE_LEVELS; level++) {
        const struct ph_rule rule = ph_rule_find(accounts, PH_RULE_SETTING, scope->terms[level], key, arena);
        *out_first = out_first->value.len == 0 ? rule : *out_first;
        if (rule.value.len > 0 && rule.author == PH_AUTHOR_SITE) {
            return rule;
        }
    }
    return (struct ph_rule){0};
}

bool ph_policy_is_weakest(const struct ph_rule *setting)
{
    for (size_t i = 0; i < PH_SETTING_COUNT; i++) {
        if (ph_bytes_eq(setting->key, ph_bytes_str(ph_settings[i].name))) {
            return ph_settings[i].weakest == NULL ||
                   ph_bytes_eq(setting->value, ph_bytes_str(ph_settings[i].weakest));
        }
    }
    return false;
}

static bool restricts(const struct ph_rule *setting)
{
    return setting->value.len > 0 && !ph_policy_is_weakest(setting);
}

const struct ph_rule *ph_policy_find_weakened(struct ph_accounts *accounts, const struct ph_scope *scope,
                                              const struct ph_rule *setting, struct ph_arena *arena)
{
    struct ph_rule first;
    const struct ph_rule of_site = find_settings(accounts, scope, setting->key, arena, &first);
    return restricts(&of_site) && !restricts(setting) ? ph_arena_copy(arena, &of_site, sizeof of_site) : NULL;
}

struct ph_bytes ph_policy_get(struct ph_accounts *accounts, enum ph_setting setting, struct ph_id user,
                              struct ph_bytes address, struct ph_arena *arena)
{
    if (!ph_rules_exist(accounts, PH_RULE_SETTING)) {
        return PH_BYTES("");
    }
    const struct ph_scope scope = ph_scope_of(accounts, user, address, arena);
    struct ph_rule first;
    const struct ph_rule of_site =
        find_settings(accounts, &scope, ph_bytes_str(ph_settings[setting].name), arena, &first);
    const bool yields = first.author != PH_AUTHOR_SITE && restricts(&of_site) && !restricts(&first);
    return yields ? of_site.value : first.value;
}

struct ph_bytes ph_policy_journal(struct ph_accounts *accounts, enum ph_rule_author author, struct ph_id user,
                                  struct ph_bytes address, struct ph_arena *arena)
{
    const struct ph_scope scope = ph_scope_of(accounts, user, address, arena);
    struct ph_rule first;
    const struct ph_rule of_site =
        find_settings(accounts, &scope, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name), arena, &first);
    if (author == PH_AUTHOR_SITE) {
        return restricts(&of_site) ? of_site.value : PH_BYTES("");
    }
    return restricts(&first) && !ph_bytes_eq(first.value, of_site.value) ? first.value : PH_BYTES("");
}

bool ph_policy_may_forward(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                           bool is_allowed, struct ph_arena *arena)
{
    const struct ph_bytes value =
        ph_policy_get(accounts, PH_SETTING_OUTSIDE_FORWARDING, user, PH_BYTES(""), arena);
    if (value.len == 0 ? is_allowed : ph_bytes_eq(value, PH_BYTES("allow"))) {
        return true;
    }
    const struct ph_scope scope = ph_scope_of(accounts, user, PH_BYTES(""), arena);
    if (ph_address_canonical_in_envelope(address, arena, &address, NULL) != PH_OK) {
        return false;
    }
    const struct ph_spellings spellings = ph_address_spellings(address, arena);
    for (unsigned i = 0; i < spellings.count; i++) {
        if (most_specific(accounts, PH_RULE_FORWARD_TO, &scope, spellings.list[i], arena).len > 0) {
            return true;
        }
    }
    return most_specific(accounts, PH_RULE_FORWARD_TO, &scope, ph_term_domain(address), arena).len > 0;
}

int ph_policy_check_grant(struct ph_accounts *accounts, const struct ph_rule *grant, struct ph_id user,
                          struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_bytes address = ph_term_name(accounts, grant->subject, arena);
    if (address.len == 0 || ph_rule_is_held(accounts, PH_RULE_SEND_AS, grant)) {
        return PH_ENOTFOUND;
    }
    if (ph_domain_setting_is_used(accounts, PH_DOMAIN_ISOLATION)) {
        if (ph_domains_are_apart(accounts, address, ph_user_name(accounts, user)) ||
            ph_domains_are_apart(accounts, address, ph_term_name(accounts, grant->key, arena))) {
            return PH_ENOTFOUND;
        }
    }
    return ph_term_has_user(accounts, grant->key, user, arena, err);
}

int ph_policy_check_send_as(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                            struct ph_arena *arena, struct ph_error *err)
{
    int result = PH_ENOTFOUND;
    for (const struct ph_deputation *item = ph_deputations_of(accounts, user, arena); item != NULL;
         item = item->next) {
        if (item->access.may_send && ph_bytes_eq(ph_user_address(accounts, item->user, arena), address)) {
            return PH_OK;
        }
    }
    if (!ph_rules_exist(accounts, PH_RULE_SEND_AS)) {
        return result;
    }
    const struct ph_id holder = ph_user_id(accounts, address);
    const struct ph_bytes subjects[] = {ph_term_holder(holder, arena), ph_term_account(holder, arena)};
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++) {
        for (const struct ph_rule *rule = ph_rules_of(accounts, PH_RULE_SEND_AS, subjects[i], arena);
             rule != NULL && result == PH_ENOTFOUND; rule = rule->next) {
            result = ph_policy_check_grant(accounts, rule, user, arena, err);
        }
    }
    return result;
}

struct ph_bytes ph_policy_base_address(struct ph_bytes address, char separator, struct ph_arena *arena)
{
    return ph_address_base(address, separator, arena);
}

struct ph_rule ph_policy_match_rule(struct ph_accounts *accounts, enum ph_account_state kind,
                                    struct ph_bytes address, char separator, struct ph_arena *arena)
{
    struct ph_rule rule = {0};
    if (!ph_rules_exist(accounts, kind) ||
        ph_address_canonical_in_envelope(address, arena, &address, NULL) != PH_OK) {
        return rule;
    }
    const struct ph_bytes subjects[] = {address, ph_policy_base_address(address, separator, arena),
                                        ph_term_domain(address)};
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0] && rule.value.len == 0; i++) {
        const struct ph_spellings spellings = ph_address_spellings(subjects[i], arena);
        for (unsigned k = 0; k < spellings.count && rule.value.len == 0; k++) {
            const bool has_id = kind == PH_RULE_ROUTE && !ph_bytes_starts(subjects[i], PH_BYTES("@"));
            rule.subject =
                has_id ? ph_term_holder(ph_user_id(accounts, spellings.list[k]), arena) : spellings.list[k];
            rule.value = ph_rule_get(accounts, kind, rule.subject, PH_BYTES(""), arena);
        }
    }
    return rule;
}

struct ph_bytes ph_policy_match(struct ph_accounts *accounts, enum ph_account_state kind,
                                struct ph_bytes address, char separator, struct ph_arena *arena)
{
    return ph_policy_match_rule(accounts, kind, address, separator, arena).value;
}
