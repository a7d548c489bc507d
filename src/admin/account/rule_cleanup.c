/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/rule_cleanup.h"

#include "account/domain_settings.h"
#include "admin/account/account_data.h"
#include "admin/account/withdrawn.h"
#include "base/local.h"

typedef bool term_test(const struct ph_rule_job *job, struct ph_bytes term, struct ph_bytes wanted);

static bool is_same(const struct ph_rule_job *job, struct ph_bytes term, struct ph_bytes wanted)
{
    (void)job;
    return ph_bytes_eq(term, wanted);
}

static struct ph_rule *filter(const struct ph_rule_job *job, struct ph_rule *first, enum ph_rule_part part,
                              term_test *is_match, struct ph_bytes wanted)
{
    for (struct ph_rule **link = &first; *link != NULL;) {
        if (is_match(job, ph_rule_term(*link, part), wanted)) {
            link = &(*link)->next;
        } else {
            *link = (*link)->next;
        }
    }
    return first;
}

struct ph_rule *ph_rules_with(const struct ph_rule_job *job, enum ph_account_state kind,
                              enum ph_rule_part part, struct ph_bytes term)
{
    if (part == PH_RULE_KEY) {
        return ph_rules_with_key(job->admin->accounts, kind, term, job->arena);
    }
    const struct ph_bytes subject = part == PH_RULE_SUBJECT ? term : PH_BYTES("");
    return filter(job, ph_rules_of(job->admin->accounts, kind, subject, job->arena), part, is_same, term);
}

static int drop(const struct ph_rule_job *job, enum ph_account_state kind, const struct ph_rule *rule)
{
    return ph_rule_change(job, kind, &(struct ph_rule){rule->subject, rule->key, .value = PH_BYTES("")});
}

/* The placeholder comes first and is judged last, so neither an interruption nor a concurrent removal opens the group. */
static int drop_poster(const struct ph_rule_job *job, const struct ph_rule *rule)
{
    struct ph_rule placeholder = *rule;
    placeholder.key = ph_rule_removed_term(job, ph_rule_name_of(job, rule->key));
    PH_TRY(ph_rule_set(job->admin->accounts, PH_RULE_POSTER, &placeholder, job->err));
    PH_TRY(drop(job, PH_RULE_POSTER, rule));
    PH_TRY(ph_account_learn_changes(job->admin, job->err));
    const struct ph_rule *other = ph_rules_with(job, PH_RULE_POSTER, PH_RULE_SUBJECT, rule->subject);
    while (other != NULL && ph_rule_is_removed(job, other->key)) {
        other = other->next;
    }
    placeholder.value = PH_BYTES("");
    return other != NULL ? ph_rule_set(job->admin->accounts, PH_RULE_POSTER, &placeholder, job->err) : PH_OK;
}

int ph_rules_drop(const struct ph_rule_job *job, enum ph_account_state kind, enum ph_rule_part part,
                  const struct ph_rule *rules)
{
    for (; rules != NULL; rules = rules->next) {
        PH_TRY(kind == PH_RULE_POSTER && part == PH_RULE_KEY ? drop_poster(job, rules)
                                                             : drop(job, kind, rules));
    }
    return PH_OK;
}

/* ---- Groups ---- */

static const struct {
    enum ph_account_state kind;
    enum ph_rule_part part;
    const char *effect;
} group_rules[] = {
    {PH_RULE_SEND_AS, PH_RULE_SUBJECT, "the grants to send as it were revoked"},
    {PH_RULE_SEND_AS, PH_RULE_KEY, "its send-as grants were revoked"},
    {PH_RULE_POSTER, PH_RULE_KEY, "it is no longer a poster"},
    {PH_RULE_POSTER, PH_RULE_SUBJECT, "its list of posters was removed"},
    {PH_RULE_ROUTE, PH_RULE_SUBJECT, "its route was removed"},
    {PH_RULE_SETTING, PH_RULE_VALUE, "it is still set as a journal"},
};

