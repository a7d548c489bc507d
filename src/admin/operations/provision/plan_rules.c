/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the section "rules". It has a list for each type of admin/account/rule_types.h, and a rule's keys are the type's fields. */
#include "admin/operations/provision/provision-private.h"

#include <stdlib.h>

#include "account/domain_settings.h"
#include "admin/account/withdrawn.h"
#include "base/local.h"
#include "delivery/policy/retention.h"

struct change {
    struct ph_provision_rule rule; /* first, for compare_days */
    const json_t *node;
};

struct rules {
    struct ph_provision_plan *plan;
    struct ph_rule_job job;
    const struct ph_rule_type *type;
    struct ph_provision_rules stored;
    json_t *positions;                        /* in STORED, by identity */
    json_t *seen;                             /* the identities in the file */
    PH_ARRAY(struct ph_provision_rule) after; /* those of the file, and the stored ones that stay */
    PH_ARRAY(struct change) additions;
};

static const char *identity_of(const struct rules *rules, const struct ph_provision_rule *rule)
{
    return ph_arena_printf(rules->job.arena, "%s %s %s%s", rules->type->command, rule->names[PH_RULE_SUBJECT],
                           rule->names[PH_RULE_KEY], rule->is_removed ? " (removed)" : "");
}

static bool is_field(const struct ph_rule_field *field, const char *name)
{
    return field->name != NULL && strcmp(field->name, name) == 0;
}

/* ---- Steps ---- */

/* Returns the first operation of the type that has one of VERBS as its second word, or else NULL. */
static const char *find_operation(const struct rules *rules, const char *verbs)
{
    for (struct ph_bytes rest = ph_bytes_str(verbs); rest.len > 0;) {
        const char *verb = ph_arena_strdup(rules->job.arena, ph_bytes_next_word(&rest));
        const char *name = ph_arena_printf(rules->job.arena, "%s %s", rules->type->command, verb);
        if (ph_admin_has(name)) {
            return name;
        }
    }
    return NULL;
}

/* The arguments are those that admin/operations/policy/rules.c reads. NODE is NULL for a removal. */
static void add_step(const struct rules *rules, const struct ph_provision_rule *rule, const json_t *node)
{
    const char *verbs = node == NULL ? "remove unset revoke resume" : "add set grant allow";
    json_t *arguments = json_object();
    for (unsigned part = 0; part < (node == NULL ? PH_RULE_VALUE : PH_RULE_PARTS); part++) {
        const struct ph_rule_field *field = &rules->type->fields[part];
        const char *text = rule->names[part];
        const char *key = field->name;
        if (is_field(field, "scope")) {
            key = rule->is_of_user[part] ? "user" : "domain";
            key = strcmp(text, "all") == 0 ? NULL : key;
        } else if (is_field(field, "action")) {
            key = NULL;
            verbs = text;
            if (strcmp(text, PH_SENDER_NOT_SPAM) == 0) {
                json_object_set_new(arguments, text, json_true());
                verbs = "allow";
            }
        }
        if (key != NULL) {
            json_object_set_new(arguments, key, ph_op_string(ph_bytes_str(text)));
        }
    }
    if (node != NULL && rule->author != PH_AUTHOR_SITE) {
        json_object_set_new(arguments, "author", json_string(ph_author_name(rule->author)));
    }
    if (node != NULL && rules->type->kind == PH_RULE_POSTER &&
        (rule->is_removed || ph_set_has(rules->plan->empty_groups, rule->names[PH_RULE_SUBJECT]))) {
        json_object_set_new(arguments, "removed", json_boolean(rule->is_removed));
    }
    const char *operation = find_operation(rules, verbs);
    if (operation == NULL) {
        json_decref(arguments);
        ph_provision_error(rules->plan, node, "%s: this type has none of the commands %s",
                           identity_of(rules, rule), verbs);
        return;
    }
    enum ph_provision_phase phase =
        rules->type->kind == PH_RULE_FORWARD_TO ? PH_PHASE_EXCEPTIONS : PH_PHASE_RULES;
    if (node != NULL && rules->type->kind == PH_RULE_ROUTE) { /* its address may be a target */
        const char *name = rule->names[PH_RULE_SUBJECT];
        json_object_set_new(
            rules->plan->routes,
            ph_arena_printf(rules->job.arena, "%s%s", strchr(name, '@') == NULL ? "@" : "", name),
            json_true());
        phase = PH_PHASE_ROUTES;
    }
    (void)ph_provision_step(rules->plan, node == NULL ? PH_PHASE_PRUNED_RULES : phase, node, operation,
                            arguments);
}

/* ---- The rules of the file ---- */

