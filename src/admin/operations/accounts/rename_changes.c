/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What holds the id of an account follows it. A pattern for its address, or a rule of its domain, does not, so a rule of that kind ends unless the new name has
 * an equal one. The rules that begin are found the same way, with the two names exchanged. The rules
 * for the id that the new address had end with that id.
 *
 * A domain takes its rules along. Only those end that name it as a sender, and only those begin that the new name has already.
 */
#include "admin/operations/accounts/rename_changes.h"

#include <stdlib.h>

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/holds.h"
#include "admin/core/redaction.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/rules.h"
#include "auth/grant.h"
#include "base/local.h"
#include "delivery/policy/retention.h"

static const char *text_of(struct ph_operation *op, struct ph_bytes text)
{
    return ph_arena_strdup(&op->arena, text);
}

/* ---- Texts ---- */

void ph_op_add_notice(struct ph_operation *op, const char *line)
{
    const char *earlier = json_string_value(json_object_get(op->result, "notice"));
    if (line != NULL) {
        line = earlier == NULL ? line : ph_arena_printf(&op->arena, "%s\n%s", earlier, line);
        json_object_set_new(op->result, "notice", ph_op_string(ph_bytes_str(line)));
    }
}

void ph_op_add_text(json_t *texts, const char *text)
{
    json_array_append_new(texts, ph_op_string(ph_bytes_str(text)));
}

static int compare_texts(const void *one, const void *other)
{
    return strcmp(*(const char *const *)one, *(const char *const *)other);
}

void ph_op_put_list(struct ph_operation *op, const char *key, const char *heading, const json_t *texts)
{
    const size_t count = json_array_size(texts);
    const char **sorted = ph_arena_alloc(&op->arena, (count + 1) * sizeof *sorted);
    PH_LOCAL_BUF(lines, SIZE_MAX);
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        sorted[i] = json_string_value(json_array_get(texts, i));
    }
    qsort((void *)sorted, count, sizeof *sorted, compare_texts);
    ph_buf_str(&lines, heading);
    for (size_t i = 0; i < count; i++) {
        ph_op_add_text(list, sorted[i]);
        ph_buf_printf(&lines, "\n  %s", sorted[i]);
    }
    json_object_set_new(op->result, key, list);
    ph_op_add_notice(op, count > 0 ? ph_buf_cstr(&lines) : NULL);
}

static bool is_domain_setting(const struct ph_rule_type *type, const struct ph_rule *rule)
{
    return type->kind == PH_RULE_SETTING && ph_domain_setting_is_key(rule->key);
}

/* The redaction of an answer cannot tell the author of a rule from its text. */
static bool has_hidden_value(const struct ph_operation *op, const struct ph_rule_type *type,
                             const struct ph_rule *rule)
{
    return ph_grant_is_limited(op->request->grant) && type->kind == PH_RULE_SETTING &&
           rule->author == PH_AUTHOR_SITE && ph_bytes_eq(rule->key, PH_BYTES("journal")) &&
           !ph_bytes_eq(rule->value, PH_BYTES("none"));
}

const char *ph_op_describe_rule(struct ph_operation *op, const struct ph_rule_type *type,
                                const struct ph_rule *rule)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const char *text = is_domain_setting(type, rule) ? "domain" : type->command;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        if (type->fields[part].name != NULL) {
            const char *term = part == PH_RULE_VALUE && has_hidden_value(op, type, rule)
                                   ? PH_OF_SITE
                                   : text_of(op, ph_rule_name_of(&job, ph_rule_term(rule, part)));
            text = ph_arena_printf(&op->arena, "%s %s", text, term);
        }
    }
    return text;
}

/* ---- What applies to one name and not to the other ---- */

struct comparison {
    struct ph_operation *op;
    struct ph_bytes name;
    struct ph_bytes other;
    bool is_ending; /* NAME is the old one */
    json_t *texts;
};

