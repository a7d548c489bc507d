/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups, forwards and aliases. The store names a mapping by its source; James's paths name an alias by its target.
 */
#include "account/address.h"
#include "api/api-private.h"

int ph_api_change_mapping(struct ph_api_call *call, const char *operation, const char *type, int harmless)
{
    ph_api_put(call, "type", type);
    return ph_api_run_repeatable(call, operation, harmless);
}

/* Adding an alias or group member again succeeds. The other conflict, an address that is a user, does not. */
int ph_api_mapping_add(struct ph_api_call *call)
{
    struct ph_bytes address;
    int result = ph_address_canonical(ph_api_path_value(call, "address"), &call->arena, &address, NULL);
    if (result == PH_OK) {
        result =
            ph_user_find(call->api->admin->accounts, address, &call->arena, &(struct ph_id){0}, call->err);
    }
    if (result != PH_OK && result != PH_ENOTFOUND && result != PH_EINVALID) {
        return result;
    }
    *call->err = (struct ph_error){0};
    return ph_api_run_repeatable(call, "alias add", result == PH_OK ? PH_OK : PH_ECONFLICT);
}

static bool has_type(const json_t *item, const char *type)
{
    return strcmp(json_string_value(json_object_get(item, "type")), type) == 0;
}

bool ph_api_is_domain_alias(const json_t *item)
{
    return json_string_value(json_object_get(item, "target"))[0] == '@' && !has_type(item, "group");
}

/* ---- Names that have any ---- */

struct names {
    const char *type;
    const char *key;
    json_t *found; /* an object whose keys are the names: each once */
};

static int take_name(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const struct names *names = ctx;
    (void)call;
    if (has_type(item, names->type) && !ph_api_is_domain_alias(item)) {
        json_object_set_new(names->found, json_string_value(json_object_get(item, names->key)), json_null());
    }
    return PH_OK;
}

static int list_names(struct ph_api_call *call, const char *type, const char *key)
{
    struct names names = {type, key, json_object()};
    uint64_t offset = 0;
    uint64_t limit = 0;
    int result = ph_api_number(call, PH_API_OFFSET, 0, &offset);
    if (result == PH_OK) {
        result = ph_api_number(call, PH_API_LIMIT, UINT64_MAX, &limit);
    }
    if (result == PH_OK) {
        result = ph_api_run(call, "alias list", take_name, &names, NULL);
    }
    if (result == PH_OK) {
        json_t *list = json_array();
        const char *name;
        json_t *value;
        uint64_t at = 0;
        json_object_foreach(names.found, name, value)
        {
            if (at >= offset && at - offset < limit) {
                json_array_append_new(list, json_string(name));
            }
            at++;
        }
        result = ph_api_json(call, PH_HTTP_OK, list);
    }
    json_decref(names.found);
    return result;
}

/* ---- What belongs to one ---- */

struct members {
    const char *type;
    const char *match; /* the key that has the name */
    struct ph_bytes name;
    const char *key;    /* what is listed */
    const char *member; /* of an object in the answer; NULL: plain strings */
    json_t *list;
};

static int take_member(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const struct members *members = ctx;
    (void)call;
    const json_t *name = json_object_get(item, members->match);
    if (!has_type(item, members->type) ||
        !ph_bytes_eq(ph_bytes_of(json_string_value(name), json_string_length(name)), members->name)) {
        return PH_OK;
    }
    json_t *value = json_object_get(item, members->key);
    json_array_append_new(members->list, members->member == NULL
                                             ? json_incref(value)
                                             : json_pack("{s:O}", members->member, value));
    return PH_OK;
}

static int list_members(struct ph_api_call *call, struct members members, const char *path_name,
                        bool needs_some)
{
    int result =
        ph_address_canonical(ph_api_path_value(call, path_name), &call->arena, &members.name, call->err);
    if (result != PH_OK) {
        return result;
    }
    /* Of one source, where that is what was named; an alias is found by its target, among all. */
    json_object_clear(call->arguments);
    if (strcmp(members.match, "address") == 0) {
        ph_api_put_bytes(call, "address", members.name);
    }
    members.list = json_array();
    result = ph_api_run(call, "alias list", take_member, &members, NULL);
    if (result == PH_OK && needs_some && json_array_size(members.list) == 0) {
        result = ph_fail(call->err, PH_ENOTFOUND, "no such %s", members.type);
    }
    if (result != PH_OK) {
        json_decref(members.list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, members.list);
}

/* ---- Groups ---- */

int ph_api_groups(struct ph_api_call *call)
{
    return list_names(call, "group", "address");
}

int ph_api_group_get(struct ph_api_call *call)
{
    const struct members members = {.type = "group", .match = "address", .key = "target"};
    return list_members(call, members, "address", true);
}

/* ---- Forwards ---- */

int ph_api_forwards(struct ph_api_call *call)
{
    return list_names(call, "forward", "address");
}

int ph_api_forward_get(struct ph_api_call *call)
{
    const struct members members = {
        .type = "forward", .match = "address", .key = "target", .member = "mailAddress"};
    return list_members(call, members, "address", true);
}

/* ---- Aliases ---- */

int ph_api_aliases(struct ph_api_call *call)
{
    return list_names(call, "alias", "target");
}

int ph_api_alias_get(struct ph_api_call *call)
{
    const struct members members = {.type = "alias", .match = "target", .key = "address", .member = "source"};
    return list_members(call, members, "target", false);
}

/* ---- Domains that are another's aliases ---- */

struct sources {
    struct ph_bytes domain;
    json_t *list;
};

static int take_source(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const struct sources *sources = ctx;
    (void)call;
    const char *target = json_string_value(json_object_get(item, "target"));
    if (ph_api_is_domain_alias(item) && ph_bytes_eq(ph_bytes_str(target + 1), sources->domain)) {
        const char *source = json_string_value(json_object_get(item, "address"));
        json_array_append_new(sources->list, json_pack("{s:s}", "source", source + 1));
    }
    return PH_OK;
}

int ph_api_domain_aliases(struct ph_api_call *call)
{
    struct sources sources = {.list = json_array()};
    int result =
        ph_domain_canonical(ph_api_path_value(call, "domain"), &call->arena, &sources.domain, call->err);
    if (result == PH_OK) {
        result = ph_domain_check(call->api->admin->accounts, sources.domain, call->err);
    }
    if (result == PH_OK) {
        result = ph_api_run(call, "alias list", take_source, &sources, NULL);
    }
    if (result != PH_OK) {
        json_decref(sources.list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, sources.list);
}

int ph_api_domain_alias_put(struct ph_api_call *call)
{
    return ph_api_change_domain_alias(call, "alias add", ph_api_path_value(call, "source"),
                                      ph_api_path_value(call, "domain"), PH_ECONFLICT);
}

int ph_api_domain_alias_delete(struct ph_api_call *call)
{
    return ph_api_change_domain_alias(call, "alias remove", ph_api_path_value(call, "source"),
                                      ph_api_path_value(call, "domain"), PH_ENOTFOUND);
}