/* Returns the text of a field, or NULL after an error. A rule with one field may be that text alone. */
static const char *text_of(const struct rules *rules, const json_t *node, enum ph_rule_part part)
{
    const struct ph_rule_field *field = &rules->type->fields[part];
    const json_t *entry = ph_set_has(node, "text") ? node : ph_node_get(node, field->name);
    if (entry != NULL) {
        return ph_provision_text(rules->plan, entry, field->name);
    }
    if (is_field(field, "scope") || (field->forms & PH_FORM_MAILBOXES) != 0) {
        return is_field(field, "scope") ? "all" : PH_RETENTION_ALL;
    }
    ph_provision_error(rules->plan, node, "%s: the key \"%s\" is missing", rules->type->command, field->name);
    return NULL;
}

/* Runs the checks of ph_rule_parse, but also accepts what earlier steps add. */
static int check_name(const struct rules *rules, const struct ph_rule_field *field,
                      const struct ph_rule_name *name)
{
    const struct ph_provision_plan *plan = rules->plan;
    const char *text = ph_arena_strdup(rules->job.arena, name->text);
    const bool is_named = name->form == PH_FORM_ADDRESS || name->form == PH_FORM_DOMAIN;
    const bool has_domain = is_named && ph_set_has(plan->domains, ph_provision_domain_of(text));
    const bool may_be_apart =
        (field->forms & PH_FORM_APART) != 0 &&
        (plan->isolates || ph_domain_setting_is_used(rules->job.admin->accounts, PH_DOMAIN_ISOLATION));
    if (has_domain && (field->forms & PH_FORM_OUTSIDE) != 0 && !may_be_apart) {
        return ph_fail(rules->job.err, PH_EINVALID, "%.160s is local: expected an outside address or domain",
                       text);
    }
    const bool takes_any = name->form == PH_FORM_DOMAIN ||
                           (field->forms & (PH_FORM_ADDRESS | PH_FORM_HAS_MEMBERS)) == PH_FORM_ADDRESS;
    if ((has_domain && takes_any) || ((field->forms & PH_FORM_USER) != 0 && ph_set_has(plan->users, text)) ||
        ((field->forms & (PH_FORM_GROUP | PH_FORM_HAS_MEMBERS)) != 0 && ph_set_has(plan->addresses, text)) ||
        ((field->forms & PH_FORM_HAS_MEMBERS) != 0 && ph_set_has(plan->empty_groups, text))) {
        return PH_OK;
    }
    struct ph_rule_field rest = *field;
    struct ph_bytes term;
    rest.forms &= has_domain ? ~(unsigned)PH_FORM_LOCAL : ~0U;
    PH_TRY(ph_rule_parse(&rules->job, &rest, name->text, &term));
    return (field->forms & PH_FORM_HAS_MEMBERS) != 0 ? ph_rule_check_group(&rules->job, name->text) : PH_OK;
}

/* Checks *TEXT as the value of a rule with NAMES, and makes it canonical. */
static int parse_value(const struct rules *rules, const struct ph_rule_name *names, const char **text)
{
    const struct ph_rule_job *job = &rules->job;
    struct ph_rule rule = {.subject = names[PH_RULE_SUBJECT].term, .key = names[PH_RULE_KEY].term};
    struct ph_bytes address = {0};
    const int boolean = ph_provision_boolean(*text);
    int result = rules->type->parse_value(job, ph_bytes_str(*text), &rule);
    if (result == PH_EINVALID && boolean >= 0) { /* other YAML writers turn on into true */
        const struct ph_error first = *job->err;
        result = rules->type->parse_value(job, ph_bytes_str(boolean == 1 ? "on" : "off"), &rule);
        *job->err = first;
    }
    if (result == PH_OK) {
        *text = ph_arena_strdup(job->arena, ph_rule_name_of(job, rule.value));
    } else if ((result == PH_ENOTFOUND || result == PH_EDENIED) &&
               ph_address_canonical(ph_bytes_str(*text), job->arena, &address, NULL) == PH_OK) {
        *text = ph_arena_strdup(job->arena, address);
        result = ph_set_has(rules->plan->users, *text) || ph_set_has(rules->plan->addresses, *text) ? PH_OK
                                                                                                    : result;
    }
    return result;
}