static bool is_of_domain(const struct comparison *c)
{
    return c->name.ptr[0] == '@';
}

static void note_rule(const struct comparison *c, const struct ph_rule_type *type, const struct ph_rule *rule)
{
    struct ph_operation *op = c->op;
    const struct ph_bytes owner =
        ph_term_name(op->admin->accounts, ph_rule_owner(type->kind, rule), &op->arena);
    if (owner.len > 0 && ph_op_covers(op->request, owner)) {
        ph_op_add_text(c->texts, ph_op_describe_rule(op, type, rule));
    }
}

/* Notes RULE, whose PART names NAME, unless there is one with TERM in its place. With IS_REPLACED, that may differ. */
static void compare_rule(const struct comparison *c, const struct ph_rule_type *type,
                         const struct ph_rule *rule, unsigned part, struct ph_bytes term, bool is_replaced)
{
    const struct ph_rule other =
        ph_rule_find(c->op->admin->accounts, type->kind, part == PH_RULE_SUBJECT ? term : rule->subject,
                     part == PH_RULE_KEY ? term : rule->key, &c->op->arena);
    if (is_replaced ? other.value.len == 0
                    : !ph_bytes_eq(other.value, rule->value) || other.author != rule->author) {
        note_rule(c, type, rule);
    }
}

/* The route of a domain takes no mail of its users, and no user can move between domains that are isolated from each other. */
static void compare_user_rules(const struct comparison *c, const struct ph_rule_type *type, unsigned part)
{
    const struct ph_rule_job job = ph_op_rule_job(c->op);
    for (const struct ph_rule *rule = ph_rules_with(&job, type->kind, part, c->name); rule != NULL;
         rule = rule->next) {
        compare_rule(c, type, rule, part, c->other, false);
    }
    const struct ph_id replaced = ph_user_id(c->op->admin->accounts, c->other);
    const struct ph_bytes term = (part == PH_RULE_KEY ? ph_term_group : ph_term_holder)(replaced, job.arena);
    for (const struct ph_rule *rule = c->is_ending ? ph_rules_with(&job, type->kind, part, term) : NULL;
         rule != NULL; rule = rule->next) {
        note_rule(c, type, rule);
    }
    for (const struct ph_rule *rule = ph_rules_with(&job, type->kind, part, ph_term_domain(c->name));
         rule != NULL && type->kind != PH_RULE_ROUTE; rule = rule->next) {
        if (!ph_bytes_eq(rule->key, PH_BYTES("isolation"))) {
            compare_rule(c, type, rule, part, ph_term_domain(c->other), false);
        }
    }
}

static void compare_domain_rules(const struct comparison *c, const struct ph_rule_type *type, unsigned part)
{
    struct ph_operation *op = c->op;
    const bool is_moved = (type->fields[part].forms & PH_FORM_FOREIGN) == 0;
    for (const struct ph_rule *rule = ph_rules_of(op->admin->accounts, type->kind, PH_BYTES(""), &op->arena);
         rule != NULL && !(is_moved && c->is_ending); rule = rule->next) {
        const struct ph_bytes term = ph_rule_term(rule, part);
        if (!ph_id_is_set(ph_term_id(term)) && ph_bytes_eq(ph_term_domain(term), c->name) &&
            !is_domain_setting(type, rule)) {
            const struct ph_bytes local = ph_bytes_first(term, term.len - c->name.len);
            compare_rule(c, type, rule, part, ph_address_join(local, ph_domain_of(c->other), &op->arena),
                         is_moved);
        }
    }
}

static bool is_set_by_site(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes mailboxes)
{
    const struct ph_rule rule =
        ph_rule_find(op->admin->accounts, PH_RULE_RETENTION, domain, mailboxes, &op->arena);
    return rule.value.len > 0 && rule.author == PH_AUTHOR_SITE;
}

