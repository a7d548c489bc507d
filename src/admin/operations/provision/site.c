/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what a provisioning file describes from the store. */
#include "admin/operations/provision/provision-private.h"

#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/mapping/planned.h"
#include "admin/account/forward_author.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "store/account/user.h"

const struct ph_provision_mapping_type ph_provision_mapping_types[PH_PROVISION_MAPPING_TYPES] = {
    [PH_MAPPING_ALIAS] = {"aliases", "alias"},
    [PH_MAPPING_GROUP] = {"groups", "group"},
    [PH_MAPPING_FORWARD] = {"forwards", "forward"},
};

static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char **ph_provision_sorted_keys(struct ph_operation *op, json_t *object)
{
    const char **keys = ph_arena_zalloc(&op->arena, (json_object_size(object) + 1) * sizeof *keys);
    size_t count = 0;
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        keys[count++] = json_object_iter_key(at);
    }
    qsort((void *)keys, count, sizeof *keys, compare_texts);
    return keys;
}

const char *ph_provision_domain_of(const char *name)
{
    const char *at = strrchr(name, '@');
    return at == NULL ? name : at + 1;
}

struct ph_id ph_provision_id(struct ph_operation *op, const char *name)
{
    return ph_user_id(op->admin->accounts, ph_bytes_str(name));
}

bool ph_provision_has_state(struct ph_operation *op, enum ph_account_state state, const char *name)
{
    return ph_account_state_get(ph_accounts_states(op->admin->accounts), state,
                                ph_provision_id(op, name).text, NULL, NULL);
}

bool ph_provision_is_in_directory(const struct ph_user_row *row)
{
    return ph_bytes_eq(row->alg, PH_BYTES("ldap"));
}

/* ---- Domains and users ---- */

static int add_name(struct ph_bytes name, void *set)
{
    json_object_setn_new(set, (const char *)name.ptr, name.len, json_true());
    return PH_OK;
}

int ph_provision_read_domains(struct ph_operation *op, json_t *out_set)
{
    return ph_domain_list(op->admin->accounts, add_name, out_set, op->err);
}

struct user_listing {
    struct ph_accounts *accounts;
    const json_t *domains;
    json_t *users;
};

static int add_user(struct ph_id user, void *ctx)
{
    const struct user_listing *listing = ctx;
    const struct ph_bytes address = ph_user_name(listing->accounts, user);
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) &&
                   json_object_getn(listing->domains, (const char *)domain.ptr, domain.len) != NULL
               ? add_name(address, listing->users)
               : PH_OK;
}

/* Several domains share one listing, because without the account index each would read all users. */
int ph_provision_read_users(struct ph_operation *op, json_t *domains, json_t *out_set)
{
    const char *only = json_object_size(domains) == 1 ? json_object_iter_key(json_object_iter(domains)) : "";
    return ph_user_list(op->admin->accounts, ph_bytes_str(only), add_user,
                        &(struct user_listing){op->admin->accounts, domains, out_set}, op->err);
}

int ph_provision_read_grantees(struct ph_operation *op, const char *user, json_t *out_set)
{
    static const unsigned rights = PH_RIGHTS_ALL & ~(unsigned)PH_RIGHT_ADMINISTER;
    const struct ph_access access = {.is_administrator = true};
    struct ph_acl_entry *entries = NULL;
    size_t count = 0;
    if (!ph_provision_has_state(op, PH_ACCOUNT_SHARED, user)) {
        return PH_OK;
    }
    const int result = ph_acl_get(op->admin->mailboxes, &access, ph_provision_id(op, user), PH_BYTES("INBOX"),
                                  &op->arena, &entries, &count, op->err);
    for (size_t i = 1; result == PH_OK && i < count; i++) { /* the first is the owner */
        struct ph_bytes name = entries[i].identifier;
        name =
            ph_bytes_starts(name, PH_BYTES(PH_ACL_GROUP)) ? ph_bytes_from(name, strlen(PH_ACL_GROUP)) : name;
        if ((entries[i].rights & rights) == rights && ph_bytes_find(name, '@') < name.len &&
            name.ptr[0] != '-') {
            (void)add_name(name, out_set);
        }
    }
    return result == PH_ENOTFOUND ? PH_OK : result; /* an interrupted creation leaves no INBOX */
}

