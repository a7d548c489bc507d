/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Forwarding: the mappings of type `forward` from the user's address. To keep a copy, the address is its own target.
 * Sets of addresses are the keys of JSON objects.
 */
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/james_mappings.h"
#include "account/user_name.h"
#include "api/account/call-private.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "delivery/outgoing/sending.h"
#include "delivery/policy/policy.h"

/* Users can grow the list to this size. An administrator can make it longer. */
enum { TARGETS_MAX = 10, QUOTED_MAX = 100 };

struct forwards {
    struct ph_account_call *call;
    const char *own; /* the user's address */
    json_t *targets; /* canonical; includes `own` if a copy is kept */
};

static int collect(const struct ph_mapping *mapping, void *ctx)
{
    struct forwards *forwards = ctx;
    struct ph_arena *arena = &forwards->call->arena;
    struct ph_bytes canonical = {0};
    if (mapping->type == PH_MAPPING_FORWARD) {
        const bool is_valid = ph_address_canonical(mapping->target, arena, &canonical, NULL) == PH_OK;
        json_object_set_new(forwards->targets, ph_arena_strdup(arena, is_valid ? canonical : mapping->target),
                            json_true());
    }
    return PH_OK;
}

/* The caller releases `targets`, also after a failure. */
static int read_forwards(struct ph_account_call *call, struct forwards *out_forwards)
{
    const struct ph_bytes own = ph_user_address(call->admin->accounts, call->session.user, &call->arena);
    *out_forwards = (struct forwards){call, ph_arena_strdup(&call->arena, own), json_object()};
    if (ph_bytes_find(own, '@') == own.len) {
        return ph_fail(call->err, PH_EDENIED,
                       "forwarding is not available for an account without a domain; ask your administrator");
    }
    ph_mapping_uncache(call->admin->accounts, own);
    return ph_mapping_list(call->admin->accounts, own, collect, out_forwards, call->err);
}

/* An empty TARGET stands for an address without an exception. */
static bool may_forward(struct ph_account_call *call, const char *target)
{
    return ph_policy_may_forward(call->admin->accounts, call->session.user, ph_bytes_str(target),
                                 call->service->allows_outside_forwarding, &call->arena);
}

static bool allows_outside(struct ph_account_call *call, const char *target)
{
    return ph_deliveries_can_send(call->admin->deliveries) && may_forward(call, target);
}

int ph_account_forwarding_get(struct ph_account_call *call)
{
    struct forwards forwards;
    const int result = read_forwards(call, &forwards);
    const bool has_own = json_object_del(forwards.targets, forwards.own) == 0;
    json_t *list = json_array();
    for (void *at = json_object_iter(forwards.targets); at != NULL;
         at = json_object_iter_next(forwards.targets, at)) {
        json_array_append_new(list, json_string(json_object_iter_key(at)));
    }
    const bool keeps_copy = has_own || json_array_size(list) == 0;
    json_object_update_new(call->answer, json_pack("{s:o, s:b, s:b}", "targets", list, "keep_copy",
                                                   keeps_copy, "allows_outside", allows_outside(call, "")));
    json_decref(forwards.targets);
    return result;
}

/* Refuses a new target that the configuration or the policy forbids, or at which mail would be undeliverable. */
static int check_new_target(struct ph_account_call *call, const char *target)
{
    struct ph_accounts *accounts = call->admin->accounts;
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    struct ph_targets expanded;
    (void)ph_address_split(ph_bytes_str(target), &local, &domain);
    int result = ph_domain_check(accounts, domain, call->err);
    const bool is_refused =
        result == PH_ENOTFOUND
            ? !allows_outside(call, target)
            : ph_address_is_of_other_customer(accounts, ph_account_user_name(call), ph_bytes_str(target)) &&
                  !may_forward(call, target);
    if (is_refused) {
        return ph_fail(call->err, PH_EDENIED,
                       "%s is an outside address, and forwarding to those is turned off on this server",
                       target);
    }
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    if (result == PH_OK && !ph_accounts_is_shared_with_james(accounts) &&
        ph_recipient_is_missing_target(accounts, call->service->subaddress_separator, ph_bytes_str(target),
                                       &call->arena, &local)) {
        result = PH_ENOTFOUND; /* a catch-all does not take forwarded mail */
    }
    if (result == PH_OK) {
        result = ph_recipient_expand(accounts, call->service->subaddress_separator, ph_bytes_str(target),
                                     &call->arena, &expanded, call->err);
    }
    return result == PH_ENOTFOUND ? ph_fail(call->err, PH_EINVALID, "%s does not exist", target) : result;
}

