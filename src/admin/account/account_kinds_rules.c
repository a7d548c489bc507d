/* SPDX-License-Identifier: Apache-2.0 */
/* The steps for policy rules. A member is a kind of rule, and the part of it that names the user. */
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/user_name.h"
#include "admin/account/account_kind-private.h"
#include "admin/account/rule_cleanup.h"
#include "base/json.h"
#include "base/local.h"

struct selection {
    struct ph_rule_job job;
    const struct ph_rule_type *type;
    enum ph_rule_part part;
    struct ph_bytes account;
};

static struct selection selection_of(const struct ph_kind_run *run)
{
    return (struct selection){{run->admin, run->arena, run->err},
                              ph_rule_type_of((enum ph_account_state)run->member.kind->id),
                              (enum ph_rule_part)run->member.part,
                              ph_term_account(run->user, run->arena)};
}

/* The subject of a route is a HOLDER, and so is that of a grant that is older than the user. */
static struct ph_rule *find_rules(const struct ph_kind_run *run, const struct selection *s)
{
    struct ph_accounts *accounts = run->admin->accounts;
    /* In a keyspace shared with James, a user without a domain has the rules of their address. */
    const struct ph_id holder = ph_term_domain(ph_user_name(accounts, run->user)).len > 0
                                    ? run->user
                                    : ph_user_id(accounts, ph_user_address(accounts, run->user, run->arena));
    struct ph_rule *first = ph_rules_with(&s->job, s->type->kind, s->part, s->account);
    struct ph_rule **end = &first;
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = ph_rules_with(&s->job, s->type->kind, s->part, ph_term_holder(holder, run->arena));
    return first;
}

/* An item lacks the user's own name. If only one field is left, the item is its text. */
static int list_rules(struct ph_kind_run *run)
{
    const struct selection s = selection_of(run);
    json_auto_t *items = ph_rule_items(&s.job, s.type, find_rules(run, &s));
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        if (strcmp(ph_json_text_or_empty(item, "state"), "held") == 0) {
            continue;
        }
        json_object_del(item, s.type->fields[s.part].name);
        json_object_del(item, "state");
        if (s.part == PH_RULE_VALUE) {
            json_object_del(item, s.type->fields[PH_RULE_KEY].name);
        }
        const bool is_text = json_object_size(item) == 2; /* "author" comes last */
        json_array_append(run->value, is_text ? json_object_iter_value(json_object_iter(item)) : item);
    }
    return PH_OK;
}

static int remove_rules(struct ph_kind_run *run)
{
    const struct selection s = selection_of(run);
    return ph_rules_drop(&s.job, s.type->kind, s.part, find_rules(run, &s));
}

static struct ph_bytes member(const struct selection *s, const json_t *item, enum ph_rule_part part)
{
    return ph_kind_text(json_is_string(item) ? item : json_object_get(item, s->type->fields[part].name));
}

static int restore_rule(const struct selection *s, const json_t *item)
{
    const bool is_subject = s->part == PH_RULE_SUBJECT;
    const enum ph_rule_part other = is_subject ? PH_RULE_KEY : PH_RULE_SUBJECT;
    struct ph_accounts *accounts = s->job.admin->accounts;
    struct ph_rule rule = {s->account, s->account, PH_BYTES(PH_RULE_YES),
                           .author = ph_author_parse(ph_kind_text(json_object_get(item, "author")))};

    PH_TRY(ph_rule_parse(&s->job, &s->type->fields[other], member(s, item, other),
                         is_subject ? &rule.key : &rule.subject));
    if (s->type->parse_value != NULL) {
        PH_TRY(s->type->parse_value(&s->job, member(s, item, PH_RULE_VALUE), &rule));
    }
    /* The backup has only the name of a journal, which must not lead to another person. */
    const struct ph_bytes journal = ph_rule_name_of(&s->job, rule.value);
    const struct ph_bytes base =
        ph_policy_base_address(journal, s->job.admin->subaddress_separator, s->job.arena);
    if (ph_name_held_since_us(accounts, journal) > 0 || ph_name_held_since_us(accounts, base) > 0) {
        return ph_fail(s->job.err, PH_EDENIED, "the address has had another holder");
    }
    const struct ph_bytes own = ph_domain_of(ph_rule_name_of(&s->job, s->account));
    const struct ph_bytes named = ph_domain_of(journal);
    if (named.len > 0 && !ph_domains_have_same_customer(accounts, own, named) &&
        (ph_domain_tenure_start_us(accounts, named) > 0 ||
         (ph_domain_tenure_start_us(accounts, own) > 0 && ph_domain_check(accounts, named, NULL) == PH_OK))) {
        return ph_fail(s->job.err, PH_EDENIED,
                       "the address is another customer's, and one of the domains has changed hands");
    }
    return ph_rule_set(accounts, s->type->kind, &rule, s->job.err);
}

/* A rule that is no longer valid is skipped, and noted in the value of RUN. */
static int restore_rules(struct ph_kind_run *run, const json_t *items)
{
    const struct selection s = selection_of(run);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        result = restore_rule(&s, item);
        if (result == PH_EINVALID || result == PH_ENOTFOUND || result == PH_EDENIED) {
            const struct ph_bytes name =
                member(&s, item, s.part == PH_RULE_SUBJECT ? PH_RULE_KEY : PH_RULE_SUBJECT);
            json_array_append_new(run->value, ph_json_cstring(ph_arena_printf(
                                                  run->arena, "%s %s: %s", run->member.name,
                                                  ph_arena_strdup(run->arena, name), run->err->text)));
            result = PH_OK;
        }
    }
    return result;
}

const struct ph_kind_steps ph_rule_steps = {0, list_rules, remove_rules, restore_rules};
