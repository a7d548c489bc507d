/* SPDX-License-Identifier: Apache-2.0 */
/* The site may make its rule after the customer's, so delivery/policy decides again which of the two applies. */
#include "admin/operations/policy/binding.h"

#include "account/domain_settings.h"
#include "account/unclaimed.h"
#include "admin/account/account_authors.h"
#include "admin/account/rule_cleanup.h"
#include "delivery/policy/retention.h"

static int refuse(const struct ph_rule_job *job, const struct ph_rule_type *type, const struct ph_rule *rule)
{
    const char *text = type->command;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        /* The site's journal and next hops are not the customer's to know. */
        const bool is_hidden =
            part == PH_RULE_VALUE && (type->kind == PH_RULE_SETTING || type->needs_sending);
        if (type->fields[part].name != NULL && !is_hidden) {
            text =
                ph_arena_printf(job->arena, "%s %s", text,
                                ph_arena_strdup(job->arena, ph_rule_name_of(job, ph_rule_term(rule, part))));
        }
    }
    return ph_author_refuse(rule->author, text, job->err);
}

/* Returns the scope of the ACCOUNT or DOMAIN in TERM. */
static struct ph_scope scope_of(const struct ph_rule_job *job, struct ph_bytes term)
{
    return ph_scope_of(job->admin->accounts, ph_term_id(term), term, job->arena);
}

/* Returns another rule of the site that RULE would weaken, or NULL. Every further poster opens a group to more senders. */
static const struct ph_rule *find_weakened(const struct ph_rule_job *job, enum ph_account_state kind,
                                           const struct ph_rule *rule)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_rule *found = NULL;
    if (kind == PH_RULE_POSTER) {
        found = ph_rules_of(accounts, kind, rule->subject, job->arena);
        while (found != NULL && found->author != PH_AUTHOR_SITE) {
            found = found->next;
        }
    } else if (kind == PH_RULE_SETTING || kind == PH_RULE_RETENTION) {
        const struct ph_scope scope = scope_of(job, rule->subject);
        found = kind == PH_RULE_SETTING ? ph_policy_find_weakened(accounts, &scope, rule, job->arena)
                                        : ph_retention_find_weakened(accounts, &scope, rule, job->arena);
    }
    return found;
}

/* An administrator only presets a language. */
static bool binds(const struct ph_rule_type *type, const struct ph_rule *rule, enum ph_rule_author caller)
{
    return ph_author_binds(rule->author, caller) &&
           !(type->kind == PH_RULE_SETTING &&
             ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[PH_SETTING_LANGUAGE].name)));
}

int ph_rule_claim(const struct ph_rule_job *job, const struct ph_rule_type *type, struct ph_rule *rule,
                  enum ph_rule_author caller)
{
    const struct ph_rule stored =
        ph_rule_find(job->admin->accounts, type->kind, rule->subject, rule->key, job->arena);
    if (stored.value.len > 0 && binds(type, &stored, caller)) {
        rule->author = stored.author;
        return ph_bytes_eq(stored.value, rule->value) ? PH_OK : refuse(job, type, &stored);
    }
    rule->author = caller;
    const struct ph_rule *weakened = caller == PH_AUTHOR_SITE ? NULL : find_weakened(job, type->kind, rule);
    return weakened == NULL ? PH_OK : refuse(job, type, weakened);
}

int ph_rule_check_removal(const struct ph_rule_job *job, const struct ph_rule_type *type,
                          const struct ph_rule *rule, enum ph_rule_author caller)
{
    return binds(type, rule, caller) && !type->is_revocable ? refuse(job, type, rule) : PH_OK;
}

