/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One batch of `alias import`. An entry for a user becomes a forward, one with several targets a group, and any other an alias.
 * Nothing is removed, and no leave, lockdown or change of customer is undone.
 * The targets of all entries are added in an order in which each exists, so the items come in the order in which the entries are done.
 */
#include "account/account_state.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/mapping/planned.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/account_list-private.h"
#include "admin/operations/accounts/missing_target.h"
#include "auth/credential/valid_after.h"
#include "auth/password/user_import.h"
#include "base/array.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"

struct alias {
    struct ph_operation *op;
    bool is_dry_run;
    struct ph_mapping mapping;
    json_t *stored; /* the set of the source's targets */
    const json_t *entry;
    size_t left; /* the targets that are still to be added */
    unsigned added;
    const char *errors;
    const char *notes; /* about targets that a command has removed */
};

static int note_stored(const struct ph_mapping *mapping, void *ctx)
{
    struct alias *alias = ctx;
    json_object_setn_new_nocheck(alias->stored, (const char *)mapping->target.ptr, mapping->target.len,
                                 json_true());
    return PH_OK;
}

static int note_error(struct alias *alias, int result)
{
    struct ph_operation *op = alias->op;
    if (result == PH_OK || !ph_op_is_entry_error(result)) {
        return result;
    }
    if (alias->errors == NULL) {
        alias->errors = ph_arena_printf(&op->arena, "%s", op->err->text);
    } else if (strlen(alias->errors) < 1000 && strstr(alias->errors, op->err->text) == NULL) {
        alias->errors = ph_arena_printf(&op->arena, "%s; %s", alias->errors, op->err->text);
    }
    return PH_OK;
}

static bool has_state(const struct alias *alias, enum ph_account_state state, struct ph_id user)
{
    return ph_id_is_set(user) &&
           ph_account_state_get(ph_accounts_states(alias->op->admin->accounts), state, user.text, NULL, NULL);
}

/* Finds why the mapping, which a command removed at WITHDRAWN_US, must not return. *OUT_REASON is NULL if it may. */
static int find_objection(struct alias *alias, uint64_t withdrawn_us, const char **out_reason)
{
    const struct ph_admin *admin = alias->op->admin;
    const struct ph_mapping *mapping = &alias->mapping;
    const struct ph_id source = ph_user_id(admin->accounts, mapping->source);
    *out_reason = NULL;
    if (ph_domain_tenure_start_us(admin->accounts, ph_domain_of(mapping->source)) >= withdrawn_us ||
        ph_domain_tenure_start_us(admin->accounts, ph_domain_of(mapping->target)) >= withdrawn_us) {
        *out_reason = "it ended when a domain changed hands";
        return PH_OK;
    }
    if (mapping->type == PH_MAPPING_ALIAS) {
        return PH_OK;
    }
    if (has_state(alias, PH_ACCOUNT_CLOSED, source)) {
        *out_reason = "`user leave` has replaced the forward";
        return PH_OK;
    }
    if (has_state(alias, PH_ACCOUNT_SUSPENDED, source) && ph_valid_after_get(admin->accounts, source) != 0) {
        *out_reason = "the user is locked down";
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_targets targets;
    const int result = ph_recipient_expand(admin->accounts, admin->subaddress_separator, mapping->target,
                                           &arena, &targets, alias->op->err);
    if (has_state(alias, PH_ACCOUNT_CLOSED,
                  result == PH_OK ? targets.owner : ph_user_id(admin->accounts, mapping->target))) {
        *out_reason = "that user has left";
    }
    return ph_error_is_trouble(result) ? result : PH_OK;
}

/* A file that runs from cron can be older than a command. */
static int check_withdrawal(struct alias *alias, bool *out_is_skipped)
{
    struct ph_operation *op = alias->op;
    const struct ph_granted granted = {ph_kind_of_mapping(alias->mapping.type), alias->mapping.source,
                                       alias->mapping.target};
    const char *reason = NULL;
    uint64_t withdrawn_us = 0;
    PH_TRY(ph_withdrawn_get(op->admin->accounts, &granted, &withdrawn_us, op->err));
    PH_TRY(withdrawn_us > 0 ? find_objection(alias, withdrawn_us, &reason) : PH_OK);
    uint64_t epoch = 0;
    PH_TRY(ph_forward_find_lockdown(op->admin, &alias->mapping, withdrawn_us, &epoch, op->err));
    reason = reason == NULL && epoch > 0 ? "it is from before a lockdown" : reason;
    *out_is_skipped = reason != NULL;
    if ((withdrawn_us > 0 || reason != NULL) && (alias->notes == NULL || strlen(alias->notes) < 1000)) {
        const char *target = ph_arena_strdup(&op->arena, granted.key);
        const char *note =
            reason != NULL
                ? ph_arena_printf(&op->arena, "%s is not added, because %s: remove it from the file", target,
                                  reason)
                : ph_arena_printf(&op->arena, "%s was removed earlier, and the file adds it again", target);
        alias->notes =
            alias->notes == NULL ? note : ph_arena_printf(&op->arena, "%s; %s", alias->notes, note);
    }
    return PH_OK;
}

/* A dry run stores nothing, so only the order tells whether the target exists. */
static int add_target(struct alias *alias, struct ph_bytes target, bool is_possible)
{
    struct ph_operation *op = alias->op;
    struct ph_accounts *accounts = op->admin->accounts;
    const bool is_copy =
        alias->mapping.type == PH_MAPPING_FORWARD && ph_bytes_eq(target, alias->mapping.source);
    bool is_skipped = false;
    if (is_copy && json_object_size(alias->stored) == 0) {
        return PH_OK; /* a user without forwards already gets their mail */
    }
    if (json_object_getn(alias->stored, (const char *)target.ptr, target.len) != NULL) {
        return PH_OK;
    }
    alias->mapping.target = target;
    alias->mapping.target_id = PH_NO_ID;
    PH_TRY(check_withdrawal(alias, &is_skipped));
    if (is_skipped) {
        return PH_OK;
    }
    int result = ph_mapping_check_count(alias->mapping.source, json_object_size(alias->stored), op->err);
    if (result == PH_OK && !is_possible) {
        result = ph_op_refuse_target(op, &alias->mapping);
    }
    if (result == PH_OK && !alias->is_dry_run) {
        struct ph_mapping mapping = alias->mapping;
        result = ph_bytes_eq(target, mapping.source) ? PH_OK : ph_op_check_target(op, &mapping);
        result = result == PH_OK ? ph_mapping_add(accounts, &mapping, op->err) : result;
    } else if (result == PH_OK && !is_copy) {
        result = ph_mapping_check(accounts, &alias->mapping, op->err);
    }
    if (result == PH_OK) {
        alias->added++;
        (void)note_stored(&alias->mapping, alias);
    }
    return note_error(alias, result);
}

static int check_domain(struct ph_operation *op, struct ph_bytes source)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!ph_address_split(source, &local, &domain)) {
        return ph_fail(op->err, PH_EINVALID, "expected an address or @domain");
    }
    const int result = ph_domain_check(op->admin->accounts, domain, op->err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    const char *name = ph_arena_strdup(&op->arena, domain);
    return ph_fail(op->err, result, "domain %s does not exist: run posthouse domain add %s", name, name);
}

