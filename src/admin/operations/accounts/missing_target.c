/* SPDX-License-Identifier: Apache-2.0 */
/* The catch-all's own targets are named, and not where they lead: that may be private to a user or to another domain. */
#include "admin/operations/accounts/missing_target.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/mapping/holders.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/planned.h"
#include "admin/operations/accounts/account_list-private.h"
#include "admin/operations/permission.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"
#include "delivery/policy/rules.h"

enum { NAMED_MAX = 5 };

struct takers {
    struct ph_arena *arena;
    struct ph_bytes missing;
    json_t *seen;
    const char *names;
    bool has_discard;
};

static void add_taker(struct takers *takers, struct ph_bytes target)
{
    const bool is_discard = ph_bytes_eq(target, PH_BYTES(PH_MAPPING_DISCARD));
    const size_t count = json_object_size(takers->seen);
    takers->has_discard = takers->has_discard || is_discard;
    if (is_discard || count > NAMED_MAX || target.len == 0 || target.ptr[0] == '@' ||
        ph_bytes_eq(target, takers->missing) ||
        json_object_getn(takers->seen, (const char *)target.ptr, target.len) != NULL) {
        return;
    }
    const char *name = ph_arena_strdup(takers->arena, target);
    json_object_set_new_nocheck(takers->seen, name, json_true());
    takers->names = count == NAMED_MAX ? ph_arena_printf(takers->arena, "%s and others", takers->names)
                                       : ph_arena_printf(takers->arena, "%s%s%s", takers->names,
                                                         count > 0 ? ", " : "", name);
}

static int add_stored(const struct ph_mapping *mapping, void *ctx)
{
    add_taker(ctx, mapping->target);
    return PH_OK;
}

static const char *describe_catch_all(struct ph_operation *op, struct ph_bytes missing)
{
    const struct ph_bytes source = ph_term_domain(missing);

    struct takers takers = {.arena = &op->arena, .missing = missing, .seen = json_object(), .names = ""};
    struct ph_error err = {0};
    const int result = ph_mapping_list(op->admin->accounts, source, add_stored, &takers, &err);
    json_decref(takers.seen);
    if (result != PH_OK) {
        return ", so a catch-all may take its mail";
    }
    if (takers.names[0] == '\0') {
        return takers.has_discard ? ", so the catch-all discards its mail" : "";
    }
    return ph_grant_covers(op->request->grant, missing)
               ? ph_arena_printf(&op->arena, ", so the catch-all gives its mail to %s", takers.names)
               : ", so the catch-all of another domain takes its mail";
}

bool ph_op_is_for_postmaster(struct ph_operation *op, const struct ph_mapping *mapping)
{
    const struct ph_bytes base =
        ph_policy_base_address(mapping->target, op->admin->subaddress_separator, &op->arena);
    const struct ph_bytes postmaster = ph_bytes_str(op->admin->postmaster);
    return mapping->type != PH_MAPPING_FORWARD && !ph_accounts_is_shared_with_james(op->admin->accounts) &&
           ph_bytes_starts(base, PH_BYTES("postmaster@")) && postmaster.len > 0 &&
           !ph_address_eq(base, postmaster);
}

/* James's rules apply a catch-all to forwards too. */
bool ph_op_find_missing_target(struct ph_operation *op, const struct ph_mapping *mapping,
                               const char **out_effect)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const char separator = op->admin->subaddress_separator;
    const bool is_shared = ph_accounts_is_shared_with_james(accounts);
    PH_LOCAL_ARENA(lookup);
    struct ph_mapping missing = {.type = mapping->type};
    struct ph_targets targets;
    *out_effect = "";
    if (!ph_recipient_is_missing_target(accounts, separator, mapping->target, &lookup, &missing.target)) {
        return false;
    }
    if (mapping->type != PH_MAPPING_FORWARD || is_shared) {
        *out_effect = describe_catch_all(op, missing.target);
    }
    if ((*out_effect)[0] != '\0') {
        return true;
    }
    /* The address may have a mapping of a type that only James has. */
    return is_shared ? ph_recipient_expand(accounts, separator, mapping->target, &lookup, &targets,
                                           &(struct ph_error){0}) == PH_ENOTFOUND
                     : !ph_op_is_for_postmaster(op, &missing);
}

