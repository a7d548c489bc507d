/* SPDX-License-Identifier: Apache-2.0 */
/* The outbound queue under James's /mailQueues routes. There is one queue, named as in James: "outgoing". */
#include "api/api-private.h"
#include "base/local.h"

#define QUEUE_NAME "outgoing"

/* Checks the queue's name and removes it from the operation's arguments. */
static int take_queue(struct ph_api_call *call)
{
    json_object_del(call->arguments, "queue");
    if (!ph_bytes_eq(ph_api_path_value(call, "queue"), PH_BYTES(QUEUE_NAME))) {
        return ph_fail(call->err, PH_ENOTFOUND, "no such queue; the only queue is " QUEUE_NAME);
    }
    return PH_OK;
}

static int find_action(struct ph_api_call *call, const char **out_operation)
{
    const char *action = call->parameters[PH_API_ACTION];
    if (action == NULL ||
        (strcmp(action, "retry") != 0 && strcmp(action, "hold") != 0 && strcmp(action, "release") != 0)) {
        return ph_fail(call->err, PH_EINVALID, "action: expected retry, hold or release");
    }
    *out_operation = ph_arena_printf(&call->arena, "queue %s", action);
    return PH_OK;
}

/* ---- Reading ---- */

static json_t *delivery_of(const json_t *recipient)
{
    return json_pack("{s:O, s:O, s:O, s:O, s:O}", "recipient", json_object_get(recipient, "address"), "state",
                     json_object_get(recipient, "state"), "status", json_object_get(recipient, "status"),
                     "remoteHost", json_object_get(recipient, "remote_host"), "reply",
                     json_object_get(recipient, "reply"));
}

static json_t *mail_of(struct ph_api_call *call, const json_t *item)
{
    const json_t *recipients = json_object_get(item, "recipients");
    json_t *pending = json_array();
    json_t *deliveries = json_array();
    (void)call;
    for (size_t i = 0; i < json_array_size(recipients); i++) {
        const json_t *recipient = json_array_get(recipients, i);
        json_array_append_new(deliveries, delivery_of(recipient));
        if (strcmp(json_string_value(json_object_get(recipient, "state")), "pending") == 0) {
            json_array_append(pending, json_object_get(recipient, "address"));
        }
    }
    return json_pack("{s:O, s:O, s:o, s:O, s:O, s:O, s:O, s:O, s:O, s:O, s:o, s:O*, s:O*, s:O*, s:O*, s:O*}",
                     "name", json_object_get(item, "id"), "sender", json_object_get(item, "sender"),
                     "recipients", pending, "nextDelivery", json_object_get(item, "next_attempt"), "state",
                     json_object_get(item, "state"), "size", json_object_get(item, "size"), "queuedDate",
                     json_object_get(item, "queued"), "attempts", json_object_get(item, "attempts"), "user",
                     json_object_get(item, "user"), "server", json_object_get(item, "server"), "deliveries",
                     deliveries, "header", json_object_get(item, "header"), "hold",
                     json_object_get(item, "hold"), "holdReason", json_object_get(item, "hold_reason"),
                     "trace", json_object_get(item, "trace"), "owner", json_object_get(item, "owner"));
}

int ph_api_queues(struct ph_api_call *call)
{
    return ph_api_json(call, PH_HTTP_OK, json_pack("[s]", QUEUE_NAME));
}

int ph_api_queue_get(struct ph_api_call *call)
{
    json_auto_t *total = NULL;
    const int result = take_queue(call);
    json_object_set_new(call->arguments, "count", json_true());
    PH_TRY(result);
    PH_TRY(ph_api_run(call, "queue list", NULL, NULL, &total));
    return ph_api_json(call, PH_HTTP_OK,
                       json_pack("{s:s, s:O, s:O}", "name", QUEUE_NAME, "size",
                                 json_object_get(total, "messages"), "bytes",
                                 json_object_get(total, "bytes")));
}

int ph_api_queue_mails(struct ph_api_call *call)
{
    int result = take_queue(call);
    if (call->parameters[PH_API_AFTER] != NULL) {
        ph_api_put(call, "after", call->parameters[PH_API_AFTER]);
    }
    if (call->parameters[PH_API_LIMIT] == NULL) {
        call->parameters[PH_API_LIMIT] = "100"; /* James's default */
    }
    return result == PH_OK ? ph_api_list(call, "queue list", mail_of) : result;
}

int ph_api_queue_mail_get(struct ph_api_call *call)
{
    json_auto_t *item = NULL;
    PH_TRY(take_queue(call));
    PH_TRY(ph_api_run(call, "queue show", NULL, NULL, &item));
    return ph_api_json(call, PH_HTTP_OK, mail_of(call, item));
}

/* ---- Changing ---- */

static int submit_for_selection(struct ph_api_call *call, const char *operation)
{
    const int result = take_queue(call);
    if (json_object_size(call->arguments) == 0) { /* neither a name nor a filter */
        json_object_set_new(call->arguments, "all", json_true());
    }
    return result == PH_OK ? ph_api_submit(call, operation) : result;
}

int ph_api_queue_mails_delete(struct ph_api_call *call)
{
    return submit_for_selection(call, "queue delete");
}

int ph_api_queue_mails_act(struct ph_api_call *call)
{
    const char *operation = NULL;
    PH_TRY(find_action(call, &operation));
    return submit_for_selection(call, operation);
}

int ph_api_queue_flush(struct ph_api_call *call)
{
    int result = take_queue(call);
    if (result == PH_OK &&
        (!ph_api_flag(call, PH_API_DELAYED) || !json_is_false(json_object_get(call->content, "delayed")))) {
        result = ph_fail(call->err, PH_EINVALID, "expected ?delayed=true and the body {\"delayed\": false}");
    }
    json_object_set_new(call->arguments, "all", json_true());
    result = result == PH_OK ? ph_api_run(call, "queue retry", NULL, NULL, NULL) : result;
    return result == PH_OK ? ph_api_no_content(call) : result;
}

static int run_for_one(struct ph_api_call *call, const char *operation)
{
    PH_TRY(take_queue(call));
    PH_TRY(ph_api_run(call, operation, NULL, NULL, NULL));
    return ph_api_no_content(call);
}

int ph_api_queue_mail_delete(struct ph_api_call *call)
{
    return run_for_one(call, "queue delete");
}

int ph_api_queue_mail_act(struct ph_api_call *call)
{
    const char *operation = NULL;
    PH_TRY(find_action(call, &operation));
    return run_for_one(call, operation);
}