static int choose_type(struct alias *alias, size_t target_count)
{
    const struct ph_bytes source = alias->mapping.source;
    const bool is_catch_all = ph_bytes_starts(source, PH_BYTES("@"));
    struct ph_operation *op = alias->op;
    struct ph_id user;
    const int result =
        is_catch_all ? PH_ENOTFOUND : ph_user_find(op->admin->accounts, source, &op->arena, &user, op->err);
    alias->mapping.type = target_count > 1 && !is_catch_all ? PH_MAPPING_GROUP : PH_MAPPING_ALIAS;
    if (result == PH_OK) {
        alias->mapping.type = PH_MAPPING_FORWARD;
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int report(const struct alias *alias)
{
    const char *outcome = alias->added > 0 ? "added" : "unchanged";
    return ph_op_item(alias->op, ph_op_outcome(alias->entry, alias->errors != NULL ? "failed" : outcome,
                                               alias->errors != NULL ? alias->errors : alias->notes));
}

struct batch {
    json_t *sets;                         /* owns `stored` of each entry */
    PH_ARRAY(struct ph_mapping) mappings; /* to add */
    PH_ARRAY(struct alias *) aliases;     /* the entry of each */
};

static void batch_fini(struct batch *batch)
{
    json_decref(batch->sets);
    ph_array_fini(&batch->mappings);
    ph_array_fini(&batch->aliases);
}

static int read_entry(struct ph_operation *op, const json_t *entry, struct batch *batch)
{
    const json_t *targets = json_object_get(entry, "targets");
    struct alias *alias = ph_arena_alloc(&op->arena, sizeof *alias);
    *alias = (struct alias){.op = op,
                            .is_dry_run = ph_op_flag(op, "dry-run"),
                            .mapping.source = ph_op_bytes_of(json_object_get(entry, "address")),
                            .stored = json_object(),
                            .entry = entry};
    json_array_append_new(batch->sets, alias->stored);
    int result = check_domain(op, alias->mapping.source);
    result = result == PH_OK ? choose_type(alias, json_array_size(targets)) : result;
    if (result == PH_OK) {
        result = ph_mapping_list(op->admin->accounts, alias->mapping.source, note_stored, alias, op->err);
    }
    PH_TRY(note_error(alias, result));
    for (size_t i = 0; result == PH_OK && i < json_array_size(targets); i++) {
        const struct ph_bytes target = ph_op_bytes_of(json_array_get(targets, i));
        if (json_object_getn(alias->stored, (const char *)target.ptr, target.len) == NULL) {
            ph_array_push(&batch->mappings,
                          ((struct ph_mapping){alias->mapping.source, target, alias->mapping.type}));
            ph_array_push(&batch->aliases, alias);
            alias->left++;
        }
    }
    return alias->left == 0 ? report(alias) : PH_OK;
}

static bool exists(void *op, const struct ph_mapping *mapping)
{
    const char *effect = NULL;
    return !ph_op_find_missing_target(op, mapping, &effect);
}

int ph_op_alias_import(struct ph_operation *op)
{
    json_auto_t *entries = NULL;
    PH_LOCAL(batch_fini) struct batch batch = {json_array()};
    PH_TRY(ph_op_read_batch(op, SIZE_MAX, &entries));
    for (size_t i = 0; i < json_array_size(entries); i++) {
        PH_TRY(read_entry(op, json_array_get(entries, i), &batch));
    }
    const size_t count = batch.mappings.count;
    size_t *order = ph_arena_alloc(&op->arena, (count + 1) * sizeof *order);
    const size_t possible = ph_op_order_mappings(op, batch.mappings.items, count, exists, op, order);
    for (size_t i = 0; i < count; i++) {
        struct alias *alias = batch.aliases.items[order[i]];
        PH_TRY(add_target(alias, batch.mappings.items[order[i]].target, i < possible));
        PH_TRY(--alias->left == 0 ? report(alias) : PH_OK);
    }
    return PH_OK;
}