static int check_new(const struct rules *rules, const struct ph_rule_name *names, bool is_removed)
{
    struct ph_accounts *accounts = rules->job.admin->accounts;
    if (rules->type->needs_sending && !ph_accounts_can_send(accounts)) {
        return ph_fail(rules->job.err, PH_EDENIED, "this rule needs sending, but outbound.mode is off");
    }
    for (unsigned part = 0; part < PH_RULE_VALUE; part++) {
        if (rules->type->fields[part].name != NULL && !(is_removed && part == PH_RULE_KEY)) {
            PH_TRY(check_name(rules, &rules->type->fields[part], &names[part]));
        }
    }
    if (rules->type->kind != PH_RULE_SEND_AS && rules->type->kind != PH_RULE_DEPUTY) {
        return PH_OK;
    }
    const struct ph_bytes subject = names[PH_RULE_SUBJECT].text;
    const struct ph_bytes key = names[PH_RULE_KEY].text;
    /* A step for a domain may change its isolation or its customer. */
    return json_array_size(rules->plan->steps[PH_PHASE_DOMAINS]) == 0
               ? ph_domains_check_together(accounts, subject, key, rules->job.err)
               : ph_provision_check_together(rules->plan, ph_arena_strdup(rules->job.arena, subject),
                                             ph_arena_strdup(rules->job.arena, key));
}

static bool read_rule(const struct rules *rules, const json_t *node, struct ph_rule_name *out_names,
                      struct ph_provision_rule *out_rule)
{
    struct ph_provision_plan *plan = rules->plan;
    const char *keys[PH_RULE_PARTS + 2];
    size_t count = 0;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        keys[count] = rules->type->fields[part].name;
        count += keys[count] != NULL ? 1 : 0;
    }
    const size_t notes = json_array_size(plan->notes);
    if (count > 1 || !ph_set_has(node, "text")) {
        keys[count++] = "author";
        keys[count] = "removed";
        ph_provision_check_keys(plan, node, rules->type->command, keys,
                                count + (rules->type->kind == PH_RULE_POSTER ? 1 : 0));
    }
    *out_rule = (struct ph_provision_rule){
        .names = {"", "", PH_RULE_YES},
        .author = ph_provision_author(plan, ph_node_get(node, "author")),
        .is_removed = ph_provision_boolean(ph_json_text_or_empty(ph_node_get(node, "removed"), "text")) == 1};
    for (unsigned part = 0; json_array_size(plan->notes) == notes && part < PH_RULE_PARTS; part++) {
        const struct ph_rule_field *field = &rules->type->fields[part];
        const char *text = field->name == NULL ? NULL : text_of(rules, node, part);
        if (text == NULL || part == PH_RULE_VALUE) {
            out_rule->names[part] = text == NULL ? out_rule->names[part] : text;
            continue;
        }
        if (!ph_provision_check(plan, node, field->name,
                                ph_rule_spell(&rules->job, field, ph_bytes_str(text), &out_names[part]))) {
            return false;
        }
        out_rule->names[part] = ph_arena_strdup(rules->job.arena, out_names[part].text);
        out_rule->is_of_user[part] = out_names[part].form == PH_FORM_ADDRESS;
        if ((field->forms & (PH_FORM_GROUP | PH_FORM_HAS_MEMBERS)) != 0 &&
            ph_set_has(plan->emptied, out_rule->names[part])) {
            ph_provision_error(plan, node, "%s: --prune would remove %s, which this rule names", field->name,
                               out_rule->names[part]);
        }
    }
    return json_array_size(plan->notes) == notes;
}

/* Warns if a value is replaced that decides who gets mail, because a command may have set it. `deputy add` itself warns. */
static bool may_replace(const struct rules *rules, const json_t *node, const struct ph_provision_rule *stored,
                        const struct ph_provision_rule *rule)
{
    const bool is_bound = ph_author_binds(stored->author, rule->author);
    if (is_bound || (rules->type->kind != PH_RULE_DEPUTY && rules->type->kind != PH_RULE_RETENTION)) {
        ph_provision_warn(rules->plan, node,
                          is_bound ? "%s stays %s, because the site has set it"
                                   : "%s was %s, and the file replaces that",
                          identity_of(rules, rule), stored->names[PH_RULE_VALUE]);
    }
    return !is_bound;
}

/* Reports whether RULE is a poster of a group that the file adds. Without any, strangers could post. */
static bool closes_new_group(const struct rules *rules, const struct ph_provision_rule *rule)
{
    const char *group = rule->names[PH_RULE_SUBJECT];
    return rules->type->kind == PH_RULE_POSTER && ph_set_has(rules->plan->addresses, group) &&
           ph_rule_check_group(&rules->job, ph_bytes_str(group)) == PH_ENOTFOUND;
}

