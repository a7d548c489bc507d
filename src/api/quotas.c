/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Quotas in James's terms: count is of messages, size of octets, -1 is no limit and null nothing set. The path says whose:
 * "/quota/users/NAME", "/quota/domains/NAME", or everybody's.
 */
#include "api/api-private.h"

static const struct {
    const char *part;
    const char *key; /* of our operations */
} parts[] = {{"count", "messages"}, {"size", "bytes"}};
enum { PART_COUNT = sizeof parts / sizeof parts[0] };

static bool is_of_users(const struct ph_api_call *call)
{
    return strncmp(call->route->path, "/quota/users", 12) == 0;
}

/* A user is named by an address, a domain is none, and the path has to agree. */
static int put_name(struct ph_api_call *call)
{
    struct ph_bytes name = ph_api_path_value(call, "name");
    if (name.len == 0) {
        ph_api_put(call, "name", "all");
        return PH_OK;
    }
    bool is_address = ph_bytes_find(name, '@') < name.len;
    if (is_address != is_of_users(call) || ph_bytes_eq(name, PH_BYTES("all"))) {
        return ph_fail(call->err, PH_ENOTFOUND, "no such %s", is_of_users(call) ? "user" : "domain");
    }
    return PH_OK;
}

/* ---- From ours to James's ---- */

static json_t *limit_of(const json_t *value)
{
    if (json_is_string(value)) {
        return json_integer(-1); /* "none" */
    }
    return value == NULL ? json_null() : json_deep_copy(value);
}

static json_t *quota_of(const json_t *limits, const char *suffix)
{
    json_t *quota = json_object();
    for (size_t i = 0; i < PART_COUNT; i++) {
        char key[32];
        snprintf(key, sizeof key, "%s%s", parts[i].key, suffix);
        json_object_set_new(quota, parts[i].part, limit_of(json_object_get(limits, key)));
    }
    return quota;
}

static double ratio(const json_t *shown, const char *key)
{
    char max_key[32];
    snprintf(max_key, sizeof max_key, "%s_max", key);
    const json_t *max = json_object_get(shown, max_key);
    double used = (double)json_integer_value(json_object_get(shown, key));
    return json_integer_value(max) > 0 ? used / (double)json_integer_value(max) : 0.0;
}

static double highest_ratio(const json_t *shown)
{
    double count = ratio(shown, "messages");
    double size = ratio(shown, "bytes");
    return count > size ? count : size;
}

/* What `quota show` says of a user. */
static void put_occupation(json_t *details, const json_t *shown)
{
    json_object_set_new(details, "computed", quota_of(shown, "_max"));
    json_object_set_new(details, "occupation",
                        json_pack("{s:O, s:O, s:{s:f, s:f, s:f}}", "count",
                                  json_object_get(shown, "messages"), "size", json_object_get(shown, "bytes"),
                                  "ratio", "count", ratio(shown, "messages"), "size", ratio(shown, "bytes"),
                                  "max", highest_ratio(shown)));
}

/* ---- One ---- */

/* The first level that says something, from the one that counts first on. */
static json_t *computed_of(const json_t *details)
{
    json_t *computed = json_object();
    for (size_t i = 0; i < PART_COUNT; i++) {
        json_t *value = json_object_get(json_object_get(details, "domain"), parts[i].part);
        if (value == NULL || json_is_null(value)) {
            value = json_object_get(json_object_get(details, "global"), parts[i].part);
        }
        json_object_set(computed, parts[i].part, value);
    }
    return computed;
}

static int read_limits(struct ph_api_call *call, json_t **out_details)
{
    json_t *limits = NULL;
    int result = put_name(call);
    if (result == PH_OK) {
        result = ph_api_run(call, "quota limits", NULL, NULL, &limits);
    }
    *out_details = json_object();
    const char *scope;
    json_t *value;
    json_object_foreach(limits, scope, value)
    {
        json_object_set_new(*out_details, scope, quota_of(value, ""));
    }
    json_decref(limits);
    return result;
}

int ph_api_quota_get(struct ph_api_call *call)
{
    json_t *details = NULL;
    json_t *shown = NULL;
    bool is_global = ph_api_path_value(call, "name").len == 0;
    int result = read_limits(call, &details);
    if (result == PH_OK && !is_global && is_of_users(call)) {
        result = ph_api_first(call, "quota show", &shown);
        if (result == PH_OK) {
            put_occupation(details, shown);
        }
    } else if (result == PH_OK && !is_global) {
        json_object_set_new(details, "computed", computed_of(details));
    }
    if (result == PH_OK) {
        result = ph_api_json(call, PH_HTTP_OK,
                             json_incref(is_global ? json_object_get(details, "global") : details));
    }
    json_decref(shown);
    json_decref(details);
    return result;
}

/* ---- Setting ---- */

static int put_limit(struct ph_api_call *call, const char *key, const json_t *value)
{
    json_int_t number = json_integer_value(value);
    if (json_is_null(value)) {
        ph_api_put(call, key, "default");
    } else if (!json_is_integer(value) || number < -1) {
        return ph_fail(call->err, PH_EINVALID, "expected a number, -1 for no limit, or null");
    } else if (number == -1) {
        ph_api_put(call, key, "none");
    } else {
        json_object_set_new(call->arguments, key, json_sprintf("%lld", (long long)number));
    }
    return PH_OK;
}

