/* SPDX-License-Identifier: Apache-2.0 */
/* A user's attributes, suspension, name and tokens. */
#include "api/api-private.h"

static int run(struct ph_api_call *call, const char *operation)
{
    const int result = ph_api_run(call, operation, NULL, NULL, NULL);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

int ph_api_user_account(struct ph_api_call *call)
{
    json_t *account = NULL;
    const int result = ph_api_run(call, "user show", NULL, NULL, &account);
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, account) : result;
}

int ph_api_user_display_name(struct ph_api_call *call)
{
    if (call->parameters[PH_API_DISPLAY_NAME] != NULL) {
        ph_api_put(call, "display-name", call->parameters[PH_API_DISPLAY_NAME]);
    }
    return run(call, "user set");
}

int ph_api_user_suspend(struct ph_api_call *call)
{
    return run(call, "user suspend");
}

int ph_api_user_resume(struct ph_api_call *call)
{
    return run(call, "user resume");
}

int ph_api_user_rename(struct ph_api_call *call)
{
    json_object_set_new(call->arguments, "no-alias", json_boolean(ph_api_flag(call, PH_API_NO_ALIAS)));
    return run(call, "user rename");
}

int ph_api_user_revoke_tokens(struct ph_api_call *call)
{
    return run(call, "user revoke-tokens");
}

int ph_api_shared_mailbox_put(struct ph_api_call *call)
{
    return run(call, "shared-mailbox create");
}

int ph_api_user_login(struct ph_api_call *call)
{
    static const char *const names[][2] = {
        {"protocols", "protocols"}, {"networks", "networks"}, {"oidcSubject", "oidc-subject"}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        json_t *value = json_object_get(call->content, names[i][0]);
        if (value != NULL) {
            json_object_set(call->arguments, names[i][1], value);
        }
    }
    return run(call, "user set");
}

static int run_departure(struct ph_api_call *call, const char *operation)
{
    json_t *removed = NULL;
    json_object_set_new(call->arguments, "dry-run", json_boolean(ph_api_flag(call, PH_API_DRY_RUN)));
    const int result = ph_api_run(call, operation, NULL, NULL, &removed);
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, removed) : result;
}

int ph_api_user_leave(struct ph_api_call *call)
{
    if (call->parameters[PH_API_FORWARD] != NULL) {
        ph_api_put(call, "forward", call->parameters[PH_API_FORWARD]);
    }
    if (ph_api_flag(call, PH_API_FORCE)) {
        json_object_set_new(call->arguments, "force", json_true());
    }
    return run_departure(call, "user leave");
}

int ph_api_user_lockdown(struct ph_api_call *call)
{
    return run_departure(call, "user lockdown");
}