static int take_target(const struct forwards *saved, const json_t *value, json_t *wanted)
{
    struct ph_account_call *call = saved->call;
    const char *text = json_string_value(value);
    struct ph_bytes canonical = {0};
    if (text == NULL || ph_address_canonical(ph_bytes_str(text), &call->arena, &canonical, NULL) != PH_OK) {
        return ph_fail(call->err, PH_EINVALID, "\"%.*s\" is not an email address", QUOTED_MAX,
                       text == NULL ? "" : text);
    }
    const char *target = ph_arena_strdup(&call->arena, canonical);
    if (strcmp(target, saved->own) == 0) {
        return ph_fail(call->err, PH_EINVALID, "%s is your own address; choose to keep a copy instead",
                       target);
    }
    json_object_set_new(wanted, target, json_true());
    return PH_OK;
}

/* Validates the whole request, so that a mistake changes nothing. The user's own address is the last key of WANTED. */
static int read_wanted(const struct forwards *saved, json_t *wanted)
{
    struct ph_account_call *call = saved->call;
    const json_t *list = json_object_get(call->body, "targets");
    bool keeps_copy = false;
    int result = json_is_array(list)
                     ? ph_account_flag(call, "keep_copy", &keeps_copy)
                     : ph_fail(call->err, PH_EINVALID, "targets: expected a list of addresses");
    for (size_t i = 0; result == PH_OK && i < json_array_size(list); i++) {
        result = take_target(saved, json_array_get(list, i), wanted);
    }
    for (void *at = json_object_iter(wanted); result == PH_OK && at != NULL;
         at = json_object_iter_next(wanted, at)) {
        const char *target = json_object_iter_key(at);
        if (json_object_get(saved->targets, target) == NULL) {
            result =
                json_object_size(wanted) > TARGETS_MAX
                    ? ph_fail(call->err, PH_EINVALID, "you can forward to at most %d addresses", TARGETS_MAX)
                    : check_new_target(call, target);
        }
    }
    if (keeps_copy && json_object_size(wanted) > 0) {
        json_object_set_new(wanted, saved->own, json_true());
    }
    return result;
}

/* Runs OPERATION for each address of SET that EXCEPT lacks. A concurrent request may have done it already. */
static int change(const struct forwards *saved, const char *operation, json_t *set, const json_t *except)
{
    const int harmless = strcmp(operation, "alias add") == 0 ? PH_ECONFLICT : PH_ENOTFOUND;
    for (void *at = json_object_iter(set); at != NULL; at = json_object_iter_next(set, at)) {
        const char *target = json_object_iter_key(at);
        if (json_object_get(except, target) == NULL) {
            json_t *arguments =
                json_pack("{s:s, s:s, s:s}", "address", saved->own, "target", target, "type", "forward");
            const int result = ph_account_run(
                saved->call, &(struct ph_account_operation){.name = operation, .arguments = arguments});
            PH_TRY(result == harmless ? PH_OK : result);
        }
    }
    return PH_OK;
}

int ph_account_forwarding_put(struct ph_account_call *call)
{
    struct forwards saved;
    json_t *wanted = json_object();
    int result = read_forwards(call, &saved);
    result = result == PH_OK ? read_wanted(&saved, wanted) : result;
    if (json_object_del(saved.targets, saved.own) == 0) {
        json_object_set_new(saved.targets, saved.own, json_true()); /* the copy is removed last */
    }
    result = result == PH_OK ? change(&saved, "alias add", wanted, saved.targets) : result;
    result = result == PH_OK ? change(&saved, "alias remove", saved.targets, wanted) : result;
    json_decref(wanted);
    json_decref(saved.targets);
    return result == PH_OK ? ph_account_forwarding_get(call) : result;
}
