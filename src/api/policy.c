/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of the mail policy. */
#include "api/api-private.h"

/* The only member of a PUT's body, by the route's operation. The others have no body. */
static const char *member_of(const char *operation)
{
    static const char *const members[][2] = {
        {"sender block", "action"}, {"policy set", "value"}, {"retention set", "days"}, {"route add", "hop"}};
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        if (strcmp(members[i][0], operation) == 0) {
            return members[i][1];
        }
    }
    return NULL;
}

/* Returns whether a scope was given. */
static bool put_scope(struct ph_api_call *call)
{
    const char *user = call->parameters[PH_API_USER];
    const char *domain = call->parameters[PH_API_DOMAIN];
    if (user != NULL) {
        ph_api_put(call, "user", user);
    }
    if (domain != NULL) {
        ph_api_put(call, "domain", domain);
    }
    return user != NULL || domain != NULL;
}

static json_t *copy_item(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_deep_copy(item);
}

int ph_api_rules(struct ph_api_call *call)
{
    json_object_set_new(call->arguments, "all", json_boolean(!put_scope(call)));
    return ph_api_list(call, call->route->operation, copy_item);
}

static int change(struct ph_api_call *call, const char *operation)
{
    json_t *answer = NULL;
    (void)put_scope(call);
    if (call->parameters[PH_API_MAILBOX] != NULL) {
        ph_api_put(call, "mailbox", call->parameters[PH_API_MAILBOX]);
    }
    if (ph_api_flag(call, PH_API_DRY_RUN)) {
        json_object_set_new(call->arguments, "dry-run", json_true());
    }
    const int result = ph_api_run(call, operation, NULL, NULL, &answer);
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, answer) : result;
}

int ph_api_rule_put(struct ph_api_call *call)
{
    const char *member = member_of(call->route->operation);
    if (member == NULL) {
        return change(call, call->route->operation);
    }
    /* Any other member could be a scope, and must not be ignored. */
    const char *value = json_string_value(json_object_get(call->content, member));
    if (value == NULL || json_object_size(call->content) != 1) {
        return ph_fail(call->err, PH_EINVALID, "expected an object with only the string \"%s\"", member);
    }
    if (strcmp(member, "action") != 0) {
        ph_api_put(call, member, value);
        return change(call, call->route->operation);
    }
    return strcmp(value, "block") == 0 || strcmp(value, "allow") == 0
               ? change(call, ph_arena_printf(&call->arena, "sender %s", value))
               : ph_fail(call->err, PH_EINVALID, "action: expected block or allow");
}

int ph_api_rule_delete(struct ph_api_call *call)
{
    return change(call, call->route->operation);
}

int ph_api_retention_apply(struct ph_api_call *call)
{
    return ph_api_submit(call, "retention apply");
}

int ph_api_route_test(struct ph_api_call *call)
{
    json_object_update(call->arguments, call->content);
    return ph_api_list(call, "route test", copy_item);
}