/* ---- Mappings ---- */

struct mapping_listing {
    struct ph_accounts *accounts;
    json_t *const *types;
    struct ph_arena arena;
};

static int add_mapping(const struct ph_mapping *stored, void *ctx)
{
    struct mapping_listing *listing = ctx;
    struct ph_mapping mapping;
    ph_arena_reset(&listing->arena);
    /* James stores a target as it was typed. No command can name a malformed one. */
    if (ph_mapping_canonical(stored, &listing->arena, &mapping, NULL) != PH_OK) {
        return PH_OK;
    }
    const char *source = ph_arena_strdup(&listing->arena, mapping.source);
    json_t *sources = listing->types[mapping.type];
    if (!ph_set_has(sources, source)) {
        json_object_set_new(sources, source, json_object());
    }
    json_object_set_new(json_object_get(sources, source), ph_arena_strdup(&listing->arena, mapping.target),
                        json_boolean(ph_forward_is_by_user(listing->accounts, stored, &listing->arena)));
    return PH_OK;
}

int ph_provision_read_mappings(struct ph_operation *op, const char *source,
                               json_t *const out[PH_PROVISION_MAPPING_TYPES])
{
    struct mapping_listing listing = {op->admin->accounts, out};
    ph_arena_init(&listing.arena, 0);
    const int result =
        ph_mapping_list(listing.accounts, ph_bytes_str(source), add_mapping, &listing, op->err);
    ph_arena_fini(&listing.arena);
    return result;
}

/* ---- Rules ---- */

static int compare_rules(const void *a, const void *b)
{
    int order = 0;
    for (unsigned part = 0; order == 0 && part < PH_RULE_PARTS; part++) {
        order = strcmp(((const struct ph_provision_rule *)a)->names[part],
                       ((const struct ph_provision_rule *)b)->names[part]);
    }
    return order;
}

struct ph_provision_rules ph_provision_read_rules(struct ph_operation *op, const struct ph_rule_type *type,
                                                  const json_t *domains)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const struct ph_rule *first = ph_rules_of(op->admin->accounts, type->kind, PH_BYTES(""), &op->arena);
    size_t count = 0;
    for (const struct ph_rule *rule = first; rule != NULL; rule = rule->next) {
        count++;
    }
    struct ph_provision_rules rules = {ph_arena_alloc(&op->arena, (count + 1) * sizeof *rules.items), 0};
    for (const struct ph_rule *rule = first; rule != NULL; rule = rule->next) {
        struct ph_provision_rule *out = &rules.items[rules.count];
        bool is_removed = false;
        for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
            const struct ph_bytes term = ph_rule_term(rule, part);
            out->names[part] = ph_arena_strdup(&op->arena, ph_rule_name_of(&job, term));
            out->is_of_user[part] = ph_bytes_starts(term, PH_BYTES("u:"));
            is_removed |= ph_rule_is_removed(&job, term);
        }
        const char *domain = ph_provision_domain_of(
            ph_arena_strdup(&op->arena, ph_rule_name_of(&job, ph_rule_owner(type->kind, rule))));
        out->domain = ph_set_has(domains, domain) ? domain : NULL;
        out->author = rule->author;
        const bool is_domain_setting = type->kind == PH_RULE_SETTING && ph_domain_setting_is_key(rule->key);
        out->is_removed = is_removed;
        out->is_held = ph_rule_is_held(op->admin->accounts, type->kind, rule);
        const bool is_poster = type->kind == PH_RULE_POSTER && !ph_rule_has_ended(&job, rule);
        rules.count += (is_removed && !is_poster) || is_domain_setting ? 0 : 1;
    }
    qsort(rules.items, rules.count, sizeof *rules.items, compare_rules);
    return rules;
}