/* Refuses if the site restricts OWNER by a rule that SUCCESSOR lacks. SUCCESSOR may be empty. */
static int check_restrictions(const struct ph_rule_job *job, struct ph_bytes owner, struct ph_bytes successor)
{
    for (const struct ph_rule_type *type = ph_rule_types; type < ph_rule_types + PH_RULE_TYPE_COUNT; type++) {
        const bool is_key = ph_record_kind((int)type->kind)->owner == PH_OWNER_RULE_KEY;
        const struct ph_rule *rule =
            type->restricts == NULL || owner.len == 0
                ? NULL
                : ph_rules_with(job, type->kind, is_key ? PH_RULE_KEY : PH_RULE_SUBJECT, owner);
        for (; rule != NULL; rule = rule->next) {
            const struct ph_rule next =
                ph_rule_find(job->admin->accounts, type->kind, is_key ? rule->subject : successor,
                             is_key ? successor : rule->key, job->arena);
            if (rule->author == PH_AUTHOR_SITE && type->restricts(rule) &&
                (next.author != PH_AUTHOR_SITE || !ph_bytes_eq(next.value, rule->value))) {
                return refuse(job, type, rule);
            }
        }
    }
    return PH_OK;
}

int ph_rules_check_departure(const struct ph_rule_job *job, struct ph_id user, struct ph_bytes new_name)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_account_job account = {
        .admin = job->admin, .user = user, .arena = job->arena, .err = job->err};
    int result = ph_account_learn_changes(job->admin, job->err);
    /* An interrupted removal must be completed in any case. */
    if (result != PH_OK || ph_account_check_settled(accounts, user, NULL) != PH_OK) {
        return result;
    }
    result = ph_account_check_own_settings(&account);
    const struct ph_bytes owners[] = {ph_term_account(user, job->arena), ph_term_holder(user, job->arena)};
    for (size_t i = 0; result == PH_OK && i < sizeof owners / sizeof owners[0]; i++) {
        result = check_restrictions(job, owners[i], PH_BYTES(""));
    }
    return result == PH_OK && new_name.len > 0
               ? check_restrictions(job, ph_term_domain(ph_user_name(accounts, user)),
                                    ph_term_domain(new_name))
               : result;
}

static bool is_exception(const struct ph_rule_job *job, enum ph_account_state kind,
                         const struct ph_rule *rule, const struct ph_rule *other)
{
    if (kind == PH_RULE_POSTER) {
        return other->author != PH_AUTHOR_SITE && !ph_rule_is_removed(job, other->key);
    }
    const struct ph_scope scope = scope_of(job, other->subject);
    const bool is_within = ph_bytes_eq(rule->subject, scope.terms[PH_SCOPE_SITE]) ||
                           ph_bytes_eq(rule->subject, scope.terms[PH_SCOPE_DOMAIN]);
    return is_within && !ph_rule_is_removed(job, other->subject) && other->author == PH_AUTHOR_SITE &&
           ph_policy_is_weakest(other);
}

const char *ph_rule_exceptions(const struct ph_rule_job *job, const struct ph_rule_type *type,
                               const struct ph_rule *rule)
{
    enum { NAMED_MAX = 20 };
    const bool is_poster = type->kind == PH_RULE_POSTER;
    const bool is_journal = type->kind == PH_RULE_SETTING && type->restricts(rule) &&
                            ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name));
    if (!is_poster && !is_journal) {
        return NULL;
    }
    const struct ph_rule *other = is_poster ? ph_rules_with(job, type->kind, PH_RULE_SUBJECT, rule->subject)
                                            : ph_rules_with(job, type->kind, PH_RULE_KEY, rule->key);
    const char *names = "";
    unsigned count = 0;
    for (; other != NULL; other = other->next) {
        if (is_exception(job, type->kind, rule, other) && count++ < NAMED_MAX) {
            const struct ph_bytes name = ph_rule_name_of(job, is_poster ? other->key : other->subject);
            names = ph_arena_printf(job->arena, "%s %s", names, ph_arena_strdup(job->arena, name));
        }
    }
    return count == 0 ? NULL
                      : ph_arena_printf(job->arena, "%s:%s%s; see `posthouse %s list`",
                                        is_poster ? "the customer's posters still apply"
                                                  : "these stay exempt from the journal",
                                        names, count > NAMED_MAX ? " and more" : "", type->command);
}
