/* SPDX-License-Identifier: Apache-2.0 */
/* Handlers for routes that only pass a request to their operation. */
#include "api/api-private.h"

int ph_api_operation_result(struct ph_api_call *call)
{
    struct ph_bytes statuses = ph_bytes_str(call->route->statuses);
    uint64_t status = 0;
    (void)ph_bytes_to_u64(ph_bytes_next_word(&statuses), &status);
    if (status == PH_HTTP_NO_CONTENT) {
        return ph_api_run_repeatable(call, call->route->operation, PH_OK);
    }
    json_t *answer = NULL;
    const int result = ph_api_run(call, call->route->operation, NULL, NULL, &answer);
    return result == PH_OK ? ph_api_json(call, (unsigned)status, answer) : result;
}

int ph_api_run_repeatable(struct ph_api_call *call, const char *operation, int harmless)
{
    const int result = ph_api_run(call, operation, NULL, NULL, NULL);
    if (result != PH_OK && result != harmless) {
        return result;
    }
    *call->err = (struct ph_error){0};
    return ph_api_no_content(call);
}

int ph_api_operation_repeatable(struct ph_api_call *call)
{
    const bool is_removal = strcmp(call->route->method, "DELETE") == 0;
    return ph_api_run_repeatable(call, call->route->operation, is_removal ? PH_ENOTFOUND : PH_ECONFLICT);
}

static json_t *as_listed(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_deep_copy(item);
}

int ph_api_operation_items(struct ph_api_call *call)
{
    return ph_api_list(call, call->route->operation, as_listed);
}

int ph_api_operation_task(struct ph_api_call *call)
{
    return ph_api_submit(call, call->route->operation);
}
