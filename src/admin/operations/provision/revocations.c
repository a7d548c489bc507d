/* SPDX-License-Identifier: Apache-2.0 */
/* Skips what `user leave`, a lockdown, a removal or a change of customer has ended. Anything else that a command has removed is added
 * again, because the file is the operator's word, with a warning. */
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/old_names.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/provision/provision-private.h"
#include "auth/credential/valid_after.h"
#include "auth/grant.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

static uint64_t withdrawal_of(struct ph_provision_plan *plan, int kind, const char *subject, const char *key)
{
    uint64_t at_us = 0;
    const struct ph_granted granted = {kind, ph_bytes_str(subject), ph_bytes_str(key)};
    (void)ph_provision_check(plan, NULL, subject,
                             ph_withdrawn_get(plan->op->admin->accounts, &granted, &at_us, plan->op->err));
    return at_us;
}

/* Reports whether the domain of NAME, which may be NULL, has changed hands since AT_US. */
static bool is_earlier_tenure(const struct ph_provision_plan *plan, const char *name, uint64_t at_us)
{
    return at_us > 0 && ph_domain_tenure_start_us(plan->op->admin->accounts,
                                                  ph_grant_domain_of(ph_bytes_str(name))) >= at_us;
}

/* HAPPENED says what a command did to NAME, and COMMAND is the one that undoes it. */
static bool skip_name(struct ph_provision_plan *plan, const json_t *node, const char *name,
                      const char *happened, const char *command)
{
    ph_provision_warn(plan, node,
                      "%s %s, so its lines are skipped: remove them from the file, or run `posthouse %s`",
                      name, happened, command);
    json_object_set_new(plan->skipped, name, json_true());
    return true;
}

bool ph_provision_skips_domain(struct ph_provision_plan *plan, const json_t *node, const char *domain,
                               const char *customer)
{
    struct ph_operation *op = plan->op;
    const bool has_changed_hands = ph_domain_tenure_start_us(op->admin->accounts, ph_bytes_str(domain)) > 0;
    if (!ph_set_has(plan->stored_domains, domain)) {
        return has_changed_hands && skip_name(plan, node, domain, "was removed", "domain add");
    }
    const struct ph_bytes present = ph_customer_name(op->admin->accounts, ph_bytes_str(domain), &op->arena);
    if (has_changed_hands && customer == NULL &&
        ph_provision_stored_customer(op, ph_bytes_str(domain)).len > 0) {
        ph_provision_warn(
            plan, node,
            "%s has changed hands, so its lines are skipped: if they are meant for its present customer, add \"customer: %s\"",
            domain, ph_arena_strdup(&op->arena, present));
        json_object_set_new(plan->skipped, domain, json_true());
        return true;
    }
    return customer != NULL && !ph_bytes_eq(present, ph_bytes_str(customer)) &&
           withdrawal_of(plan, PH_DOMAIN_CUSTOMER, domain, customer) != 0 &&
           skip_name(plan, node, domain, ph_arena_printf(&op->arena, "has left the customer %s", customer),
                     "domain set --customer");
}

bool ph_provision_is_skipped(const struct ph_provision_plan *plan, const char *name)
{
    return ph_set_has(plan->skipped, name) || ph_set_has(plan->skipped, ph_provision_domain_of(name));
}

bool ph_provision_skips_user(struct ph_provision_plan *plan, const json_t *node, const char *user,
                             bool is_new)
{
    struct ph_operation *op = plan->op;
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    if (ph_provision_is_skipped(plan, user)) {
        json_object_set_new(plan->skipped, user, json_true());
        return true;
    }
    const struct ph_address_row row = ph_address_row(states, ph_bytes_str(user));
    /* In a keyspace shared with James, the id of a removed user stays current. An alias that has ended has a note. */
    const bool was_removed = is_new && ph_id_is_set(row.previous) &&
                             (ph_id_eq(row.previous, row.id) || !ph_id_is_current(states, row.previous)) &&
                             withdrawal_of(plan, PH_RECORD_ALIASES, user, "") < row.since_us;
    if (!was_removed || !skip_name(plan, node, user, "was removed", "user add")) {
        return false;
    }
    /* The file is that of an earlier customer, so it must not prune what the present one has. */
    if (is_earlier_tenure(plan, user, ph_name_held_since_us(op->admin->accounts, ph_bytes_str(user)))) {
        json_object_del(plan->domains, ph_provision_domain_of(user));
    }
    return true;
}

