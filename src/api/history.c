/* SPDX-License-Identifier: Apache-2.0 */
/* The message history: of one user, and as a trace of messages. */
#include "admin/health/peers.h"
#include "admin/operations/scheduler/tasks.h"
#include "api/api-private.h"

/* Keeps the operation from asking other servers. The response names this process, so that a server knows if it asked itself. */
static void keep_local(struct ph_api_call *call)
{
    const struct ph_tasks *tasks = call->api->admin->tasks;
    json_object_set_new(call->arguments, "here", json_true());
    if (tasks != NULL) {
        char *process = ph_arena_alloc(&call->arena, PH_UUID_TEXT_LEN + 1);
        ph_uuid_format(ph_tasks_process(tasks), process);
        ph_http_response_add(call->response, PH_PEER_PROCESS, process);
    }
}

struct newest {
    json_t *events; /* the latest ones, with the newest at the end */
    size_t max;
};

static int keep_newest(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct newest *newest = ctx;
    (void)call;
    json_array_append_new(newest->events, json_deep_copy(item));
    if (json_array_size(newest->events) >= 2 * newest->max) {
        json_t *kept = json_array();
        for (size_t i = newest->max; i < json_array_size(newest->events); i++) {
            json_array_append(kept, json_array_get(newest->events, i));
        }
        json_decref(newest->events);
        newest->events = kept;
    }
    return PH_OK;
}

static int list_newest(struct ph_api_call *call)
{
    enum { AT_ONCE_MAX = 10000 };
    uint64_t offset;
    uint64_t limit;
    int result = ph_api_number(call, PH_API_OFFSET, 0, &offset);
    if (result == PH_OK) {
        result = ph_api_number(call, PH_API_LIMIT, AT_ONCE_MAX, &limit);
    }
    if (result == PH_OK && (offset > AT_ONCE_MAX || limit > AT_ONCE_MAX)) {
        result = ph_fail(call->err, PH_EINVALID, "newest: offset and limit must not exceed %d", AT_ONCE_MAX);
    }
    if (result != PH_OK) {
        return result;
    }
    struct newest newest = {json_array(), (size_t)(offset + limit) + 1};
    json_t *list = json_array();
    result = ph_api_run(call, "history", keep_newest, &newest, NULL);
    size_t count = json_array_size(newest.events);
    for (size_t i = (size_t)offset; i < count && i - offset < limit; i++) {
        json_array_append(list, json_array_get(newest.events, count - 1 - i));
    }
    json_decref(newest.events);
    if (result != PH_OK) {
        json_decref(list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, list);
}

int ph_api_history(struct ph_api_call *call)
{
    if (ph_api_flag(call, PH_API_HERE)) {
        keep_local(call);
    }
    return ph_api_flag(call, PH_API_NEWEST) ? list_newest(call) : ph_api_operation_items(call);
}

int ph_api_trace(struct ph_api_call *call)
{
    if (ph_api_flag(call, PH_API_HERE)) {
        keep_local(call);
    }
    return ph_api_operation_result(call);
}

int ph_api_trace_matches(struct ph_api_call *call)
{
    keep_local(call);
    return ph_api_operation_items(call);
}

int ph_api_trace_events(struct ph_api_call *call)
{
    ph_api_put_bytes(call, "ids", ph_bytes_str(call->parameters[PH_API_MESSAGE]));
    keep_local(call);
    return ph_api_operation_items(call);
}
