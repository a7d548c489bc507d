/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the sections "aliases", "groups" and "forwards". */
#include "admin/operations/provision/provision-private.h"

#include "account/domain_tenure.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/planned.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/missing_target.h"

static void add_link(struct ph_provision_plan *plan, enum ph_provision_phase phase, const json_t *node,
                     unsigned type, const char *source, const char *target)
{
    struct ph_arena *arena = &plan->op->arena;
    const struct ph_provision_link link = {
        {ph_arena_bytes(arena, ph_bytes_str(source)), ph_arena_bytes(arena, ph_bytes_str(target)), type},
        phase,
        node == NULL ? "alias remove" : "alias add",
        ph_json_number(node, "line")};
    struct ph_provision_links *links = node == NULL ? &plan->removals : &plan->additions;
    ph_array_push(&links->list, link);
}

/* ---- Reading the file ---- */

static void read_source(struct ph_provision_plan *plan, unsigned type, const json_t *node, json_t *seen,
                        json_t *out_sources)
{
    struct ph_operation *op = plan->op;
    const char *key = ph_json_text_or_empty(node, "key");
    struct ph_mapping written = {ph_bytes_str(key), PH_BYTES(PH_MAPPING_DISCARD), type};
    struct ph_mapping mapping;
    if (!ph_provision_check(
            plan, node, key,
            ph_mapping_respell(op->admin->accounts, &written, &op->arena, &mapping, op->err))) {
        return;
    }
    const char *source = ph_arena_strdup(&op->arena, mapping.source);
    if (!ph_provision_is_first(plan, seen, source, node)) {
        return;
    }
    if (plan->is_import) {
        (void)ph_provision_check(plan, node, key,
                                 ph_provision_read_mappings(op, source, plan->stored_mappings));
    }
    json_auto_t *list = ph_provision_list(plan, node, key);
    json_t *targets = json_object();
    json_object_set_new(out_sources, source, targets);
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *item = json_array_get(list, i);
        written.target = ph_json_bytes(item, "text");
        if (ph_provision_check(
                plan, item, ph_json_text(item, "text"),
                ph_mapping_respell(op->admin->accounts, &written, &op->arena, &mapping, op->err))) {
            json_object_set(targets, ph_arena_strdup(&op->arena, mapping.target), item);
        }
    }
    if (type != PH_MAPPING_FORWARD && json_object_size(targets) > 0) {
        json_object_set_new(plan->addresses, source, json_integer(ph_json_number(node, "line")));
    } else if (type != PH_MAPPING_FORWARD) {
        json_object_set_new(plan->empty_groups, source, json_true());
    }
}

/* Returns an object of sources, each with the nodes of its targets by name; or NULL if the file lacks the section. */
static json_t *read_section(struct ph_provision_plan *plan, const json_t *root, unsigned type)
{
    const char *name = ph_provision_mapping_types[type].section;
    const json_t *section = ph_node_get(root, name);
    if (section == NULL) {
        return NULL;
    }
    const json_t *entries = ph_provision_entries(plan, section, name);
    json_t *sources = json_object();
    json_auto_t *seen = json_object();
    for (size_t i = 0; i < json_array_size(entries); i++) {
        read_source(plan, type, json_array_get(entries, i), seen, sources);
    }
    return sources;
}

/* ---- Additions ---- */

static bool is_planned(void *ctx, struct ph_bytes name)
{
    struct ph_provision_plan *plan = ctx;
    const char *text = ph_arena_strdup(&plan->op->arena, name);
    return strchr(text, '@') == NULL ? ph_set_has(plan->domains, text) : ph_provision_has_user(plan, text);
}

static enum ph_provision_phase phase_of(unsigned type, const char *source, const char *target)
{
    if (strcmp(source, target) == 0) {
        return PH_PHASE_KEPT_COPIES;
    }
    if (type == PH_MAPPING_FORWARD) {
        return PH_PHASE_FORWARDS;
    }
    return source[0] == '@' && target[0] == '@' ? PH_PHASE_DOMAIN_ALIASES : PH_PHASE_MAPPINGS;
}

/* A leaver keeps the forward of `user leave`, and the mappings that lead to them. In a keyspace shared with James, only the
 * aliases among those stay. */
static bool is_withdrawn(struct ph_provision_plan *plan, const json_t *node, unsigned type,
                         const char *source, const char *target)
{
    const unsigned of_forward =
        PH_ACCOUNT_LOCKDOWN | (ph_set_has(plan->leavers, source) ? 0U : PH_ACCOUNT_LEAVE);
    const unsigned of_target =
        type != PH_MAPPING_ALIAS && ph_accounts_is_shared_with_james(plan->op->admin->accounts)
            ? PH_ACCOUNT_LEAVE
            : 0U;
    const struct ph_provision_grant grant = {node,
                                             ph_arena_printf(&plan->op->arena, "the %s %s to %s",
                                                             ph_provision_mapping_types[type].name, source,
                                                             target),
                                             {ph_kind_of_mapping(type), {source, target}},
                                             {type == PH_MAPPING_FORWARD ? of_forward : 0, of_target}};
    return ph_provision_skips_grant(plan, &grant);
}