bool ph_provision_knows_leaver(const struct ph_provision_plan *plan, const char *user)
{
    return ph_set_has(plan->leavers, user);
}

/* Returns why USER must not get the grant or give it, or NULL. */
static const char *refusal_of(struct ph_provision_plan *plan, const char *user, unsigned events)
{
    const bool has_left = ph_provision_has_state(plan->op, PH_ACCOUNT_CLOSED, user);
    if (ph_set_has(plan->skipped, user) && strchr(user, '@') != NULL) {
        return "is skipped";
    }
    if ((events & PH_ACCOUNT_LEAVE) != 0 && has_left) {
        return "has left";
    }
    return (events & PH_ACCOUNT_LOCKDOWN) != 0 && !has_left &&
                   ph_provision_has_state(plan->op, PH_ACCOUNT_SUSPENDED, user) &&
                   ph_valid_after_get(plan->op->admin->accounts, ph_provision_id(plan->op, user)) != 0
               ? "is locked down"
               : NULL;
}

/* Returns the user whom NAME means, if it is an alias, an old name or a subaddress of one. Otherwise returns NAME. */
static const char *user_of(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    struct ph_bytes user = ph_bytes_str(name);
    if (ph_domain_of(user).len == 0 || ph_set_has(plan->users, name) ||
        !ph_set_has(plan->stored_domains, ph_provision_domain_of(name))) {
        return name;
    }
    /* A leaver's forward gets the mail for all their addresses, also those in an alias domain. */
    struct ph_targets targets;
    if (ph_account_state_is_used(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED) &&
        ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, user, &op->arena, &targets,
                            &(struct ph_error){0}) == PH_OK &&
        ph_id_is_set(targets.owner) &&
        ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED, targets.owner.text,
                             NULL, NULL)) {
        return ph_op_address_text(op, targets.owner);
    }
    (void)ph_provision_check(plan, NULL, name,
                             ph_address_follow_aliases(op->admin->accounts, &user, &op->arena, op->err));
    const struct ph_bytes base = ph_policy_base_address(user, op->admin->subaddress_separator, &op->arena);
    const char *text = ph_arena_strdup(&op->arena, user);
    return ph_provision_has_user(plan, text) ? text : ph_arena_strdup(&op->arena, base);
}

/* Reports whether NAME, which may be NULL, is an address or a subaddress of a user who got it after AT_US. */
static bool is_later_holder(struct ph_provision_plan *plan, const char *name, uint64_t at_us)
{
    struct ph_operation *op = plan->op;
    if (at_us == 0 || name == NULL) {
        return false;
    }
    const struct ph_bytes user =
        ph_provision_has_user(plan, name)
            ? ph_bytes_str(name)
            : ph_policy_base_address(ph_bytes_str(name), op->admin->subaddress_separator, &op->arena);
    return ph_name_held_since_us(op->admin->accounts, user) > at_us &&
           ph_provision_has_user(plan, ph_arena_strdup(&op->arena, user));
}