/* Reports whether RULE, which differs from STORED, would undo a command. STORED may be NULL. */
static bool is_skipped(const struct rules *rules, const json_t *node, const struct ph_provision_rule *stored,
                       const struct ph_provision_rule *rule)
{
    const struct ph_provision_grant grant = {
        node,
        identity_of(rules, rule),
        {(int)rules->type->kind,
         {rule->names[PH_RULE_SUBJECT], rule->names[PH_RULE_KEY],
          rule->is_removed ? PH_POSTER_REMOVED : rule->names[PH_RULE_VALUE]},
         .is_stored = stored != NULL || rule->is_removed},
        {0, rules->type->fields[PH_RULE_KEY].events}};
    if (stored != NULL && stored->is_held) {
        ph_provision_warn(rules->plan, node,
                          "%s is skipped, because a lockdown holds it: see `posthouse user review`",
                          grant.what);
        return true;
    }
    return ph_provision_skips_grant(rules->plan, &grant);
}

static void plan_rule(struct rules *rules, const json_t *node)
{
    struct ph_provision_plan *plan = rules->plan;
    struct ph_rule_name names[PH_RULE_VALUE] = {0};
    struct ph_provision_rule rule;
    if (!read_rule(rules, node, names, &rule) ||
        !ph_provision_is_first(plan, rules->seen, identity_of(rules, &rule), node)) {
        return;
    }
    /* A rule that a user has made becomes the site's. */
    const json_t *position = json_object_get(rules->positions, identity_of(rules, &rule));
    const struct ph_provision_rule *stored =
        position == NULL ? NULL : &rules->stored.items[json_integer_value(position)];
    const char *old =
        stored == NULL || stored->author == PH_AUTHOR_USER ? NULL : stored->names[PH_RULE_VALUE];
    const char **value = &rule.names[PH_RULE_VALUE];
    /* A bad value is no error in a line that is skipped. */
    const int parsed = rules->type->parse_value == NULL || (old != NULL && strcmp(old, *value) == 0)
                           ? PH_OK
                           : parse_value(rules, names, value);
    const struct ph_error cause = *rules->job.err;
    if (old != NULL && strcmp(old, *value) == 0) {
        ph_array_push(&rules->after, rule);
        return;
    }
    const bool is_bound = old != NULL && ph_author_binds(stored->author, rule.author);
    bool stays = !is_bound && is_skipped(rules, node, stored, &rule);
    if (stays && closes_new_group(rules, &rule)) {
        rule.is_removed = true;
        stays = false;
    }
    *rules->job.err = cause;
    stays = stays || !ph_provision_check(plan, node, rules->type->command, parsed) ||
            (old != NULL && !may_replace(rules, node, stored, &rule));
    if (!stays || stored != NULL) {
        ph_array_push(&rules->after, stays ? *stored : rule);
    }
    if (!stays &&
        ph_provision_check(plan, node, rules->type->command, check_new(rules, names, rule.is_removed))) {
        ph_array_push(&rules->additions, ((struct change){rule, node}));
    }
}

/* ---- The order of changes, and pruning ---- */

static unsigned long days_of(const struct ph_provision_rule *rule)
{
    const unsigned long days = strtoul(rule->names[PH_RULE_VALUE], NULL, 10);
    if (strstr(rule->names[PH_RULE_VALUE], PH_RETENTION_EXPIRES) != NULL) {
        return 0; /* it can delete a message of any age */
    }
    return days == 0 ? PH_RETENTION_DAYS_MAX + 1UL : days;
}

/* Returns a shorter retention rule that may apply to mail which RULE protects, or NULL. */
static const struct ph_provision_rule *find_shorter(const struct rules *rules,
                                                    const struct ph_provision_rule *rule)
{
    const char *owner = rule->names[PH_RULE_SUBJECT];
    for (size_t i = 0; rules->type->kind == PH_RULE_RETENTION && i < rules->after.count; i++) {
        const struct ph_provision_rule *other = &rules->after.items[i];
        const char *name = other->names[PH_RULE_SUBJECT];
        const bool may_follow =
            strcmp(name, owner) == 0
                ? strcmp(rule->names[PH_RULE_KEY], PH_RETENTION_ALL) != 0
                : strcmp(name, "all") == 0 || strcmp(name, ph_provision_domain_of(owner)) == 0;
        /* The site's rule may also override one that a customer has made for a part of the same mail. */
        const bool is_overridden = ph_author_binds(rule->author, other->author) &&
                                   (strcmp(owner, "all") == 0 || strcmp(owner, name) == 0 ||
                                    strcmp(owner, ph_provision_domain_of(name)) == 0);
        if ((may_follow || is_overridden) && days_of(other) < days_of(rule)) {
            return other;
        }
    }
    return NULL;
}