/* Without pruning, a target that the file has replaced still gets the mail. */
static void warn_of_other_targets(struct ph_provision_plan *plan, const json_t *node, unsigned type,
                                  const char *source, const json_t *targets)
{
    json_t *stored = json_object_get(plan->stored_mappings[type], source);
    if (plan->is_import || (plan->prunes && !ph_set_has(plan->unreplaced, source) &&
                            ph_set_has(plan->domains, ph_provision_domain_of(source)))) {
        return;
    }
    for (const char **target = ph_provision_sorted_keys(plan->op, stored); *target != NULL; target++) {
        if (!ph_set_has(targets, *target) && !ph_json_flag(stored, *target)) {
            ph_provision_warn(plan, node,
                              "%s still gets the mail for %s: use --prune, or `posthouse alias remove`",
                              *target, source);
        }
    }
}

/* Returns the stored targets of SOURCE that have the other one of the types alias and group. */
static const json_t *other_targets(const struct ph_provision_plan *plan, unsigned type, const char *source)
{
    const unsigned other = type == PH_MAPPING_ALIAS ? PH_MAPPING_GROUP : PH_MAPPING_ALIAS;
    return type == PH_MAPPING_FORWARD ? NULL : json_object_get(plan->stored_mappings[other], source);
}

/* COUNT is the number of targets that SOURCE has by then. */
static bool add_target(struct ph_provision_plan *plan, const json_t *node, unsigned type, const char *source,
                       const char *target, size_t count)
{
    struct ph_operation *op = plan->op;
    const struct ph_planned_names planned = {is_planned, plan, count > 0};
    const struct ph_mapping mapping = {ph_bytes_str(source), ph_bytes_str(target), type};
    const bool is_valid =
        ph_provision_check(plan, node, source, ph_mapping_check_count(mapping.source, count, op->err)) &&
        ph_provision_check(
            plan, node, source,
            ph_mapping_check_planned(op->admin->accounts, &mapping, &planned, &op->arena, op->err));
    if (is_valid) {
        add_link(plan, phase_of(type, source, target), node, type, source, target);
    }
    return is_valid;
}

static void add_targets(struct ph_provision_plan *plan, unsigned type, const char *source, json_t *targets)
{
    const json_t *stored = json_object_get(plan->stored_mappings[type], source);
    const json_t *others = other_targets(plan, type, source);
    const json_t *copy = type == PH_MAPPING_FORWARD ? json_object_get(targets, source) : NULL;
    size_t count = json_object_size(stored) + json_object_size(others);
    size_t skipped = 0;
    const char *target = NULL;
    json_t *node = NULL;
    const json_t *added = NULL;
    json_object_foreach(targets, target, node)
    {
        if (plan->result != PH_OK || node == copy || ph_set_has(stored, target) ||
            (plan->is_import && ph_set_has(others, target))) {
            continue;
        }
        if (!ph_set_has(others, target) && is_withdrawn(plan, node, type, source, target)) {
            skipped++;
        } else if (add_target(plan, node, type, source, target, count)) {
            added = node;
            count++;
        }
    }
    /* A user without forwards gets their mail anyway. */
    if (copy != NULL && !ph_set_has(stored, source) &&
        (count > 0 || (json_object_size(targets) == 1 && !plan->is_import)) &&
        !is_withdrawn(plan, copy, type, source, source)) {
        (void)add_target(plan, copy, type, source, source, count);
    }
    if (type != PH_MAPPING_FORWARD && skipped > 0 && skipped == json_object_size(targets)) {
        json_object_set_new(plan->unreplaced, source, json_boolean(count > 0));
        added = json_object_iter_value(json_object_iter(targets));
    }
    if (added != NULL) {
        warn_of_other_targets(plan, added, type, source, targets);
    }
}

/* An alias or a group that gets no target does not come to exist. */
static void skip_empty_sources(struct ph_provision_plan *plan)
{
    for (size_t i = 0; i < plan->additions.list.count; i++) {
        const struct ph_bytes source = plan->additions.list.items[i].mapping.source;
        json_object_deln(plan->unreplaced, (const char *)source.ptr, source.len);
    }
    for (const char **source = ph_provision_sorted_keys(plan->op, plan->unreplaced); *source != NULL;
         source++) {
        if (!ph_json_flag(plan->unreplaced, *source) && (*source)[0] != '@' &&
            !ph_provision_has_user(plan, *source)) {
            json_object_del(plan->addresses, *source);
            json_object_set_new(plan->skipped, *source, json_true());
        }
    }
}