/* Reports whether no rule of the domain of NAME takes the place of the site's RULE. */
static bool is_in_force(struct ph_operation *op, enum ph_account_state kind, const struct ph_rule *rule,
                        struct ph_bytes name)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes domain = ph_term_domain(name);
    if (kind == PH_RULE_RETENTION) {
        return !is_set_by_site(op, domain, rule->key) &&
               !is_set_by_site(op, domain, PH_BYTES(PH_RETENTION_PREFIX PH_RETENTION_ALL));
    }
    for (unsigned setting = 0; setting < PH_SETTING_COUNT; setting++) {
        if (ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[setting].name))) {
            return ph_bytes_eq(ph_policy_get(accounts, setting, PH_NO_ID, name, &op->arena), rule->value);
        }
    }
    return true;
}

static void compare_site_rules(const struct comparison *c, enum ph_account_state kind)
{
    struct ph_operation *op = c->op;
    for (const struct ph_rule *rule =
             ph_rules_of(op->admin->accounts, kind, PH_BYTES(PH_RULE_SITE), &op->arena);
         rule != NULL; rule = rule->next) {
        if (is_in_force(op, kind, rule, c->name) && !is_in_force(op, kind, rule, c->other)) {
            note_rule(c, ph_rule_type_of(kind), rule);
        }
    }
}

/* The own limit of USER, who is not set for a domain, takes the place of the domain's. */
static int compare_quotas(const struct comparison *c, struct ph_id user)
{
    struct ph_operation *op = c->op;
    const struct ph_bytes names[] = {c->name, c->other};
    struct ph_quota_limits limits[2][PH_QUOTA_SCOPE_COUNT] = {0};
    for (size_t i = 0; i < 2; i++) {
        PH_TRY(ph_store_quota_limits_get(op->admin->db, user, ph_domain_of(names[i]), limits[i], op->err));
    }
    const struct ph_quota_limits *own = &limits[0][PH_QUOTA_USER];
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const unsigned scope = limits[0][PH_QUOTA_DOMAIN].is_set[type] ? PH_QUOTA_DOMAIN : PH_QUOTA_GLOBAL;
        const struct ph_quota_limits *one = &limits[0][scope];
        const struct ph_quota_limits *other =
            &limits[1][limits[1][PH_QUOTA_DOMAIN].is_set[type] ? PH_QUOTA_DOMAIN : PH_QUOTA_GLOBAL];
        const bool is_replaced = is_of_domain(c) && limits[1][PH_QUOTA_DOMAIN].is_set[type];
        if (one->is_set[type] && !own->is_set[type] && !is_replaced &&
            (!other->is_set[type] || other->max[type] != one->max[type])) {
            const char *max = one->max[type] == PH_QUOTA_UNLIMITED
                                  ? "none"
                                  : ph_arena_printf(&op->arena, "%llu", (unsigned long long)one->max[type]);
            ph_op_add_text(
                c->texts,
                ph_arena_printf(&op->arena, "quota %s %s %s",
                                scope == PH_QUOTA_GLOBAL ? "all" : text_of(op, ph_domain_of(c->name)),
                                type == PH_QUOTA_OCTETS ? "bytes" : "messages", max));
        }
    }
    return PH_OK;
}

/* The holds of the old domain follow the account. */
static int compare_domains(const struct comparison *c)
{
    struct ph_operation *op = c->op;
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes domain = ph_domain_of(c->name);
    const struct ph_bytes other = ph_domain_of(c->other);
    for (const struct ph_legal_hold *hold = ph_holds_of_domain(accounts, domain, &op->arena);
         hold != NULL && !c->is_ending; hold = hold->next) {
        if (!ph_holds_has_domain(accounts, other, hold->id)) {
            ph_op_add_text(c->texts, ph_arena_printf(&op->arena, "hold %s %s", text_of(op, domain),
                                                     text_of(op, hold->id)));
        }
    }
    if (ph_domain_is_suspended(accounts, domain) && !ph_domain_is_suspended(accounts, other)) {
        ph_op_add_text(c->texts, ph_arena_printf(&op->arena, "suspension of %s", text_of(op, domain)));
    }
    PH_TRY(
        compare_quotas(c, is_of_domain(c) ? PH_NO_ID : ph_op_id_of(op, c->is_ending ? c->name : c->other)));
    if (is_of_domain(c)) {
        return PH_OK;
    }
    compare_site_rules(c, PH_RULE_SETTING);
    compare_site_rules(c, PH_RULE_RETENTION);
    return ph_grant_is_limited(op->request->grant) || ph_domains_have_same_customer(accounts, domain, other)
               ? PH_OK
               : ph_op_list_administrators(op, domain, other, c->texts);
}

