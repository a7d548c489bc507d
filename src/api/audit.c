/* SPDX-License-Identifier: Apache-2.0 */
/* The audit log and the lockouts. */
#include "admin/audit/audit.h"

#include "api/api-private.h"

static json_t *as_listed(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_deep_copy(item);
}

int ph_api_audit(struct ph_api_call *call)
{
    static const enum ph_api_parameter filters[] = {
        PH_API_AFTER, PH_API_USER, PH_API_ACTOR, PH_API_OPERATION, PH_API_TYPE, PH_API_SINCE, PH_API_UNTIL};
    for (size_t i = 0; i < sizeof filters / sizeof filters[0]; i++) {
        if (call->parameters[filters[i]] != NULL) {
            ph_api_put(call, ph_api_parameters[filters[i]].name, call->parameters[filters[i]]);
        }
    }
    if (call->parameters[PH_API_LIMIT] == NULL) {
        call->parameters[PH_API_LIMIT] = "100";
    }
    return ph_api_list(call, "audit", as_listed);
}

int ph_api_lockouts(struct ph_api_call *call)
{
    return ph_api_list(call, "lockout list", as_listed);
}

int ph_api_lockouts_clear(struct ph_api_call *call)
{
    if (call->path.count == 0) {
        json_object_set_new(call->arguments, "all", json_true());
    }
    const int result = ph_api_run(call, "lockout clear", NULL, NULL, NULL);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

void ph_api_audit_request(const struct ph_api_call *call, int result)
{
    if (call->actor == NULL) {
        return;
    }
    json_t *operation = json_sprintf("%s %s", call->route->method, call->route->path);
    json_t *arguments = json_object();
    for (size_t i = 0; i < call->path.count; i++) {
        const struct ph_bytes name = call->path.values[i].name;
        const struct ph_bytes value = call->path.values[i].value;
        json_object_setn_new(arguments, (const char *)name.ptr, name.len,
                             json_stringn((const char *)value.ptr, value.len));
    }
    const struct ph_by by = {.protocol = "api", .peer = &call->request->peer};
    const struct ph_admin_request request = {
        .operation = json_string_value(operation), .arguments = arguments, .by = &by, .actor = call->actor};
    const bool is_read = strcmp(call->route->method, "GET") == 0;
    ph_audit_record(call->api->admin, &request, is_read ? PH_AUDIT_READ : PH_AUDIT_CHANGE, result);
    json_decref(arguments);
    json_decref(operation);
}