/* ---- Removals ---- */

static bool is_left_by_rename(struct ph_operation *op, unsigned type, const char *source)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    const struct ph_bytes domain = ph_bytes_str(ph_provision_domain_of(source));
    const struct ph_domain_rename *rename = ph_domain_last_rename(states, domain, &op->arena);
    const struct ph_address_row row = ph_address_row(states, ph_bytes_str(source));
    return type == PH_MAPPING_ALIAS &&
           ((!ph_id_eq(row.previous, row.id) && ph_id_is_current(states, row.previous)) ||
            (rename != NULL && ph_bytes_eq(rename->from, domain)));
}

/* Returns whether SOURCE loses all its stored targets of this type. */
static bool prune_targets(struct ph_provision_plan *plan, unsigned type, const char *source,
                          const json_t *wanted)
{
    struct ph_operation *op = plan->op;
    json_t *stored = json_object_get(plan->stored_mappings[type], source);
    if (wanted == NULL || ph_set_has(plan->unreplaced, source) ||
        !ph_set_has(plan->domains, ph_provision_domain_of(source))) {
        return stored == NULL;
    }
    const json_t *targets = json_object_get(wanted, source);
    /* `user leave` has made the forward of a closed account, and without it the mail is refused. */
    const bool is_of_leaver =
        type == PH_MAPPING_FORWARD && ph_provision_has_state(op, PH_ACCOUNT_CLOSED, source);
    if (targets == NULL ? is_of_leaver || is_left_by_rename(op, type, source)
                        : is_of_leaver && !ph_set_has(plan->leavers, source)) {
        return stored == NULL;
    }
    size_t count = 0;
    for (const char **target = ph_provision_sorted_keys(op, stored); *target != NULL; target++) {
        if (!ph_set_has(targets, *target) && !ph_json_flag(stored, *target)) {
            const bool is_copy = strcmp(source, *target) == 0;
            add_link(plan, is_copy ? PH_PHASE_PRUNED_COPIES : PH_PHASE_PRUNED_ADDRESSES, NULL, type, source,
                     *target);
            count++;
        }
    }
    return count == json_object_size(stored);
}

/* The mapping would end with its target, and the next run would refuse it. */
static void check_kept_targets(struct ph_provision_plan *plan, json_t *sources)
{
    for (void *source = json_object_iter(sources); source != NULL;
         source = json_object_iter_next(sources, source)) {
        json_t *targets = json_object_iter_value(source);
        for (void *at = json_object_iter(targets); at != NULL; at = json_object_iter_next(targets, at)) {
            const char *target = json_object_iter_key(at);
            if (target[0] != '@' && ph_set_has(plan->emptied, target)) {
                ph_provision_error(plan, json_object_iter_value(at), "%s: --prune would remove its target %s",
                                   json_object_iter_key(source), target);
            }
        }
    }
}

static void prune(struct ph_provision_plan *plan, json_t *const wanted[PH_PROVISION_MAPPING_TYPES])
{
    json_auto_t *sources = json_object();
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        json_object_update(sources, plan->stored_mappings[type]);
    }
    for (const char **source = ph_provision_sorted_keys(plan->op, sources); *source != NULL; source++) {
        const bool has_no_alias = prune_targets(plan, PH_MAPPING_ALIAS, *source, wanted[PH_MAPPING_ALIAS]);
        const bool has_no_member = prune_targets(plan, PH_MAPPING_GROUP, *source, wanted[PH_MAPPING_GROUP]);
        (void)prune_targets(plan, PH_MAPPING_FORWARD, *source, wanted[PH_MAPPING_FORWARD]);
        if (has_no_alias && has_no_member && !ph_set_has(plan->addresses, *source) &&
            !ph_set_has(plan->stored_mappings[PH_MAPPING_FORWARD], *source)) {
            json_object_set_new(plan->emptied, *source, json_true());
        }
    }
}

void ph_provision_plan_mappings(struct ph_provision_plan *plan, const json_t *root)
{
    json_t *wanted[PH_PROVISION_MAPPING_TYPES];
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        wanted[type] = read_section(plan, root, type);
    }
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        const char *source = NULL;
        json_t *targets = NULL;
        json_object_foreach(wanted[type], source, targets)
        {
            add_targets(plan, type, source, targets);
        }
    }
    skip_empty_sources(plan);
    if (plan->prunes) {
        prune(plan, wanted);
    }
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        check_kept_targets(plan, wanted[type]);
        json_decref(wanted[type]);
    }
}

/* ---- The order ---- */

static const char *base_of(const struct ph_provision_plan *plan, struct ph_bytes address)
{
    struct ph_operation *op = plan->op;
    return ph_arena_strdup(&op->arena,
                           ph_policy_base_address(address, op->admin->subaddress_separator, &op->arena));
}

