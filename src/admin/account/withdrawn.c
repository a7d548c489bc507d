/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/withdrawn.h"

#include "base/local.h"

/* A number or a language is the file's word, like a quota. */
static bool has_plain_value(enum ph_account_state kind, const struct ph_rule *rule)
{
    for (size_t i = 0; kind == PH_RULE_SETTING && i < PH_SETTING_COUNT; i++) {
        if (ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[i].name))) {
            return strcmp(ph_settings[i].values, PH_SETTING_NUMBER) == 0 ||
                   strcmp(ph_settings[i].values, PH_SETTING_TAG) == 0;
        }
    }
    return ph_rule_type_of(kind)->parse_value == NULL;
}

int ph_rule_change(const struct ph_rule_job *job, enum ph_account_state kind, const struct ph_rule *rule)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_bytes old = ph_rule_get(accounts, kind, rule->subject, rule->key, job->arena);
    const bool is_ended = old.len > 0 && !ph_bytes_eq(old, rule->value);
    const bool is_placeholder =
        kind == PH_RULE_POSTER &&
        ph_bytes_eq(rule->key, ph_rule_removed_term(job, ph_rule_name_of(job, rule->key)));
    struct ph_granted granted = {(int)kind, ph_rule_name_of(job, rule->subject),
                                 ph_rule_name_of(job, rule->key)};
    if (is_ended && rule->value.len == 0 && !is_placeholder) {
        PH_TRY(ph_withdrawn_note(accounts, &granted, job->err));
    }
    if (is_ended && (is_placeholder || !has_plain_value(kind, rule))) {
        granted.value = is_placeholder ? PH_BYTES(PH_POSTER_REMOVED) : ph_rule_name_of(job, old);
        PH_TRY(ph_withdrawn_note(accounts, &granted, job->err));
    }
    return ph_rule_make(accounts, kind, rule, job->err);
}
