/* SPDX-License-Identifier: Apache-2.0 */
/* A user's Sieve scripts. James has only the PUT route. */
#include "api/api-private.h"

/* Passes a flag on as the argument KEY. Like James, it accepts only true and false as values. */
static int put_flag(struct ph_api_call *call, enum ph_api_parameter parameter, const char *key)
{
    const char *text = call->parameters[parameter];
    const struct ph_bytes value = ph_bytes_trim(ph_bytes_str(text));
    if (text == NULL || ph_bytes_ieq(value, PH_BYTES("false"))) {
        return PH_OK;
    }
    if (value.len > 0 && !ph_bytes_ieq(value, PH_BYTES("true"))) {
        return ph_fail(call->err, PH_EINVALID, "%s: expected true or false",
                       ph_api_parameters[parameter].name);
    }
    json_object_set_new(call->arguments, key, json_true());
    return PH_OK;
}

static void put_text(struct ph_api_call *call, enum ph_api_parameter parameter)
{
    if (call->parameters[parameter] != NULL) {
        ph_api_put(call, ph_api_parameters[parameter].name, call->parameters[parameter]);
    }
}

static int run_without_answer(struct ph_api_call *call, const char *operation)
{
    int result = ph_api_run(call, operation, NULL, NULL, NULL);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

static json_t *copy_item(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_deep_copy(item);
}

int ph_api_sieve_list(struct ph_api_call *call)
{
    return ph_api_list(call, "sieve list", copy_item);
}

int ph_api_sieve_get(struct ph_api_call *call)
{
    int result = ph_api_run(call, "sieve get", NULL, NULL, NULL);
    if (result == PH_OK) {
        call->response->status = PH_HTTP_OK;
        call->response->type = "application/sieve";
        ph_http_response_add(call->response, "Content-Disposition", "attachment; filename=\"script.sieve\"");
    }
    return result;
}

int ph_api_sieve_put(struct ph_api_call *call)
{
    int result = put_flag(call, PH_API_ACTIVATE, "activate");
    result = result == PH_OK ? put_flag(call, PH_API_DRY_RUN, "dry-run") : result;
    result = result == PH_OK ? ph_api_run_with_body(call, "sieve put", NULL) : result;
    return result == PH_OK ? ph_api_no_content(call) : result;
}

int ph_api_sieve_delete(struct ph_api_call *call)
{
    return run_without_answer(call, "sieve delete");
}

int ph_api_sieve_activate(struct ph_api_call *call)
{
    return run_without_answer(call, "sieve activate");
}

int ph_api_sieve_deactivate(struct ph_api_call *call)
{
    return run_without_answer(call, "sieve deactivate");
}

int ph_api_sieve_test(struct ph_api_call *call)
{
    json_t *trace = NULL;
    if (call->parameters[PH_API_MAIL_FROM] != NULL) {
        ph_api_put(call, "sender", call->parameters[PH_API_MAIL_FROM]);
    }
    if (call->parameters[PH_API_RCPT_TO] != NULL) {
        ph_api_put(call, "recipient", call->parameters[PH_API_RCPT_TO]);
    }
    int result = ph_api_run_with_body(call, "sieve test", &trace);
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, trace) : result;
}

int ph_api_sieve_apply(struct ph_api_call *call)
{
    put_text(call, PH_API_MAILBOX);
    int result = put_flag(call, PH_API_DRY_RUN, "dry-run");
    result = result == PH_OK ? put_flag(call, PH_API_DISCARD, "discard") : result;
    return result == PH_OK ? ph_api_submit(call, "sieve apply") : result;
}
