/* SPDX-License-Identifier: Apache-2.0 */
/* The audit log. */
#include "admin/audit/audit.h"

#include "api/api-private.h"
#include "base/json.h"

int ph_api_audit(struct ph_api_call *call)
{
    if (call->parameters[PH_API_LIMIT] == NULL) {
        call->parameters[PH_API_LIMIT] = "100";
    }
    return ph_api_operation_items(call);
}

void ph_api_audit_request(const struct ph_api_call *call, int result)
{
    if (call->actor == NULL) {
        return;
    }
    json_auto_t *operation = json_sprintf("%s %s", call->route->method, call->route->path);
    json_auto_t *arguments = json_object();
    for (size_t i = 0; i < call->path.count; i++) {
        const struct ph_bytes name = call->path.values[i].name;
        const struct ph_bytes value = call->path.values[i].value;
        json_object_setn_new(arguments, (const char *)name.ptr, name.len, ph_json_string(value));
    }
    const struct ph_by by = {.protocol = "api", .peer = &call->request->peer};
    const struct ph_admin_request request = {
        .operation = json_string_value(operation), .arguments = arguments, .by = &by, .actor = call->actor};
    const bool is_read = strcmp(call->route->method, "GET") == 0;
    ph_audit_record(call->api->admin, &request, is_read ? PH_AUDIT_READ : PH_AUDIT_CHANGE, result);
}