static int compare(const struct comparison *c)
{
    for (const struct ph_rule_type *type = ph_rule_types; type < ph_rule_types + PH_RULE_TYPE_COUNT; type++) {
        for (unsigned part = PH_RULE_SUBJECT; part <= PH_RULE_KEY; part++) {
            (is_of_domain(c) ? compare_domain_rules : compare_user_rules)(c, type, part);
        }
    }
    const bool keeps_domain =
        ph_bytes_eq(ph_domain_of(c->name), ph_domain_of(c->other)) || (is_of_domain(c) && c->is_ending);
    return keeps_domain ? PH_OK : compare_domains(c);
}

struct ending_aliases {
    struct ph_operation *op;
    json_t *texts;
};

static int add_ending_alias(const struct ph_mapping *mapping, void *ctx)
{
    const struct ending_aliases *ending = ctx;
    struct ph_arena *arena = &ending->op->arena;
    const char *text = ph_arena_printf(arena, "alias %s to %s", ph_arena_strdup(arena, mapping->source),
                                       ph_arena_strdup(arena, mapping->target));
    json_array_append_new(ending->texts, ph_op_string(ph_bytes_str(text)));
    return PH_OK;
}

/* Adds to TEXTS the aliases and routes that end when a user gives up ADDRESS. */
static int add_subaddresses(struct ph_operation *op, struct ph_bytes address, json_t *texts)
{
    struct ph_accounts *accounts = op->admin->accounts;
    size_t count = 0;
    const struct ph_id *ids =
        ph_ids_attached(ph_accounts_states(accounts), ph_user_id(accounts, address), &op->arena, &count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes name = ph_user_name(accounts, ids[i]);
        if (!ph_op_covers(op->request, name)) {
            continue;
        }
        PH_TRY(
            ph_mapping_list(accounts, name, add_ending_alias, &(struct ending_aliases){op, texts}, op->err));
        if (ph_rule_get(accounts, PH_RULE_ROUTE, ph_term_holder(ids[i], &op->arena), PH_BYTES(""), &op->arena)
                .len > 0) {
            const char *text = ph_arena_printf(&op->arena, "route of %s", ph_arena_strdup(&op->arena, name));
            json_array_append_new(texts, ph_op_string(ph_bytes_str(text)));
        }
    }
    return PH_OK;
}

int ph_op_report_rename(struct ph_operation *op, struct ph_bytes from, struct ph_bytes to, bool frees_address)
{
    const struct comparison ending = {op, from, to, true, json_array()};
    const struct comparison beginning = {op, to, from, false, json_array()};
    int result = compare(&ending);
    result = result == PH_OK && frees_address ? add_subaddresses(op, from, ending.texts) : result;
    result = result == PH_OK ? compare(&beginning) : result;
    ph_op_put_list(op, "ending", "These end with the rename:", ending.texts);
    ph_op_put_list(op, "beginning", "These begin with the rename:", beginning.texts);
    if (ph_op_flag(op, "dry-run") && json_array_size(ending.texts) + json_array_size(beginning.texts) == 0) {
        ph_op_add_notice(op, "No rule ends or begins.");
    }
    json_decref(ending.texts);
    json_decref(beginning.texts);
    return result;
}
