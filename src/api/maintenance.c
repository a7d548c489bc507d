/* SPDX-License-Identifier: Apache-2.0 */
/* The maintenance tasks that this store can run. */
#include "admin/operations/run.h"
#include "api/api-private.h"

/* Returns whether `task submit` would accept the task, with the flag ARGUMENT unless that is NULL. */
static bool accepts(const struct ph_api_call *call, const char *task, const char *argument)
{
    struct ph_error ignored = {0};
    json_auto_t *arguments = argument == NULL ? json_object() : json_pack("{s:b}", argument, 1);
    const int result = ph_admin_rehearse(call->api->admin, task, arguments, &ignored);
    return result == PH_OK;
}

static json_t *flags_of(const struct ph_api_call *call, const char *task)
{
    static const struct {
        enum ph_api_parameter parameter;
        const char *argument;
    } flags[] = {{PH_API_DRY_RUN, "dry-run"}, {PH_API_REPAIR, "repair"}, {PH_API_FULL, "full"}};
    json_t *names = json_array();
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        if (accepts(call, task, flags[i].argument)) {
            json_array_append_new(names, json_string(ph_api_parameters[flags[i].parameter].name));
        }
    }
    return names;
}

int ph_api_task_types(struct ph_api_call *call)
{
    static const char *const tasks[] = {
        "check",
        "fix-pop3-inconsistencies",
        "solve-mailbox-inconsistencies",
        "solve-message-inconsistencies",
        "recompute-counters",
        "recompute-quotas",
        "denormalize-metadata",
        "remove-orphaned-content",
        "erase",
        "index rebuild",
    };
    json_t *types = json_array();
    for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
        if (accepts(call, tasks[i], NULL)) {
            json_array_append_new(
                types, json_pack("{s:s, s:o}", "task", tasks[i], "flags", flags_of(call, tasks[i])));
        }
    }
    return ph_api_json(call, PH_HTTP_OK, types);
}
