/* SPDX-License-Identifier: Apache-2.0 */
/* Skips the lines of a file that admin/account/removals.h objects to, and those that depend on them or on someone who is shut out. */
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/provision/provision-private.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"

int ph_op_removals_check(struct ph_operation *op)
{
    const json_t *arguments = op->request->arguments;
    const struct ph_record_kind *kind = ph_record_kinds;
    while (strcmp(kind->name, ph_json_text_or_empty(arguments, "kind")) != 0) {
        if (++kind == ph_record_kinds + ph_record_kind_count) {
            return ph_fail(op->err, PH_EINVALID, "kind: expected the name of a record");
        }
    }
    const struct ph_offer offer = {kind->id,
                                   {ph_json_text_or_empty(arguments, "subject"),
                                    ph_json_text(arguments, "key"), ph_json_text(arguments, "value")},
                                   (uint64_t)ph_json_number(arguments, "as_of"),
                                   ph_json_text(arguments, "returning"),
                                   ph_json_flag(arguments, "stored")};
    struct ph_objection objection;
    PH_TRY(ph_removals_check(op->admin, &offer, &op->arena, &objection, op->err));
    if (objection.reason != NULL) {
        json_object_update_new(
            op->result, json_pack("{s:s, s:s*}", "reason", objection.reason, "command", objection.command));
    }
    return PH_OK;
}

static struct ph_objection objection_to(struct ph_provision_plan *plan, const struct ph_offer *offer)
{
    struct ph_operation *op = plan->op;
    struct ph_objection objection = {0};
    (void)ph_provision_check(plan, NULL, offer->names[PH_RULE_SUBJECT],
                             ph_removals_check(op->admin, offer, &op->arena, &objection, op->err));
    return objection;
}

const char *ph_provision_describe(struct ph_operation *op, const char *what, struct ph_objection objection)
{
    const char *remedy = objection.command == NULL
                             ? ""
                             : ph_arena_printf(&op->arena, ", or run `posthouse %s`", objection.command);
    return ph_arena_printf(&op->arena, "%s is skipped, because %s: remove it from the file%s", what,
                           objection.reason, remedy);
}

static bool skip(struct ph_provision_plan *plan, const json_t *node, const char *what,
                 struct ph_objection objection)
{
    if (objection.reason != NULL) {
        ph_provision_warn(plan, node, "%s", ph_provision_describe(plan->op, what, objection));
        json_object_set_new(json_array_get(plan->notes, json_array_size(plan->notes) - 1), "skipped",
                            json_true());
    }
    return objection.reason != NULL;
}

/* ---- Domains and users ---- */

bool ph_provision_skips_domain(struct ph_provision_plan *plan, const json_t *node, const char *domain,
                               const char *customer)
{
    struct ph_operation *op = plan->op;
    const struct ph_bytes name = ph_bytes_str(domain);
    const char *present =
        ph_arena_strdup(&op->arena, ph_customer_name(op->admin->accounts, name, &op->arena));
    struct ph_objection objection = {0};
    if (!ph_set_has(plan->stored_domains, domain)) {
        objection = objection_to(plan, &(struct ph_offer){PH_RECORD_DOMAINS, {domain}});
    } else if (customer == NULL && ph_domain_tenure_start_us(op->admin->accounts, name) > 0 &&
               ph_provision_stored_customer(op, name).len > 0) {
        objection.reason =
            ph_arena_printf(&op->arena, "it has changed hands, and the file lacks \"customer: %s\"", present);
    } else if (customer != NULL && strcmp(present, customer) != 0) {
        objection = objection_to(plan, &(struct ph_offer){PH_DOMAIN_CUSTOMER, {domain, customer}});
        objection.reason = objection.reason == NULL
                               ? NULL
                               : ph_arena_printf(&op->arena, "it has left the customer %s", customer);
    }
    return skip(plan, node, domain, objection) &&
           json_object_set_new(plan->skipped, domain, json_true()) == 0;
}

bool ph_provision_is_skipped(const struct ph_provision_plan *plan, const char *name)
{
    return ph_set_has(plan->skipped, name) || ph_set_has(plan->skipped, ph_provision_domain_of(name));
}

bool ph_provision_skips_user(struct ph_provision_plan *plan, const json_t *node, const char *user,
                             bool is_new)
{
    struct ph_accounts *accounts = plan->op->admin->accounts;
    const bool has_skipped_domain = ph_provision_is_skipped(plan, user);
    const struct ph_objection objection = is_new && !has_skipped_domain
                                              ? objection_to(plan, &(struct ph_offer){PH_RECORD_USER, {user}})
                                              : (struct ph_objection){0};
    /* An outdated file would add an empty account under the old name, and pruning would suspend the real one. */
    if (objection.renamed_to != NULL && !ph_set_has(plan->users, objection.renamed_to)) {
        ph_provision_error(plan, node,
                           "%s: the user was renamed: write %s, or list both to reuse the old name", user,
                           objection.renamed_to);
        return true;
    }
    if (!has_skipped_domain && (objection.renamed_to != NULL || !skip(plan, node, user, objection))) {
        return false;
    }
    json_object_set_new(plan->skipped, user, json_true());
    /* The file is that of an earlier customer, so it must not prune what the present one has. */
    const uint64_t freed_us = ph_name_held_since_us(accounts, ph_bytes_str(user));
    if (freed_us > 0 && ph_domain_tenure_start_us(accounts, ph_domain_of(ph_bytes_str(user))) >= freed_us) {
        json_object_del(plan->domains, ph_provision_domain_of(user));
    }
    return true;
}