int ph_op_refuse_target(struct ph_operation *op, const struct ph_mapping *mapping)
{
    return ph_fail(op->err, PH_ENOTFOUND, "%.160s does not exist: add that user, alias or group first",
                   ph_arena_strdup(&op->arena, mapping->target));
}

static int check_exists(struct ph_operation *op, const struct ph_mapping *mapping)
{
    const char *effect = NULL;
    return ph_op_find_missing_target(op, mapping, &effect) ? ph_op_refuse_target(op, mapping) : PH_OK;
}

/* If the address was given up since the first check, its id is that of the next holder. */
int ph_op_check_target(struct ph_operation *op, struct ph_mapping *mapping)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const uint64_t mark = ph_account_states_mark(ph_accounts_states(accounts));
    struct ph_mapping stored;
    struct ph_bytes reference;
    PH_TRY(check_exists(op, mapping));
    if (ph_id_is_set(mapping->target_id) || ph_accounts_is_shared_with_james(accounts) ||
        ph_mapping_respell(accounts, mapping, &op->arena, &stored, &(struct ph_error){0}) != PH_OK ||
        ph_domain_of(stored.target).len == 0 || ph_bytes_starts(stored.target, PH_BYTES("@"))) {
        return PH_OK;
    }
    PH_TRY(ph_reference_find(accounts, stored.target, &op->arena, &reference, op->err));
    mapping->target = stored.target;
    mapping->target_id = ph_reference_id(reference, &op->arena);
    return mark == ph_account_states_mark(ph_accounts_states(accounts)) ? PH_OK : check_exists(op, mapping);
}

bool ph_op_is_postmaster_name(struct ph_operation *op, struct ph_id user)
{
    const char separator = op->admin->subaddress_separator;
    const struct ph_bytes own = ph_op_address(op, user);
    struct ph_bytes address = ph_bytes_str(op->admin->postmaster);
    if (address.len == 0 || ph_address_canonical(address, &op->arena, &address, NULL) != PH_OK) {
        return false;
    }
    const struct ph_bytes followed =
        ph_recipient_follow_domain_aliases(op->admin->accounts, separator, address, &op->arena);
    address = followed.len > 0 ? followed : address;
    return ph_address_eq(address, own) ||
           ph_address_eq(ph_policy_base_address(address, separator, &op->arena), own);
}

/* ---- The order of many mappings ---- */

enum { DOMAINS_MAX = 64 }; /* that domain aliases lead to from one target */

struct ordering {
    struct ph_operation *op;
    const struct ph_mapping *mappings;
    ph_target_test *exists;
    void *ctx;
    json_t *
        domain_aliases; /* by "@domain", an array of its targets; stored ones are added when they are first needed */
    json_t *read;    /* the set of "@domain" whose stored targets are there */
    json_t *waiting; /* by each alias or group among the sources, the indexes of the mappings that need it */
    bool *is_placed;
    size_t *order;
    size_t count;
};

static json_t *find_list(const json_t *lists, struct ph_bytes name)
{
    return json_object_getn(lists, (const char *)name.ptr, name.len);
}

static json_t *provide_list(json_t *lists, struct ph_bytes name)
{
    if (find_list(lists, name) == NULL) {
        json_object_setn_new_nocheck(lists, (const char *)name.ptr, name.len, json_array());
    }
    return find_list(lists, name);
}

static bool is_domain(struct ph_bytes name)
{
    return ph_bytes_starts(name, PH_BYTES("@"));
}

static bool is_domain_alias(const struct ph_mapping *mapping)
{
    return is_domain(mapping->source) && is_domain(mapping->target);
}

static int note_domain_alias(const struct ph_mapping *mapping, void *ctx)
{
    const struct ordering *o = ctx;
    if (is_domain_alias(mapping)) {
        json_array_append_new(provide_list(o->domain_aliases, mapping->source),
                              ph_op_string(mapping->target));
    }
    return PH_OK;
}

