/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 9425: the limits of the account, as far as there are any. */
#include "mailbox/user/quota.h"

#include <xxhash.h>

#include "jmap/core/query.h"
#include "jmap/methods.h"

#define OCTETS "octets"
#define MESSAGES "messages"

static void add(json_t *list, const char *id, const char *type, uint64_t used, uint64_t max)
{
    if (max != PH_QUOTA_UNLIMITED) {
        json_array_append_new(list, json_pack("{s:s, s:s, s:I, s:I, s:s, s:s, s:[s], s:n, s:n, s:n}", "id",
                                              id, "resourceType", type, "used", (json_int_t)used, "hardLimit",
                                              (json_int_t)max, "scope", "account", "name", id, "types",
                                              "Mail", "warnLimit", "softLimit", "description"));
    }
}

/* The caller releases *OUT_ALL. */
static int read_all(struct ph_jmap_call *call, json_t **out_all, const char **out_state)
{
    struct ph_jmap_request *request = call->request;
    struct ph_quota quota;
    int result =
        ph_quota_get(request->jmap->mailboxes, &request->access, request->access.user, &quota, call->err);
    if (result != PH_OK) {
        return result;
    }
    *out_all = json_array();
    add(*out_all, OCTETS, "octets", quota.usage.octets, quota.max[PH_QUOTA_OCTETS]);
    add(*out_all, MESSAGES, "count", quota.usage.messages, quota.max[PH_QUOTA_MESSAGES]);
    *out_state =
        ph_arena_printf(&call->arena, "%016llx", (unsigned long long)XXH3_64bits(&quota, sizeof quota));
    return PH_OK;
}

int ph_jmap_quota_get(struct ph_jmap_call *call)
{
    json_t *all;
    const char *state;
    int result = read_all(call, &all, &state);
    return result == PH_OK ? ph_jmap_answer_get(call, state, all) : result;
}

static bool has_id(const json_t *all, const char *id)
{
    size_t index;
    json_t *one;
    json_array_foreach(all, index, one)
    {
        if (strcmp(json_string_value(json_object_get(one, "id")), id) == 0) {
            return true;
        }
    }
    return false;
}

/* There are two at most, so whatever they were, all that is there may have changed. */
int ph_jmap_quota_changes(struct ph_jmap_call *call)
{
    static const char *const ids[] = {OCTETS, MESSAGES};
    const char *since;
    const char *state;
    json_t *all;
    int result = ph_jmap_string(call, "sinceState", &since);
    if (result == PH_OK && since == NULL) {
        result = ph_jmap_refuse(call, "invalidArguments", "sinceState is missing");
    }
    result = result == PH_OK ? read_all(call, &all, &state) : result;
    if (result != PH_OK) {
        return result;
    }
    json_t *updated = json_array();
    json_t *destroyed = json_array();
    for (size_t i = 0; strcmp(since, state) != 0 && i < sizeof ids / sizeof ids[0]; i++) {
        json_array_append_new(has_id(all, ids[i]) ? updated : destroyed, json_string(ids[i]));
    }
    json_decref(all);
    json_object_set_new(call->answer, "oldState", json_string(since));
    json_object_set_new(call->answer, "newState", json_string(state));
    json_object_set_new(call->answer, "hasMoreChanges", json_false());
    json_object_set_new(call->answer, "created", json_array());
    json_object_set_new(call->answer, "updated", updated);
    json_object_set_new(call->answer, "destroyed", destroyed);
    json_object_set_new(call->answer, "updatedProperties", json_null());
    return PH_OK;
}

static int check_condition(struct ph_jmap_call *call, const char *name, const json_t *value, void *ctx)
{
    (void)ctx;
    bool is_known = strcmp(name, "name") == 0 || strcmp(name, "scope") == 0 ||
                    strcmp(name, "resourceType") == 0 || strcmp(name, "type") == 0;
    return !is_known ? ph_jmap_refuse(call, "unsupportedFilter", "filter: unsupported condition %.60s", name)
           : !json_is_string(value)
               ? ph_jmap_refuse(call, "invalidArguments", "filter: %.60s must be a string", name)
               : PH_OK;
}

static enum ph_jmap_match judge(const json_t *conditions, void *ctx)
{
    const json_t *quota = ctx;
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)conditions, name, value)
    {
        const char *wanted = json_string_value(value);
        const json_t *has = strcmp(name, "type") == 0 ? json_array_get(json_object_get(quota, "types"), 0)
                                                      : json_object_get(quota, name);
        bool does = strcmp(name, "name") == 0 ? strstr(json_string_value(has), wanted) != NULL
                                              : strcmp(json_string_value(has), wanted) == 0;
        if (!does) {
            return PH_JMAP_NO;
        }
    }
    return PH_JMAP_YES;
}

/* In the order of their names, or the other way round. */
int ph_jmap_quota_query(struct ph_jmap_call *call)
{
    json_t *filter;
    json_t *sort;
    json_t *all;
    const char *state;
    bool wants_total;
    json_int_t position;
    json_int_t limit;
    int result = ph_jmap_object(call, "filter", &filter);
    result = result == PH_OK ? ph_jmap_check_filter(call, filter, check_condition, NULL) : result;
    result = result == PH_OK ? ph_jmap_array(call, "sort", &sort) : result;
    result = result == PH_OK ? ph_jmap_bool(call, "calculateTotal", &wants_total) : result;
    result = result == PH_OK ? ph_jmap_int(call, "position", -10, 0, &position) : result;
    result = result == PH_OK ? ph_jmap_int(call, "limit", 0, 10, &limit) : result;
    result = result == PH_OK ? read_all(call, &all, &state) : result;
    if (result != PH_OK) {
        return result;
    }
    bool is_descending = json_is_false(json_object_get(json_array_get(sort, 0), "isAscending"));
    json_t *ids = json_array();
    json_t *found = json_array();
    size_t index;
    json_t *one;
    json_array_foreach(all, index, one)
    {
        if (ph_jmap_filter_judge(filter, judge, one) == PH_JMAP_YES) {
            json_array_insert(found, is_descending ? json_array_size(found) : 0, json_object_get(one, "id"));
        }
    }
    json_int_t count = (json_int_t)json_array_size(found);
    position = position < 0 ? (position + count < 0 ? 0 : position + count) : position;
    for (json_int_t i = position; i < count && i - position < limit; i++) {
        json_array_append(ids, json_array_get(found, (size_t)i));
    }
    json_object_set_new(call->answer, "queryState", json_string(state));
    json_object_set_new(call->answer, "canCalculateChanges", json_false());
    json_object_set_new(call->answer, "position", json_integer(position));
    json_object_set_new(call->answer, "ids", ids);
    if (wants_total) {
        json_object_set_new(call->answer, "total", json_integer(count));
    }
    json_decref(found);
    json_decref(all);
    return PH_OK;
}

int ph_jmap_quota_query_changes(struct ph_jmap_call *call)
{
    return ph_jmap_refuse(call, "cannotCalculateChanges",
                          "cannot calculate the changes: run the query again");
}