/* Returns PH_OK if ADDRESS has no target, and its previous id GROUP has ended. In a keyspace shared with James, that stays current. */
static int check_ended(const struct ph_rule_job *job, struct ph_id group, struct ph_bytes address)
{
    if (!ph_id_eq(group, ph_user_id(job->admin->accounts, address)) &&
        ph_user_is_current(job->admin->accounts, group)) {
        return PH_ENOTFOUND; /* it was renamed */
    }
    const int result = ph_rule_check_group(job, address);
    return result == PH_OK ? PH_ENOTFOUND : result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_rules_forget_group(const struct ph_rule_job *job, struct ph_bytes address, const char **out_warning)
{
    *out_warning = NULL;
    PH_TRY(ph_account_learn_changes(job->admin, job->err));
    const struct ph_id group = ph_address_row(ph_accounts_states(job->admin->accounts), address).previous;
    for (size_t i = 0; ph_id_is_set(group) && i < sizeof group_rules / sizeof group_rules[0]; i++) {
        const enum ph_rule_part part = group_rules[i].part;
        const struct ph_rule *rules =
            ph_rules_with(job, group_rules[i].kind, part,
                          (part == PH_RULE_KEY ? ph_term_group : ph_term_holder)(group, job->arena));
        const int result = rules == NULL ? PH_ENOTFOUND : check_ended(job, group, address);
        if (result == PH_ENOTFOUND) {
            continue;
        }
        PH_TRY(result);
        *out_warning = *out_warning == NULL
                           ? ph_arena_printf(job->arena, "%s has no target left: %s",
                                             ph_arena_strdup(job->arena, address), group_rules[i].effect)
                           : ph_arena_printf(job->arena, "%s, %s", *out_warning, group_rules[i].effect);
        /* Without its setting, a wider journal would apply unnoticed. */
        PH_TRY(part == PH_RULE_VALUE ? PH_OK : ph_rules_drop(job, group_rules[i].kind, part, rules));
    }
    return PH_OK;
}

/* ---- Domains ---- */

/* The rules of an ACCOUNT go with the user. */
static bool is_in_domain(const struct ph_rule_job *job, struct ph_bytes term, struct ph_bytes domain)
{
    return !ph_bytes_starts(term, PH_BYTES("u:")) &&
           ph_bytes_eq(ph_domain_of(ph_term_last_name(job->admin->accounts, term, job->arena)), domain);
}

static int forget_domain_in(const struct ph_rule_job *job, const struct ph_rule_type *type,
                            struct ph_bytes domain, size_t *out_count)
{
    *out_count = 0;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        if ((type->fields[part].forms & PH_FORM_FOREIGN) != 0 ||
            (part == PH_RULE_VALUE && type->kind != PH_RULE_SETTING)) {
            continue;
        }
        const struct ph_rule *rules =
            filter(job, ph_rules_of(job->admin->accounts, type->kind, PH_BYTES(""), job->arena), part,
                   is_in_domain, domain);
        for (const struct ph_rule *rule = rules; rule != NULL; rule = rule->next) {
            /* The domain's limits and isolation are stored like rules, but are none to an operator. */
            *out_count += type->kind == PH_RULE_SETTING && ph_domain_setting_is_key(rule->key) ? 0 : 1;
        }
        PH_TRY(ph_rules_drop(job, type->kind, part, rules));
    }
    return PH_OK;
}

int ph_rules_forget_domain(const struct ph_rule_job *job, struct ph_bytes domain, const char **out_warning)
{
    int result = ph_account_learn_changes(job->admin, job->err);
    *out_warning = NULL;
    for (size_t i = 0; result == PH_OK && i < PH_RULE_TYPE_COUNT; i++) {
        size_t count = 0;
        result = forget_domain_in(job, &ph_rule_types[i], domain, &count);
        if (count > 0) {
            *out_warning =
                ph_arena_printf(job->arena, "%s%s %zu %s",
                                *out_warning == NULL ? "rules removed with the domain" : *out_warning,
                                *out_warning == NULL ? ":" : ",", count, ph_rule_types[i].command);
        }
    }
    return result;
}
