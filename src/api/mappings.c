/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mappings as James has them beside its groups, forwards and aliases: all of them in one list, between addresses whose kind nobody
 * says, and between domains. Here an address of a user forwards, any other is an alias, and a mapping of a domain is an alias of it.
 */
#include "account/address.h"
#include "api/api-private.h"

/* ---- All of them ---- */

/* James names a domain "example.com", where the store has "@example.com". */
static const char *name_of(const json_t *text)
{
    const char *name = json_string_value(text);
    return name[0] == '@' ? name + 1 : name;
}

static void add_to(json_t *all, const char *name, json_t *value)
{
    json_t *list = json_object_get(all, name);
    if (list == NULL) {
        list = json_array();
        json_object_set_new(all, name, list);
    }
    json_array_append_new(list, value);
}

/* Of lists by name that TAKE makes of the items of `alias list`. */
static int answer_page(struct ph_api_call *call,
                       int (*take)(struct ph_api_call *call, const json_t *item, void *ctx))
{
    json_t *all = json_object();
    int result = ph_api_run(call, "alias list", take, all, NULL);
    if (result != PH_OK) {
        json_decref(all);
        return result;
    }
    return ph_api_page(call, all);
}

static int take_mapping(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const char *type = json_string_value(json_object_get(item, "type"));
    (void)call;
    add_to(ctx, name_of(json_object_get(item, "address")),
           json_pack("{s:s, s:s}", "type",
                     ph_api_is_domain_alias(item)   ? "DomainAlias"
                     : strcmp(type, "group") == 0   ? "Group"
                     : strcmp(type, "forward") == 0 ? "Forward"
                                                    : "Alias",
                     "mapping", name_of(json_object_get(item, "target"))));
    return PH_OK;
}

int ph_api_mappings(struct ph_api_call *call)
{
    return answer_page(call, take_mapping);
}