/* Reports whether the store has a grant of KIND with NAMES. */
static bool is_granted(struct ph_provision_plan *plan, int kind, const char *const *names)
{
    struct ph_operation *op = plan->op;
    const char *subject = names[PH_RULE_SUBJECT];
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        if (kind == ph_kind_of_mapping(type)) {
            return ph_set_has(json_object_get(plan->stored_mappings[type], subject), names[PH_RULE_KEY]);
        }
    }
    if (kind == PH_RECORD_SHARES) {
        json_auto_t *grantees = json_object();
        return ph_provision_check(plan, NULL, subject, ph_provision_read_grantees(op, subject, grantees)) &&
               ph_set_has(grantees, names[PH_RULE_KEY]);
    }
    if (kind != PH_RULE_SEND_AS && kind != PH_RULE_DEPUTY && kind != PH_RULE_POSTER) {
        return false;
    }
    const struct ph_provision_rules rules =
        ph_provision_read_rules(op, ph_rule_type_of((enum ph_account_state)kind), plan->stored_domains);
    for (const struct ph_provision_rule *rule = rules.items; rule < rules.items + rules.count; rule++) {
        if (strcmp(rule->names[PH_RULE_SUBJECT], subject) == 0 &&
            strcmp(rule->names[PH_RULE_KEY], names[PH_RULE_KEY]) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the present address of a renamed user who was created as NAME, if another user has NAME and the file lacks that address.
 * Otherwise returns NAME. */
static const char *before_reuse(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    if (ph_name_held_since_us(op->admin->accounts, ph_bytes_str(name)) == 0 ||
        !ph_provision_has_user(plan, name)) {
        return name;
    }
    size_t count = 0;
    const struct ph_renamed *renamed =
        ph_ids_renamed(ph_accounts_states(op->admin->accounts), PH_BYTES(""), &op->arena, &count);
    for (size_t i = 0; i < count; i++) {
        if (ph_bytes_eq(ph_id_first_address(renamed[i].id.text), ph_bytes_str(name))) {
            const char *present = ph_arena_strdup(&op->arena, renamed[i].address);
            if (!ph_set_has(plan->users, present) && ph_provision_has_user(plan, present)) {
                return present;
            }
        }
    }
    return name;
}

/* Reports whether GRANT was written before a rename: the renamed user has it, and the file does not know their new address. */
static bool is_of_renamed_user(struct ph_provision_plan *plan, const struct ph_provision_grant *grant)
{
    const char *const *names = grant->names;
    if (grant->is_stored || names[PH_RULE_KEY] == NULL) {
        return false;
    }
    const char *const present[] = {before_reuse(plan, names[PH_RULE_SUBJECT]),
                                   before_reuse(plan, names[PH_RULE_KEY])};
    return (present[PH_RULE_SUBJECT] != names[PH_RULE_SUBJECT] ||
            present[PH_RULE_KEY] != names[PH_RULE_KEY]) &&
           is_granted(plan, grant->kind, present);
}

static bool is_before_lockdown(struct ph_provision_plan *plan, const struct ph_provision_grant *grant,
                               uint64_t withdrawn_us)
{
    const char *user = grant->names[PH_RULE_SUBJECT];
    const struct ph_mapping forward = {ph_bytes_str(user), ph_bytes_str(grant->names[PH_RULE_KEY]),
                                       PH_MAPPING_FORWARD};
    uint64_t epoch = 0;
    return grant->kind == PH_RECORD_FORWARDS &&
           ph_provision_check(
               plan, NULL, user,
               ph_forward_find_lockdown(plan->op->admin, &forward, withdrawn_us, &epoch, plan->op->err)) &&
           epoch > 0;
}

/* Returns why GRANT must not be added, or NULL. WITHDRAWN_US is the time of its removal, or 0. */
static const char *objection_to_return(struct ph_provision_plan *plan, const struct ph_provision_grant *grant,
                                       uint64_t withdrawn_us)
{
    if (withdrawn_us > 0 && grant->kind == PH_RECORD_FORWARDS &&
        ph_provision_has_state(plan->op, PH_ACCOUNT_CLOSED, grant->names[PH_RULE_SUBJECT])) {
        return "`user leave` has replaced it";
    }
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        if (is_earlier_tenure(plan, grant->names[part], withdrawn_us)) {
            return "it ended when a domain changed hands";
        }
        if (is_later_holder(plan, grant->names[part], withdrawn_us)) {
            return "it ended when another account had the address";
        }
    }
    if (is_before_lockdown(plan, grant, withdrawn_us)) {
        return "it is from before a lockdown";
    }
    return is_of_renamed_user(plan, grant) ? "it belongs to a renamed user who had the address" : NULL;
}

/* A line may have been written for an earlier holder of an address. */
static void warn_of_next_holder(struct ph_provision_plan *plan, const struct ph_provision_grant *grant,
                                const char *name)
{
    struct ph_operation *op = plan->op;
    const struct ph_address_row row =
        ph_address_row(ph_accounts_states(op->admin->accounts), ph_bytes_str(name));
    const bool has_returned = !ph_id_eq(row.id, row.previous) && ph_bytes_eq(row.id.text, ph_bytes_str(name));
    /* Unless the file lists the new address too, it means the renamed user, and gets an error. */
    const bool is_old_name = ph_user_is_current(op->admin->accounts, row.previous) &&
                             !ph_id_eq(row.id, row.previous) &&
                             !ph_set_has(plan->users, ph_op_address_text(op, row.previous)) &&
                             ph_user_check(op->admin->accounts, row.id, NULL) == PH_ENOTFOUND;
    if (ph_name_held_since_us(op->admin->accounts, ph_bytes_str(name)) > 0 && !has_returned && !is_old_name &&
        ph_provision_has_user(plan, name)) {
        ph_provision_warn(plan, grant->node,
                          "%s applies to the present %s, but another account had that address before",
                          grant->what, name);
    }
}

/* Returns the skipped user whose subaddress NAME is, or the skipped domain of the target NAME, or NULL. */
static const char *skipped_holder(struct ph_provision_plan *plan, const char *name, bool is_target)
{
    struct ph_operation *op = plan->op;
    const char *base = ph_arena_strdup(
        &op->arena, ph_policy_base_address(ph_bytes_str(name), op->admin->subaddress_separator, &op->arena));
    const char *domain = ph_provision_domain_of(name);
    if (strcmp(base, name) != 0 && ph_set_has(plan->skipped, base) && !ph_provision_has_user(plan, name)) {
        return base;
    }
    return is_target && domain != name && ph_set_has(plan->skipped, domain) ? domain : NULL;
}

bool ph_provision_skips_grant(struct ph_provision_plan *plan, const struct ph_provision_grant *grant)
{
    const char *const *names = grant->names;
    const char *owner =
        names[ph_record_kind(grant->kind)->owner == PH_OWNER_RULE_KEY ? PH_RULE_KEY : PH_RULE_SUBJECT];
    if (ph_record_kind(grant->kind)->owner != PH_OWNER_SITE &&
        ph_set_has(plan->skipped, ph_provision_domain_of(owner))) {
        return true; /* the domain has one warning for all */
    }
    const char *party = grant->is_stored ? names[PH_RULE_KEY] : user_of(plan, names[PH_RULE_KEY]);
    for (unsigned part = 0; part < PH_RULE_PARTS && names[part] != NULL; part++) {
        const bool is_alias =
            part == PH_RULE_SUBJECT && (grant->kind == PH_RECORD_ALIASES || grant->kind == PH_RECORD_GROUPS);
        const char *name = part == PH_RULE_KEY ? party : names[part];
        const char *refusal =
            is_alias ? NULL : refusal_of(plan, name, grant->is_stored ? 0 : grant->events[part]);
        const char *holder = refusal != NULL || grant->is_stored
                                 ? NULL
                                 : skipped_holder(plan, names[part], part != PH_RULE_SUBJECT);
        if (refusal != NULL || holder != NULL) {
            ph_provision_warn(plan, grant->node, "%s is not added, because %s %s: remove it from the file",
                              grant->what, holder != NULL ? holder : name,
                              holder != NULL ? "is skipped" : refusal);
            return true;
        }
    }
    uint64_t withdrawn_us =
        grant->is_stored ? 0 : withdrawal_of(plan, grant->kind, names[PH_RULE_SUBJECT], names[PH_RULE_KEY]);
    if (withdrawn_us == 0 && party != NULL && strcmp(party, names[PH_RULE_KEY]) != 0) {
        withdrawn_us = withdrawal_of(plan, grant->kind, names[PH_RULE_SUBJECT], party);
    }
    const char *objection = objection_to_return(plan, grant, withdrawn_us);
    if (objection != NULL) {
        ph_provision_warn(plan, grant->node,
                          "%s is not added, because %s: remove it from the file, or add it with its command",
                          grant->what, objection);
        return true;
    }
    if (withdrawn_us > 0) {
        ph_provision_warn(plan, grant->node, "%s was removed earlier, and the file adds it again",
                          grant->what);
    }
    for (unsigned part = PH_RULE_KEY; !grant->is_stored && part < PH_RULE_PARTS && names[part] != NULL;
         part++) {
        warn_of_next_holder(plan, grant, names[part]);
    }
    return false;
}