/* A new shared mailbox with members is the source of a link. */
static bool is_added_earlier(const struct ph_provision_plan *plan, const char *name)
{
    return ph_set_has(plan->routes, name) ||
           (ph_set_has(plan->users, name) && !ph_json_flag(plan->new_shared, name) &&
            !ph_provision_is_skipped(plan, name));
}

static bool exists_before_additions(void *ctx, const struct ph_mapping *mapping)
{
    struct ph_provision_plan *plan = ctx;
    const char *target = ph_arena_strdup(&plan->op->arena, mapping->target);
    const char *domain = ph_provision_domain_of(target);
    const char *effect = NULL;
    if (is_added_earlier(plan, target) || is_added_earlier(plan, base_of(plan, mapping->target)) ||
        ph_set_has(plan->routes, strrchr(target, '@')) || !ph_provision_has_domain(plan, domain)) {
        return true;
    }
    return ph_set_has(plan->stored_domains, domain) ? !ph_op_find_missing_target(plan->op, mapping, &effect)
                                                    : ph_op_is_for_postmaster(plan->op, mapping);
}

static bool exists_after_removals(void *ctx, const struct ph_mapping *mapping)
{
    const struct ph_provision_plan *plan = ctx;
    return !ph_set_has(plan->emptied, ph_arena_strdup(&plan->op->arena, mapping->target)) &&
           !ph_set_has(plan->emptied, base_of(plan, mapping->target));
}

/* Returns the indexes of LINKS in an order in which they can be added, as far as *OUT_POSSIBLE. */
static const size_t *order_of(struct ph_provision_plan *plan, const struct ph_provision_links *links,
                              ph_target_test *exists, size_t *out_possible)
{
    const size_t count = links->list.count;
    struct ph_mapping *mappings = ph_arena_alloc(&plan->op->arena, (count + 1) * sizeof *mappings);
    size_t *order = ph_arena_alloc(&plan->op->arena, (count + 1) * sizeof *order);
    for (size_t i = 0; i < count; i++) {
        mappings[i] = links->list.items[i].mapping;
    }
    *out_possible = ph_op_order_mappings(plan->op, mappings, count, exists, plan, order);
    return order;
}

static void add_step(struct ph_provision_plan *plan, const struct ph_provision_link *link)
{
    const bool is_mapping = ph_bytes_starts(ph_bytes_str(link->operation), PH_BYTES("alias "));
    json_auto_t *node = json_pack("{s:I}", "line", link->line);
    json_t *arguments = json_pack("{s:o, s:o, s:s*}", "address", ph_op_string(link->mapping.source),
                                  is_mapping ? "target" : "group", ph_op_string(link->mapping.target), "type",
                                  is_mapping ? ph_provision_mapping_types[link->mapping.type].name : NULL);
    (void)ph_provision_step(plan, link->phase, node, link->operation, arguments);
}

/* A command may have removed all the targets of an alias in the file, which must not stop the other lines. */
static void refuse(struct ph_provision_plan *plan, const struct ph_provision_link *link)
{
    struct ph_operation *op = plan->op;
    const char *source = ph_arena_strdup(&op->arena, link->mapping.source);
    const char *target = ph_arena_strdup(&op->arena, link->mapping.target);
    json_auto_t *node = json_pack("{s:I}", "line", link->line);
    if ((ph_set_has(plan->addresses, target) && !plan->is_import) || ph_provision_is_skipped(plan, target)) {
        ph_provision_warn(plan, node, "%s does not get the target %s, because that leads to nobody", source,
                          target);
    } else {
        (void)ph_provision_check(plan, node, source, ph_op_refuse_target(op, &link->mapping));
    }
}

/* An alias takes the mappings that lead to it along, so the removals go in the opposite order. */
void ph_provision_order_links(struct ph_provision_plan *plan, const json_t *root)
{
    (void)root;
    size_t possible = 0;
    const size_t *order = order_of(plan, &plan->additions, exists_before_additions, &possible);
    json_auto_t *sources = json_object();
    json_object_update(sources, plan->stored_mappings[PH_MAPPING_FORWARD]);
    for (size_t i = 0; i < plan->additions.list.count; i++) {
        const struct ph_provision_link *link = &plan->additions.list.items[order[i]];
        const char *source = ph_arena_strdup(&plan->op->arena, link->mapping.source);
        if (i >= possible) {
            refuse(plan, link);
        } else if (link->phase != PH_PHASE_KEPT_COPIES || ph_set_has(sources, source)) {
            json_object_set_new(sources, source, json_true());
            add_step(plan, link);
        }
    }
    order = order_of(plan, &plan->removals, exists_after_removals, &possible);
    for (size_t i = plan->removals.list.count; i > 0; i--) {
        add_step(plan, &plan->removals.list.items[order[i - 1]]);
    }
}
