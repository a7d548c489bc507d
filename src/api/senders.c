/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses that a user may send from. Catch-alls, subaddresses and alias domains are allowed too, but not listed. */
#include "account/ids.h"
#include "api/api-private.h"
#include "base/local.h"
#include "delivery/intake/sender.h"
#include "delivery/policy/policy.h"

/* CTX is a JSON object with a list of alias addresses for each target. */
static int index_alias(struct ph_api_call *call, const json_t *item, void *ctx)
{
    json_t *address = json_object_get(item, "address");
    const char *target = json_string_value(json_object_get(item, "target"));
    (void)call;
    if (strcmp(json_string_value(json_object_get(item, "type")), "alias") != 0 ||
        json_string_value(address)[0] == '@') {
        return PH_OK;
    }
    if (json_object_get(ctx, target) == NULL) {
        json_object_set_new(ctx, target, json_array());
    }
    json_array_append(json_object_get(ctx, target), address);
    return PH_OK;
}

/* Appends to ALLOWED those of ALIASES that submission accepts from USER, unless they are in SEEN. */
static int add_allowed(struct ph_api_call *call, struct ph_id user, const json_t *aliases, json_t *seen,
                       json_t *allowed)
{
    for (size_t i = 0; i < json_array_size(aliases); i++) {
        const char *alias = json_string_value(json_array_get(aliases, i));
        if (json_object_get(seen, alias) != NULL) {
            continue;
        }
        json_object_set_new(seen, alias, json_null());
        PH_LOCAL_ARENA(arena);
        struct ph_error err = {0};
        int result =
            ph_sender_check(call->api->admin->accounts, '\0', user, ph_bytes_str(alias), &arena, &err);
        if (result == PH_OK) {
            json_array_append(allowed, json_array_get(aliases, i));
        } else if (result != PH_EDENIED) {
            *call->err = err;
            return result;
        }
    }
    return PH_OK;
}

struct grants {
    struct ph_id user;
    json_t *allowed;
    const char *previous; /* the items are sorted by address */
};

static bool has_address(const json_t *list, const json_t *address)
{
    size_t at = 0;
    while (at < json_array_size(list) && !json_equal(json_array_get(list, at), address)) {
        at++;
    }
    return at < json_array_size(list);
}

static int add_granted(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct grants *grants = ctx;
    json_t *address = json_object_get(item, "address");
    if (strcmp(json_string_value(address), grants->previous) == 0 || has_address(grants->allowed, address)) {
        return PH_OK;
    }
    grants->previous = ph_arena_strdup(&call->arena, ph_bytes_str(json_string_value(address)));
    const int result = ph_policy_check_send_as(call->api->admin->accounts, grants->user,
                                               ph_bytes_str(grants->previous), &call->arena, call->err);
    if (result == PH_OK) {
        json_array_append(grants->allowed, address);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_api_user_from_addresses(struct ph_api_call *call)
{
    struct ph_id user = {0};
    PH_TRY(ph_api_path_user(call, &user));
    const char *name = ph_arena_strdup(&call->arena, ph_user_name(call->api->admin->accounts, user));
    json_auto_t *by_target = json_object();
    json_auto_t *seen = json_pack("{s:n}", name);
    json_auto_t *allowed = json_pack("[s]", name);
    json_object_clear(call->arguments);
    PH_TRY(ph_api_run(call, "alias list", index_alias, by_target, NULL));
    /* ALLOWED grows during the loop, which finds aliases of aliases. */
    for (size_t i = 0; i < json_array_size(allowed); i++) {
        const json_t *aliases = json_object_get(by_target, json_string_value(json_array_get(allowed, i)));
        PH_TRY(add_allowed(call, user, aliases, seen, allowed));
    }
    PH_TRY(ph_api_run(call, "send-as list", add_granted, &(struct grants){user, allowed, ""}, NULL));
    return ph_api_json(call, PH_HTTP_OK, json_incref(allowed));
}
