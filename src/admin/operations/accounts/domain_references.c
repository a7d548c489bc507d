/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every mapping that leads to the domain or its addresses ends, and so does an alias or a group that loses all its targets. In a keyspace
 * shared with James, only those end that lead to a user, also through aliases.
 */
#include "admin/operations/accounts/domain_references.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/references.h"
#include "account/user_name.h"
#include "base/local.h"
#include "delivery/policy/policy.h"

enum { WARNING_NAMES_MAX = 10 };

struct entry {
    const char *source;
    const char *target; /* canonical if it is an address */
    enum ph_mapping_type type;
    bool is_removed;
    struct entry *next;
};

struct ph_domain_references {
    struct ph_operation *op;
    struct ph_bytes domain;
    struct entry *first;
    struct entry **last;
};

static bool is_inside(const struct ph_domain_references *references, const char *name)
{
    return ph_bytes_eq(ph_domain_of(ph_bytes_str(name)), references->domain);
}

static int keep(const struct ph_mapping *mapping, void *ctx)
{
    struct ph_domain_references *references = ctx;
    struct ph_arena *arena = &references->op->arena;
    struct ph_bytes target = {0};
    if (ph_address_canonical(mapping->target, arena, &target, NULL) != PH_OK) {
        target = mapping->target;
    }
    struct entry *entry = ph_arena_alloc(arena, sizeof *entry);
    *entry = (struct entry){ph_arena_strdup(arena, mapping->source), ph_arena_strdup(arena, target),
                            mapping->type};
    *references->last = entry;
    references->last = &entry->next;
    return PH_OK;
}

static const char *key_of(struct ph_operation *op, const struct entry *entry)
{
    return ph_arena_printf(&op->arena, "%d\n%s\n%s", (int)entry->type, entry->source, entry->target);
}

/* ---- Reading through the indexes ---- */

struct reading {
    struct ph_domain_references *references;
    json_t *kept;     /* the mappings, as keys */
    json_t *followed; /* the aliases, as keys */
};

static int keep_once(const struct ph_mapping *mapping, void *ctx)
{
    const struct reading *r = ctx;
    struct ph_operation *op = r->references->op;
    const struct entry entry = {ph_arena_strdup(&op->arena, mapping->source),
                                ph_arena_strdup(&op->arena, mapping->target), mapping->type};
    const size_t before = json_object_size(r->kept);
    json_object_set_new_nocheck(r->kept, key_of(op, &entry), json_true());
    return json_object_size(r->kept) > before ? keep(mapping, r->references) : PH_OK;
}

/* An alias or a group of another domain may end with the domain. So its other targets matter, and the mappings that lead to it. */
static int follow_aliases(struct reading *r, const struct entry *first)
{
    struct ph_operation *op = r->references->op;
    for (const struct entry *at = first; at != NULL; at = at->next) {
        if (at->type == PH_MAPPING_FORWARD || at->source[0] == '@' || is_inside(r->references, at->source) ||
            json_object_get(r->followed, at->source) != NULL) {
            continue;
        }
        const struct ph_mapping_search search = {.to = ph_bytes_str(at->source)};
        json_object_set_new_nocheck(r->followed, at->source, json_true());
        ph_mapping_uncache(op->admin->accounts, search.to);
        PH_TRY(ph_mapping_list(op->admin->accounts, search.to, keep_once, r, op->err));
        PH_TRY(ph_mapping_search(op->admin->accounts, &search, keep_once, r, op->err));
    }
    return PH_OK;
}

static int read_from_index(struct ph_domain_references *references)
{
    struct ph_operation *op = references->op;
    json_auto_t *kept = json_object();
    json_auto_t *followed = json_object();
    struct reading r = {references, kept, followed};
    const struct ph_mapping_search own = {.from_domain = references->domain};
    const struct ph_mapping_search inbound = {
        .to = ph_address_join(PH_BYTES(""), references->domain, &op->arena)};
    PH_TRY(ph_mapping_search(op->admin->accounts, &own, keep_once, &r, op->err));
    PH_TRY(ph_mapping_search(op->admin->accounts, &inbound, keep_once, &r, op->err));
    return follow_aliases(&r, references->first);
}

size_t ph_domain_references_count_own(const struct ph_domain_references *references)
{
    size_t count = 0;
    for (const struct entry *at = references->first; at != NULL; at = at->next) {
        count += is_inside(references, at->source) ? 1 : 0;
    }
    return count;
}

int ph_domain_references_end_domain_aliases(const struct ph_domain_references *references)
{
    struct ph_operation *op = references->op;
    for (const struct entry *at = references->first; at != NULL; at = at->next) {
        if (at->is_removed && at->target[0] == '@' && !is_inside(references, at->source)) {
            const struct ph_mapping alias = {
                .type = at->type, .source = ph_bytes_str(at->source), .target = ph_bytes_str(at->target)};
            PH_TRY(ph_reference_remove(op->admin->accounts, &alias, op->err));
        }
    }
    return PH_OK;
}

/* ---- The report ---- */