/* A failure of the store shows again when the mapping is added. */
static const json_t *aliases_of(struct ordering *o, struct ph_bytes domain)
{
    if (find_list(o->read, domain) == NULL) {
        (void)provide_list(o->read, domain);
        (void)!ph_mapping_list(o->op->admin->accounts, domain, note_domain_alias, o, &(struct ph_error){0});
    }
    return find_list(o->domain_aliases, domain);
}

static void place(struct ordering *o, size_t index)
{
    if (!o->is_placed[index]) {
        o->is_placed[index] = true;
        o->order[o->count++] = index;
    }
}

/* Makes the mapping INDEX wait for the source NAME. Returns false if there is no such source. */
static bool wait_for(const struct ordering *o, struct ph_bytes name, size_t index)
{
    json_t *list = find_list(o->waiting, name);
    return list != NULL && json_array_append_new(list, json_integer((json_int_t)index)) == 0;
}

/* Places the mapping INDEX if its target exists. Otherwise it waits for each source that would provide that target. */
static void examine(struct ordering *o, size_t index)
{
    struct ph_arena *arena = &o->op->arena;
    struct ph_mapping mapping = o->mappings[index];
    struct ph_bytes domains[DOMAINS_MAX] = {ph_term_domain(mapping.target)};
    const struct ph_bytes local = ph_bytes_first(mapping.target, mapping.target.len - domains[0].len);
    size_t count = 1;
    for (size_t i = 0; i < count; i++) {
        mapping.target =
            i == 0 ? mapping.target : ph_address_join(local, ph_bytes_from(domains[i], 1), arena);
        if (o->exists(o->ctx, &mapping)) {
            place(o, index);
            return;
        }
        if (wait_for(o, mapping.target, index) ||
            wait_for(o, ph_policy_base_address(mapping.target, o->op->admin->subaddress_separator, arena),
                     index)) {
            continue;
        }
        const json_t *targets = aliases_of(o, domains[i]);
        for (size_t k = 0; k < json_array_size(targets) && count < DOMAINS_MAX; k++) {
            domains[count++] = ph_op_bytes_of(json_array_get(targets, k));
        }
    }
}

/* Domain aliases come first, and a forward that keeps a copy comes last. A cycle is entered from the target outside it. */
size_t ph_op_order_mappings(struct ph_operation *op, const struct ph_mapping *mappings, size_t count,
                            ph_target_test *exists, void *ctx, size_t *out_order)
{
    json_auto_t *domain_aliases = json_object();
    json_auto_t *read = json_object();
    json_auto_t *waiting = json_object();
    struct ordering o = {op,
                         mappings,
                         exists,
                         ctx,
                         domain_aliases,
                         read,
                         waiting,
                         ph_arena_zalloc(&op->arena, (count + 1) * sizeof(bool))};
    o.order = out_order;
    for (size_t i = 0; i < count; i++) {
        if (is_domain_alias(&mappings[i])) {
            (void)note_domain_alias(&mappings[i], &o);
            place(&o, i);
        } else if (mappings[i].type != PH_MAPPING_FORWARD) {
            (void)provide_list(waiting, mappings[i].source);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (is_domain(mappings[i].target) || ph_term_domain(mappings[i].target).len == 0) {
            place(&o, i);
        } else if (!ph_bytes_eq(mappings[i].source, mappings[i].target)) {
            examine(&o, i);
        }
    }
    for (size_t at = 0; at < o.count; at++) {
        json_t *list = find_list(waiting, mappings[out_order[at]].source);
        for (size_t i = 0; i < json_array_size(list); i++) {
            place(&o, (size_t)json_integer_value(json_array_get(list, i)));
        }
        (void)json_array_clear(list);
    }
    for (size_t i = 0; i < count; i++) {
        if (ph_bytes_eq(mappings[i].source, mappings[i].target)) {
            place(&o, i);
        }
    }
    const size_t possible = o.count;
    for (size_t i = 0; i < count; i++) {
        place(&o, i);
    }
    return possible;
}
