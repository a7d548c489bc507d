/* SPDX-License-Identifier: Apache-2.0 */
/* The catch-all's own targets are named, and not where they lead: that may be private to a user or to another domain. */
#include "admin/operations/accounts/missing_target.h"

#include "account/mapping/james_mappings.h"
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

static const char *describe_catch_all(struct ph_operation *op, struct ph_bytes missing, const json_t *planned)
{
    const struct ph_bytes source = ph_term_domain(missing);
    const json_t *targets = json_object_getn(planned, (const char *)source.ptr, source.len);
    struct takers takers = {.arena = &op->arena, .missing = missing, .seen = json_object(), .names = ""};
    struct ph_error err = {0};
    const int result = ph_mapping_list(op->admin->accounts, source, add_stored, &takers, &err);
    for (size_t i = 0; i < json_array_size(targets); i++) {
        add_taker(&takers, ph_op_bytes_of(json_array_get(targets, i)));
    }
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

/* James's rules apply a catch-all to forwards too. */
bool ph_op_find_missing_target(struct ph_operation *op, const struct ph_mapping *mapping,
                               const json_t *planned, const char **out_effect)
{
    struct ph_accounts *accounts = op->admin->accounts;
    PH_LOCAL_ARENA(lookup);
    struct ph_bytes missing = {0};
    const bool is_missing = ph_recipient_is_missing_target(accounts, op->admin->subaddress_separator,
                                                           mapping->target, &lookup, &missing);
    const bool may_be_caught =
        mapping->type != PH_MAPPING_FORWARD || ph_accounts_is_shared_with_james(accounts);
    *out_effect = is_missing && may_be_caught ? describe_catch_all(op, missing, planned) : "";
    missing = ph_policy_base_address(missing, op->admin->subaddress_separator, &lookup);
    const bool is_for_postmaster = is_missing && mapping->type != PH_MAPPING_FORWARD &&
                                   (*out_effect)[0] == '\0' && !ph_accounts_is_shared_with_james(accounts) &&
                                   ph_bytes_starts(missing, PH_BYTES("postmaster@")) &&
                                   ph_bytes_str(op->admin->postmaster).len > 0 &&
                                   !ph_address_eq(missing, ph_bytes_str(op->admin->postmaster));
    return is_missing && !is_for_postmaster;
}

const char *ph_op_missing_target_warning(struct ph_operation *op, const struct ph_mapping *mapping,
                                         const json_t *planned)
{
    const char *effect = NULL;
    if (!ph_op_find_missing_target(op, mapping, planned, &effect)) {
        return NULL;
    }
    return ph_arena_printf(&op->arena, "%s does not exist%s", ph_arena_strdup(&op->arena, mapping->target),
                           effect[0] != '\0' ? effect : ", so it receives no mail");
}