static void warn(struct ph_operation *op, const json_t *items, const char *what)
{
    const size_t count = json_array_size(items);
    const char *text = ph_arena_printf(
        &op->arena, "aliases, group members or forwards of other domains %s: %zu", what, count);
    for (size_t i = 0; i < count && i < WARNING_NAMES_MAX; i++) {
        const json_t *item = json_array_get(items, i);
        text = ph_arena_printf(&op->arena, "%s%s%s to %s", text, i == 0 ? " (" : ", ",
                               json_string_value(json_object_get(item, "address")),
                               json_string_value(json_object_get(item, "target")));
    }
    if (count > 0) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "%s%s)", text, count > WARNING_NAMES_MAX ? ", ..." : ""));
    }
}

void ph_domain_references_report(const struct ph_domain_references *references, bool is_dry_run)
{
    static const char *const types[] = {
        [PH_MAPPING_ALIAS] = "alias", [PH_MAPPING_GROUP] = "group", [PH_MAPPING_FORWARD] = "forward"};
    json_auto_t *removed = json_array();
    json_auto_t *kept = json_array();
    for (const struct entry *at = references->first; at != NULL; at = at->next) {
        /* A forward to its own user only keeps a copy. */
        if (!is_inside(references, at->source) && strcmp(at->source, at->target) != 0 &&
            (at->is_removed || is_inside(references, at->target))) {
            json_array_append_new(at->is_removed ? removed : kept,
                                  json_pack("{s:o, s:s, s:o}", "address",
                                            ph_op_string(ph_bytes_str(at->source)), "type", types[at->type],
                                            "target", ph_op_string(ph_bytes_str(at->target))));
        }
    }
    if (!is_dry_run && !ph_op_flag(references->op, "with-users") &&
        json_array_size(removed) + json_array_size(kept) == 0) {
        return;
    }
    warn(references->op, removed,
         is_dry_run ? "that would be removed with the domain" : "that were removed with the domain");
    warn(references->op, kept, "that still lead to it");
    json_object_set(references->op->result, "foreign_mappings_removed", removed);
    json_object_set(references->op->result, "foreign_mappings_kept", kept);
}

/* ---- Predicting ---- */

struct prediction {
    const struct ph_domain_references *references;
    bool is_shared;  /* with James */
    json_t *aliases; /* those that have lost all their targets, as keys */
    json_t *counts;  /* of the targets that each source has left */
};

static json_int_t add_to_count(json_t *counts, const char *source, json_int_t change)
{
    const json_int_t count = json_integer_value(json_object_get(counts, source)) + change;
    json_object_set_new_nocheck(counts, source, json_integer(count));
    return count;
}

static bool is_user(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_id user;
    return ph_user_of_address(op->admin->accounts, address, &user, &(struct ph_error){0}) == PH_OK;
}

static bool is_gone(const struct prediction *p, const char *target)
{
    struct ph_operation *op = p->references->op;
    const struct ph_bytes address = ph_bytes_str(target);
    if (json_object_get(p->aliases, target) != NULL) {
        return true;
    }
    if ((target[0] == '@' && p->is_shared) || !is_inside(p->references, target)) {
        return false;
    }
    return !p->is_shared || is_user(op, address) ||
           (json_object_get(p->counts, target) == NULL &&
            is_user(op, ph_policy_base_address(address, op->admin->subaddress_separator, &op->arena)));
}

/* Returns whether an alias has lost its last target, so that another pass is needed. */
static bool mark_removed(const struct prediction *p)
{
    const size_t before = json_object_size(p->aliases);
    for (struct entry *at = p->references->first; at != NULL; at = at->next) {
        if (at->is_removed || !is_gone(p, at->target)) {
            continue;
        }
        at->is_removed = true;
        const bool can_end = at->type == PH_MAPPING_ALIAS || (at->type == PH_MAPPING_GROUP && !p->is_shared);
        if (can_end && at->source[0] != '@' && add_to_count(p->counts, at->source, -1) == 0) {
            json_object_set_new_nocheck(p->aliases, at->source, json_true());
        }
    }
    return json_object_size(p->aliases) > before;
}

int ph_domain_references_read(struct ph_operation *op, struct ph_bytes domain,
                              struct ph_domain_references **out_references)
{
    struct ph_domain_references *references = ph_arena_alloc(&op->arena, sizeof *references);
    *references = (struct ph_domain_references){op, domain, .last = &references->first};
    *out_references = references;
    json_auto_t *aliases = json_object();
    json_auto_t *counts = json_object();
    const struct prediction p = {references, ph_accounts_is_shared_with_james(op->admin->accounts), aliases,
                                 counts};
    PH_TRY(p.is_shared ? ph_mapping_list(op->admin->accounts, PH_BYTES(""), keep, references, op->err)
                       : read_from_index(references));
    for (const struct entry *at = references->first; at != NULL; at = at->next) {
        (void)add_to_count(counts, at->source, 1);
    }
    for (bool has_more = true; has_more;) {
        has_more = mark_removed(&p);
    }
    return PH_OK;
}