/* ---- Mappings, rules and shares ---- */

static const char *base_of(struct ph_operation *op, const char *name)
{
    return ph_arena_strdup(
        &op->arena, ph_policy_base_address(ph_bytes_str(name), op->admin->subaddress_separator, &op->arena));
}

/* Returns the leaver who has the address NAME, also as an alias or a subaddress, or else NAME. */
static const char *leaver_of(struct ph_operation *op, const char *name)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    struct ph_targets targets;
    return ph_account_state_is_used(states, PH_ACCOUNT_CLOSED) &&
                   ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator,
                                       ph_bytes_str(name), &op->arena, &targets,
                                       &(struct ph_error){0}) == PH_OK &&
                   ph_id_is_set(targets.owner) &&
                   ph_account_state_get(states, PH_ACCOUNT_CLOSED, targets.owner.text, NULL, NULL)
               ? ph_op_address_text(op, targets.owner)
               : name;
}

/* Returns why NAME can have no part in a new grant, or NULL. */
static const char *refusal_of(struct ph_provision_plan *plan, const char *name, unsigned part,
                              unsigned events)
{
    struct ph_operation *op = plan->op;
    const char *base = base_of(op, name);
    const char *const holders[] = {name, base, part == PH_RULE_SUBJECT ? name : ph_provision_domain_of(name)};
    for (size_t i = 0; strchr(name, '@') != NULL && i < sizeof holders / sizeof holders[0]; i++) {
        if (ph_set_has(plan->skipped, holders[i]) &&
            (holders[i] != base || !ph_provision_has_user(plan, name))) {
            return ph_arena_printf(&op->arena, "%s is skipped", holders[i]);
        }
    }
    const char *user = (events & PH_ACCOUNT_LEAVE) != 0 ? leaver_of(op, name) : name;
    if (ph_provision_has_state(op, PH_ACCOUNT_CLOSED, user)) {
        return (events & PH_ACCOUNT_LEAVE) != 0 ? ph_arena_printf(&op->arena, "%s has left", user) : NULL;
    }
    return (events & PH_ACCOUNT_LOCKDOWN) != 0 && ph_provision_has_state(op, PH_ACCOUNT_SUSPENDED, user) &&
                   ph_valid_after_get(op->admin->accounts, ph_provision_id(op, user)) != 0
               ? ph_arena_printf(&op->arena, "%s is locked down", user)
               : NULL;
}

static bool is_mapping(int kind)
{
    return kind == PH_RECORD_ALIASES || kind == PH_RECORD_GROUPS || kind == PH_RECORD_FORWARDS;
}

/* Reports whether the store has a grant of KIND with NAMES. A mapping may have any type. */
static bool is_granted(struct ph_provision_plan *plan, int kind, const char *const *names)
{
    struct ph_operation *op = plan->op;
    const char *subject = names[PH_RULE_SUBJECT];
    if (is_mapping(kind) &&
        ph_provision_check(plan, NULL, subject,
                           ph_provision_read_mappings(op, subject, plan->stored_mappings))) {
        for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
            if (ph_set_has(json_object_get(plan->stored_mappings[type], subject), names[PH_RULE_KEY])) {
                return true;
            }
        }
    }
    if (kind == PH_RECORD_SHARES) {
        json_auto_t *grantees = json_object();
        return ph_provision_check(plan, NULL, subject, ph_provision_read_grantees(op, subject, grantees)) &&
               ph_set_has(grantees, names[PH_RULE_KEY]);
    }
    if (!ph_record_kind(kind)->is_rule) {
        return false;
    }
    const struct ph_provision_rules rules =
        ph_provision_read_rules(op, ph_rule_type_of((enum ph_account_state)kind), plan->stored_domains);
    for (const struct ph_provision_rule *rule = rules.items; rule < rules.items + rules.count; rule++) {
        if (ph_bytes_eq(ph_bytes_str(rule->names[PH_RULE_SUBJECT]), ph_bytes_str(subject)) &&
            ph_bytes_eq(ph_bytes_str(rule->names[PH_RULE_KEY]), ph_bytes_str(names[PH_RULE_KEY]))) {
            return true;
        }
    }
    return false;
}

/* Returns the present address of a renamed user who had NAME, if the file lacks that address. Else returns NAME. */
static const char *follow_user(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    const char **renamed = NULL;
    if (ph_name_held_since_us(op->admin->accounts, ph_bytes_str(name)) == 0 ||
        !ph_provision_check(plan, NULL, name,
                            ph_withdrawn_list_renamed(op->admin->accounts, ph_bytes_str(name), &op->arena,
                                                      &renamed, op->err))) {
        return name;
    }
    while (*renamed != NULL && ph_set_has(plan->users, *renamed)) {
        renamed++;
    }
    return *renamed != NULL ? *renamed : name;
}

