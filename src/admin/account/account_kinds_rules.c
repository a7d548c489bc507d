/* SPDX-License-Identifier: Apache-2.0 */
/* The steps for policy rules. A member is a kind of rule, and the part of it that names the user. */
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

const struct ph_kind_steps ph_rule_steps = {0, list_rules, remove_rules};
