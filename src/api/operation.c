/* SPDX-License-Identifier: Apache-2.0 */
/* Handlers for routes that only pass a request to their operation. */
#include "admin/operations/declaration.h"
#include "api/api-private.h"

/* Numbers become strings, as on the command line. */
static int put_member(struct ph_api_call *call, const char *name, json_t *value)
{
    if (json_object_get(call->arguments, name) != NULL) {
        return ph_fail(call->err, PH_EINVALID, "%.60s is given twice", name);
    }
    json_object_set_new(call->arguments, name,
                        json_is_integer(value) ? json_sprintf("%lld", (long long)json_integer_value(value))
                                               : json_incref(value));
    return PH_OK;
}

static int put_arguments(struct ph_api_call *call)
{
    for (unsigned i = 0; i < PH_API_PARAMETER_COUNT; i++) {
        const char *name = i == PH_API_DRY_RUN ? "dry-run" : ph_api_parameters[i].name;
        if (call->parameters[i] == NULL || i == PH_API_LIMIT || i == PH_API_OFFSET) {
            continue;
        }
        if (strcmp(ph_api_parameters[i].type, "flag") == 0) {
            json_object_set_new(call->arguments, name, json_boolean(ph_api_flag(call, i)));
        } else {
            ph_api_put(call, name, call->parameters[i]);
        }
    }
    if (call->content != NULL && !json_is_object(call->content)) {
        return ph_fail(call->err, PH_EINVALID, "expected a JSON object");
    }
    const struct ph_op_declaration *declaration = ph_op_declaration(call->route->operation);
    int result = PH_OK;
    for (void *at = json_object_iter(call->content); result == PH_OK && at != NULL;
         at = json_object_iter_next(call->content, at)) {
        const char *name = json_object_iter_key(at);
        result = ph_op_argument(declaration, name) == PH_OP_ARGUMENT_UNDECLARED
                     ? ph_fail(call->err, PH_EINVALID, "unknown member: %.60s", name)
                     : put_member(call, name, json_object_iter_value(at));
    }
    return result;
}

int ph_api_operation_result(struct ph_api_call *call)
{
    json_t *answer = NULL;
    int result = put_arguments(call);
    result = result == PH_OK ? ph_api_run(call, call->route->operation, NULL, NULL, &answer) : result;
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, answer) : result;
}

/* A long operation reports its progress between its items. */
static json_t *as_listed(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_object_get(item, "progress") == NULL ? json_deep_copy(item) : NULL;
}

int ph_api_operation_items(struct ph_api_call *call)
{
    const int result = put_arguments(call);
    return result == PH_OK ? ph_api_list(call, call->route->operation, as_listed) : result;
}

int ph_api_operation_task(struct ph_api_call *call)
{
    const int result = put_arguments(call);
    return result == PH_OK ? ph_api_submit(call, call->route->operation) : result;
}