static int set_quota(struct ph_api_call *call)
{
    int result = put_name(call);
    if (result == PH_OK) {
        result = ph_api_run(call, "quota set", NULL, NULL, NULL);
    }
    return result == PH_OK ? ph_api_no_content(call) : result;
}

/* {"count": 52, "size": 42}; what is left out stays as it is. */
int ph_api_quota_put(struct ph_api_call *call)
{
    if (!json_is_object(call->content) || json_object_size(call->content) == 0) {
        return ph_fail(call->err, PH_EINVALID, "expected {\"count\": ..., \"size\": ...}");
    }
    const char *name;
    json_t *value;
    json_object_foreach(call->content, name, value)
    {
        size_t at = 0;
        while (at < PART_COUNT && strcmp(parts[at].part, name) != 0) {
            at++;
        }
        int result = at == PART_COUNT
                         ? ph_fail(call->err, PH_EINVALID, "expected count or size, found %.60s", name)
                         : put_limit(call, parts[at].key, value);
        if (result != PH_OK) {
            return result;
        }
    }
    return set_quota(call);
}

/* ---- count or size alone ---- */

static int find_part(struct ph_api_call *call, size_t *out_at)
{
    struct ph_bytes part = ph_api_path_value(call, "part");
    for (*out_at = 0; *out_at < PART_COUNT; (*out_at)++) {
        if (ph_bytes_eq(part, ph_bytes_str(parts[*out_at].part))) {
            return PH_OK;
        }
    }
    return ph_fail(call->err, PH_ENOTFOUND, "expected count or size in the path");
}

int ph_api_quota_part_get(struct ph_api_call *call)
{
    size_t at = 0;
    json_t *details = NULL;
    int result = find_part(call, &at);
    if (result == PH_OK) {
        result = read_limits(call, &details);
    }
    if (result == PH_OK) {
        const char *scope = ph_api_path_value(call, "name").len == 0 ? "global"
                            : is_of_users(call)                      ? "user"
                                                                     : "domain";
        json_t *value = json_object_get(json_object_get(details, scope), parts[at].part);
        result =
            json_is_null(value) ? ph_api_no_content(call) : ph_api_json(call, PH_HTTP_OK, json_incref(value));
    }
    json_decref(details);
    return result;
}

static int set_part(struct ph_api_call *call, const json_t *value)
{
    size_t at = 0;
    int result = find_part(call, &at);
    if (result == PH_OK) {
        result = put_limit(call, parts[at].key, value);
    }
    return result == PH_OK ? set_quota(call) : result;
}

int ph_api_quota_part_put(struct ph_api_call *call)
{
    return set_part(call, call->content);
}

int ph_api_quota_part_delete(struct ph_api_call *call)
{
    json_t *nothing = json_null();
    return set_part(call, nothing);
}

/* ---- Many ---- */

static bool take_ratio(const struct ph_api_call *call, enum ph_api_parameter parameter, double *out_ratio)
{
    const char *text = call->parameters[parameter];
    char *end = NULL;
    if (text != NULL) {
        *out_ratio = strtod(text, &end);
    }
    return text == NULL || (end != text && *end == '\0' && *out_ratio >= 0);
}

/* What is set, by whom it is set for: one statement, however many users are listed. */
static int keep_limits(struct ph_api_call *call, const json_t *item, void *ctx)
{
    (void)call;
    json_object_set_new(ctx, json_string_value(json_object_get(item, "name")), json_deep_copy(item));
    return PH_OK;
}

static json_t *set_limits(const json_t *all, const char *name)
{
    const json_t *limits = json_object_get(all, name);
    json_t *quota = json_object();
    for (size_t i = 0; i < PART_COUNT; i++) {
        const json_t *value = json_object_get(limits, parts[i].key);
        bool is_default = json_is_string(value) && strcmp(json_string_value(value), "default") == 0;
        json_object_set_new(quota, parts[i].part, limit_of(is_default ? NULL : value));
    }
    return quota;
}

static json_t *user_quota(struct ph_api_call *call, const json_t *shown)
{
    double min = 0;
    double max = 1e18;
    (void)take_ratio(call, PH_API_MIN_RATIO, &min); /* checked before */
    (void)take_ratio(call, PH_API_MAX_RATIO, &max);
    double highest = highest_ratio(shown);
    if (highest < min || highest > max) {
        return NULL;
    }
    const char *user = json_string_value(json_object_get(shown, "user"));
    const char *at = strrchr(user, '@'); /* James can store users without a domain */
    json_t *details =
        json_pack("{s:o, s:o, s:o}", "global", set_limits(call->own, "all"), "domain",
                  set_limits(call->own, at == NULL ? "" : at + 1), "user", set_limits(call->own, user));
    put_occupation(details, shown);
    return json_pack("{s:s, s:o}", "username", user, "detail", details);
}

int ph_api_quota_users(struct ph_api_call *call)
{
    double ignored = 0;
    if (!take_ratio(call, PH_API_MIN_RATIO, &ignored) || !take_ratio(call, PH_API_MAX_RATIO, &ignored)) {
        return ph_fail(call->err, PH_EINVALID, "expected a ratio such as 0.8");
    }
    json_t *limits = json_object();
    int result = ph_api_run(call, "quota list", keep_limits, limits, NULL);
    if (call->parameters[PH_API_DOMAIN] != NULL) {
        ph_api_put(call, "name", call->parameters[PH_API_DOMAIN]);
    }
    call->own = limits;
    result = result == PH_OK ? ph_api_list(call, "quota show", user_quota) : result;
    call->own = NULL;
    json_decref(limits);
    return result;
}