static bool is_unwanted(const struct rules *rules, const struct ph_provision_rule *rule)
{
    const struct ph_provision_plan *plan = rules->plan;
    const char *pair =
        ph_arena_printf(rules->job.arena, "%s\t%s", rule->names[PH_RULE_SUBJECT], rule->names[PH_RULE_KEY]);
    return rule->author != PH_AUTHOR_USER && !rule->is_removed && !rule->is_held &&
           (rule->domain == NULL ? plan->has_site : ph_set_has(plan->domains, rule->domain)) &&
           !(rules->type->kind == PH_RULE_SEND_AS && ph_set_has(plan->implied, pair));
}

static int compare_days(const void *a, const void *b)
{
    return (days_of(a) > days_of(b)) - (days_of(a) < days_of(b));
}

/* The longest retention rule comes first, so that an interrupted run leaves no rule without its exemptions. */
static void add_all(struct rules *rules)
{
    const size_t count = rules->additions.count;
    const bool is_retention = rules->type->kind == PH_RULE_RETENTION;
    if (is_retention && count > 0) {
        qsort(rules->additions.items, count, sizeof *rules->additions.items, compare_days);
    }
    for (size_t i = 0; i < count; i++) {
        const struct change *change = &rules->additions.items[is_retention ? count - 1 - i : i];
        add_step(rules, &change->rule, change->node);
    }
}

/* The shortest retention rule goes first, so that no mail is under it once its exemption is gone. */
static void prune(struct rules *rules)
{
    PH_LOCAL_HEAP PH_ARRAY(struct ph_provision_rule) unwanted = {0};
    for (const struct ph_provision_rule *rule = rules->stored.items;
         rule < rules->stored.items + rules->stored.count; rule++) {
        if (ph_set_has(rules->seen, identity_of(rules, rule))) {
            continue;
        }
        if (is_unwanted(rules, rule)) {
            ph_array_push(&unwanted, *rule);
        } else {
            ph_array_push(&rules->after, *rule);
        }
    }
    if (rules->type->kind == PH_RULE_RETENTION && unwanted.count > 0) {
        qsort(unwanted.items, unwanted.count, sizeof *unwanted.items, compare_days);
    }
    for (size_t i = 0; i < unwanted.count; i++) {
        const struct ph_provision_rule *shorter = find_shorter(rules, &unwanted.items[i]);
        if (shorter == NULL) {
            add_step(rules, &unwanted.items[i], NULL);
            continue;
        }
        ph_provision_warn(
            rules->plan, NULL,
            "kept the rule \"%s\", because \"%s\" might then delete mail: use `posthouse retention remove`",
            identity_of(rules, &unwanted.items[i]), identity_of(rules, shorter));
        ph_array_push(&rules->after, unwanted.items[i]);
    }
}

static void plan_type(struct ph_provision_plan *plan, const struct ph_rule_type *type, const json_t *list)
{
    struct rules rules = {plan,          ph_op_rule_job(plan->op),
                          type,          ph_provision_read_rules(plan->op, type, plan->stored_domains),
                          json_object(), json_object()};
    const json_t *items = json_object_get(list, "items");
    if (ph_set_has(list, "text") || json_array_size(json_object_get(list, "entries")) > 0) {
        ph_provision_error(plan, list, "%s: expected a list of rules, each starting with \"- \"",
                           type->command);
    }
    for (size_t i = 0; i < rules.stored.count; i++) {
        json_object_set_new(rules.positions, identity_of(&rules, &rules.stored.items[i]),
                            json_integer((json_int_t)i));
    }
    for (size_t i = 0; plan->result == PH_OK && i < json_array_size(items); i++) {
        plan_rule(&rules, json_array_get(items, i));
    }
    add_all(&rules);
    if (plan->prunes) {
        prune(&rules);
    }
    ph_array_fini(&rules.additions);
    ph_array_fini(&rules.after);
    json_decref(rules.positions);
    json_decref(rules.seen);
}

void ph_provision_plan_rules(struct ph_provision_plan *plan, const json_t *root)
{
    const json_t *section = ph_node_get(root, "rules");
    const char *keys[PH_RULE_TYPE_COUNT];
    for (size_t i = 0; i < PH_RULE_TYPE_COUNT; i++) {
        keys[i] = ph_rule_types[i].command;
    }
    ph_provision_check_keys(plan, section, "rules", keys, PH_RULE_TYPE_COUNT);
    for (size_t i = 0; i < PH_RULE_TYPE_COUNT; i++) {
        if (ph_node_get(section, keys[i]) != NULL) {
            plan_type(plan, &ph_rule_types[i], ph_node_get(section, keys[i]));
        }
    }
}