int ph_api_mappings_of(struct ph_api_call *call)
{
    json_t *all = json_object();
    int result = ph_api_run(call, "alias list", take_mapping, all, NULL);
    json_t *list = json_object_iter_value(json_object_iter(all));
    list = list == NULL ? json_array() : json_incref(list);
    json_decref(all);
    if (result != PH_OK) {
        json_decref(list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, list);
}

/* ---- Addresses ---- */

int ph_api_mapping_put(struct ph_api_call *call)
{
    struct ph_bytes source;
    int result = ph_address_canonical(ph_api_path_value(call, "address"), &call->arena, &source, call->err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_user_find(call->api->admin->accounts, source, &call->arena, &(struct ph_id){0}, call->err);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return result;
    }
    return ph_api_change_mapping(call, "alias add", result == PH_OK ? "forward" : "alias", PH_ECONFLICT);
}

int ph_api_mapping_delete(struct ph_api_call *call)
{
    int result = ph_api_change_mapping(call, "alias remove", "forward", PH_ENOTFOUND);
    return result == PH_OK ? ph_api_change_mapping(call, "alias remove", "alias", PH_ENOTFOUND) : result;
}

/* ---- What goes to one address ---- */

struct sources {
    struct ph_bytes target;
    const char *type; /* NULL: forwards and aliases, which "address" makes */
    json_t *found;    /* items */
};

static int take_source(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const struct sources *sources = ctx;
    const char *type = json_string_value(json_object_get(item, "type"));
    bool is_of_type = sources->type == NULL ? strcmp(type, "group") != 0 : strcmp(type, sources->type) == 0;
    (void)call;
    if (is_of_type &&
        ph_bytes_eq(ph_bytes_str(json_string_value(json_object_get(item, "target"))), sources->target)) {
        json_array_append_new(sources->found, json_deep_copy(item));
    }
    return PH_OK;
}

/* As items of `alias list`. */
static int find_sources(struct ph_api_call *call, json_t *found)
{
    static const char *const types[] = {"group", "forward", "alias", "address"};
    const char *type = call->parameters[PH_API_TYPE];
    struct sources sources = {.found = found};
    for (size_t i = 0; type != NULL && i < sizeof types / sizeof types[0]; i++) {
        sources.type = strcmp(types[i], type) == 0 ? types[i] : sources.type;
    }
    if (sources.type == NULL) {
        return ph_fail(call->err, PH_EINVALID, "expected ?type=group, forward, alias or address");
    }
    sources.type = strcmp(sources.type, "address") == 0 ? NULL : sources.type;
    int result =
        ph_address_canonical(ph_api_path_value(call, "target"), &call->arena, &sources.target, call->err);
    json_object_clear(call->arguments);
    return result == PH_OK ? ph_api_run(call, "alias list", take_source, &sources, NULL) : result;
}

int ph_api_mapping_sources(struct ph_api_call *call)
{
    json_t *found = json_array();
    json_t *names = json_array();
    int result = find_sources(call, found);
    for (size_t i = 0; i < json_array_size(found); i++) {
        json_array_append(names, json_object_get(json_array_get(found, i), "address"));
    }
    json_decref(found);
    if (result != PH_OK) {
        json_decref(names);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, names);
}

int ph_api_mapping_sources_delete(struct ph_api_call *call)
{
    json_t *found = json_array();
    int result = find_sources(call, found);
    for (size_t i = 0; result == PH_OK && i < json_array_size(found); i++) {
        const json_t *item = json_array_get(found, i);
        json_object_set(call->arguments, "address", json_object_get(item, "address"));
        json_object_set(call->arguments, "target", json_object_get(item, "target"));
        result = ph_api_change_mapping(call, "alias remove", json_string_value(json_object_get(item, "type")),
                                       PH_ENOTFOUND);
    }
    json_decref(found);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

/* ---- Domains ---- */

int ph_api_change_domain_alias(struct ph_api_call *call, const char *operation, struct ph_bytes source,
                               struct ph_bytes domain, int harmless)
{
    json_object_set_new(call->arguments, "address",
                        json_sprintf("@%.*s", (int)source.len, (const char *)source.ptr));
    json_object_set_new(call->arguments, "target",
                        json_sprintf("@%.*s", (int)domain.len, (const char *)domain.ptr));
    return ph_api_change_mapping(call, operation, "alias", harmless);
}

static int take_domain(struct ph_api_call *call, const json_t *item, void *ctx)
{
    (void)call;
    if (ph_api_is_domain_alias(item)) {
        add_to(ctx, name_of(json_object_get(item, "address")),
               json_string(name_of(json_object_get(item, "target"))));
    }
    return PH_OK;
}

int ph_api_domain_mappings(struct ph_api_call *call)
{
    return answer_page(call, take_domain);
}

int ph_api_domain_mapping_get(struct ph_api_call *call)
{
    struct ph_bytes domain;
    int result = ph_domain_canonical(ph_api_path_value(call, "domain"), &call->arena, &domain, call->err);
    if (result != PH_OK) {
        return result;
    }
    json_t *all = json_object();
    result = ph_api_run(call, "alias list", take_domain, all, NULL);
    json_t *list = json_incref(json_object_get(all, ph_arena_strdup(&call->arena, domain)));
    json_decref(all);
    if (result == PH_OK && list == NULL) {
        result = ph_fail(call->err, PH_ENOTFOUND, "the domain is not an alias");
    }
    if (result != PH_OK) {
        json_decref(list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, list);
}

/* James has the destination in the content, as plain text. */
static int change_domain_mapping(struct ph_api_call *call, const char *operation, int harmless)
{
    const char *text = json_string_value(call->content);
    struct ph_bytes destination = ph_bytes_trim(ph_bytes_of(text, strcspn(text, "\r\n")));
    return ph_api_change_domain_alias(call, operation, ph_api_path_value(call, "domain"), destination,
                                      harmless);
}

int ph_api_domain_mapping_put(struct ph_api_call *call)
{
    return change_domain_mapping(call, "alias add", PH_ECONFLICT);
}

int ph_api_domain_mapping_delete(struct ph_api_call *call)
{
    return change_domain_mapping(call, "alias remove", PH_ENOTFOUND);
}