static const char *before_reuse(struct ph_provision_plan *plan, const char *name)
{
    const char *present = follow_user(plan, name);
    return present != name && ph_provision_has_user(plan, name) ? present : name;
}

/* Reports whether OFFER was written before a rename: the renamed user has it, and the file does not know their new address. */
static bool is_of_renamed_user(struct ph_provision_plan *plan, const struct ph_offer *offer)
{
    const char *const *names = offer->names;
    const char *const present[] = {before_reuse(plan, names[PH_RULE_SUBJECT]),
                                   before_reuse(plan, names[PH_RULE_KEY])};
    return (present[PH_RULE_SUBJECT] != names[PH_RULE_SUBJECT] ||
            present[PH_RULE_KEY] != names[PH_RULE_KEY]) &&
           is_granted(plan, offer->kind, present);
}

/* Returns the address to which a rename of a user or a domain has changed NAME, if no user has NAME and the file lacks the new name. */
static const char *new_name_of(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    const char *domain = ph_provision_domain_of(name);
    const char *base = base_of(op, name);
    const char *present = follow_user(plan, name);
    present = present != name ? present : follow_user(plan, base);
    const struct ph_domain_rename *rename =
        ph_domain_last_rename(ph_accounts_states(op->admin->accounts), ph_bytes_str(domain), &op->arena);
    if (present == base && rename != NULL && ph_bytes_eq(rename->from, ph_bytes_str(domain))) {
        const char *to = ph_arena_strdup(&op->arena, rename->to);
        present = ph_set_has(plan->domains, to)
                      ? base
                      : ph_arena_printf(&op->arena, "%.*s%s", (int)(domain - name), name, to);
    }
    return present == base || (name[0] != '@' &&
                               (ph_provision_has_user(plan, name) || ph_provision_has_user(plan, base)))
               ? NULL
               : present;
}

/* A mapping with a former address would be a second one, which no removal of the first ends. Only the alias to the new address is not.
 * A line of an import has no type, so one for a removed user may have been their forward. */
static struct ph_objection objection_to_names(struct ph_provision_plan *plan, const struct ph_offer *offer)
{
    struct ph_arena *arena = &plan->op->arena;
    const char *const *names = offer->names;
    assert(names[PH_RULE_SUBJECT] != NULL && names[PH_RULE_KEY] != NULL);
    for (unsigned part = PH_RULE_SUBJECT; part <= PH_RULE_KEY; part++) {
        const char *present = new_name_of(plan, names[part]);
        if (present != NULL && (part == PH_RULE_KEY || strcmp(present, names[PH_RULE_KEY]) != 0)) {
            return (struct ph_objection){
                ph_arena_printf(arena, "%s was renamed to %s", names[part], present)};
        }
    }
    if (!plan->is_import || offer->kind == PH_RECORD_FORWARDS || names[PH_RULE_SUBJECT][0] == '@') {
        return (struct ph_objection){0};
    }
    const struct ph_objection user =
        objection_to(plan, &(struct ph_offer){PH_RECORD_USER, {names[PH_RULE_SUBJECT]}});
    return (struct ph_objection){
        user.reason == NULL || user.renamed_to != NULL
            ? NULL
            : ph_arena_printf(arena, "the user %s was removed", names[PH_RULE_SUBJECT])};
}

bool ph_provision_skips_grant(struct ph_provision_plan *plan, const struct ph_provision_grant *grant)
{
    const struct ph_offer *offer = &grant->offer;
    const enum ph_record_owner owner = ph_record_kind(offer->kind)->owner;
    const char *own_name = offer->names[owner == PH_OWNER_RULE_KEY ? PH_RULE_KEY : PH_RULE_SUBJECT];
    if (owner != PH_OWNER_SITE && ph_set_has(plan->skipped, ph_provision_domain_of(own_name))) {
        return true; /* the domain has one warning for all */
    }
    struct ph_objection objection = objection_to(plan, offer);
    for (unsigned part = 0; part < PH_RULE_PARTS && offer->names[part] != NULL; part++) {
        const bool is_alias = part == PH_RULE_SUBJECT && ph_set_has(plan->addresses, offer->names[part]) &&
                              ph_set_has(plan->users, offer->names[part]);
        const char *refusal =
            is_alias ? NULL : refusal_of(plan, offer->names[part], part, grant->events[part]);
        objection = refusal != NULL ? (struct ph_objection){refusal} : objection;
    }
    if (objection.reason == NULL && is_mapping(offer->kind)) {
        objection = objection_to_names(plan, offer);
    }
    if (objection.reason == NULL && !offer->is_stored && is_of_renamed_user(plan, offer)) {
        objection = (struct ph_objection){"it belongs to a renamed user who had the address"};
    }
    return skip(plan, grant->node, grant->what, objection);
}
