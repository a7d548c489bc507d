/* SPDX-License-Identifier: Apache-2.0 */
/* The sessions of named administrators, on top of api/sign_in.h. */
#include "account/ids.h"
#include "api/api-private.h"
#include "api/sso.h"
#include "auth/roles.h"
#include "base/local.h"

struct ph_page_call ph_api_page_call(struct ph_api_call *call, json_t *answer)
{
    return (struct ph_page_call){.admin = call->api->admin,
                                 .request = call->request,
                                 .page = PH_WEB_CONSOLE,
                                 .session_seconds = call->api->session_seconds,
                                 .session = &call->session,
                                 .arena = &call->arena,
                                 .body = call->content,
                                 .answer = answer,
                                 .err = call->err};
}

static const char *actor_of(struct ph_api_call *call)
{
    return ph_arena_printf(
        &call->arena, "admin:%s",
        ph_arena_strdup(&call->arena, ph_user_name(call->api->admin->accounts, call->session.user)));
}

static bool lacks_second_factor(const struct ph_api_call *call)
{
    return call->api->requires_second_factor && ph_id_is_set(call->session.user) &&
           call->session.via.len == 0;
}

int ph_api_authenticate_session(struct ph_api_call *call, struct ph_bytes token)
{
    const struct ph_page_call page = ph_api_page_call(call, NULL);
    struct ph_role role = {0};
    const int result = ph_page_authenticate(&page, token);
    if (result != PH_OK && result != PH_EDENIED) {
        return result;
    }
    if (result != PH_OK || !ph_role_get(page.admin->accounts, call->session.user, &call->arena, &role)) {
        return ph_fail(call->err, PH_EDENIED, "your session has ended; sign in again");
    }
    call->grant = role.grant;
    call->grant.scopes = (lacks_second_factor(call) ? 0 : role.grant.scopes) | PH_TOKEN_SIGNED_IN;
    call->role = role.name;
    call->actor = actor_of(call);
    return PH_OK;
}

/* Takes the reference to ANSWER. A refusal has the status DENIED. */
static int respond(struct ph_api_call *call, int result, json_t *answer, unsigned denied)
{
    ph_http_response_add(call->response, "Cache-Control", "no-store");
    if (result == PH_OK) {
        return ph_api_json(call, PH_HTTP_OK, answer);
    }
    if (result == PH_EDENIED || result == PH_ELIMIT) {
        ph_api_problem_with(call->response, result == PH_ELIMIT ? PH_HTTP_TOO_MANY_REQUESTS : denied,
                            call->err->text, answer);
        result = PH_OK;
    }
    if (call->response->status == PH_HTTP_UNAUTHORIZED) {
        ph_http_response_add(call->response, "WWW-Authenticate", "Bearer");
    }
    json_decref(answer);
    return result;
}

int ph_api_session(struct ph_api_call *call)
{
    json_t *answer = NULL;
    PH_TRY(ph_api_run(call, "session show", NULL, NULL, &answer));
    json_object_update_new(answer, json_pack("{s:s?, s:b}", "role", call->role, "secondFactorRequired",
                                             lacks_second_factor(call)));
    return ph_api_json(call, PH_HTTP_OK, answer);
}

/* Only a success is audited. Failures are in the log, like those of every login. */
static int sign_in(struct ph_api_call *call, ph_page_handler *handler)
{
    const struct ph_page_call page = ph_api_page_call(call, json_object());
    const int result = json_is_object(call->content)
                           ? handler(&page)
                           : ph_fail(call->err, PH_EINVALID, "expected a JSON object");
    call->actor = result == PH_OK ? actor_of(call) : NULL;
    if (result == PH_OK && lacks_second_factor(call)) {
        json_object_set_new(page.answer, "secondFactorRequired", json_true());
    }
    return respond(call, result, page.answer, PH_HTTP_UNAUTHORIZED);
}

int ph_api_sign_in(struct ph_api_call *call)
{
    return sign_in(call, ph_page_sign_in);
}

int ph_api_sso_finish(struct ph_api_call *call)
{
    return sign_in(call, ph_page_sso_finish);
}

int ph_api_sign_out(struct ph_api_call *call)
{
    const struct ph_page_call page = ph_api_page_call(call, NULL);
    PH_TRY(ph_page_sign_out(&page));
    return ph_api_no_content(call);
}

static int run(struct ph_api_call *call, ph_page_handler *handler)
{
    const struct ph_page_call page = ph_api_page_call(call, json_object());
    call->is_audited = true; /* by the handler */
    return respond(call, handler(&page), page.answer, PH_HTTP_FORBIDDEN);
}

int ph_api_sso(struct ph_api_call *call)
{
    return run(call, ph_page_sso);
}

int ph_api_sso_start(struct ph_api_call *call)
{
    return run(call, ph_page_sso_start);
}

int ph_api_second_factor(struct ph_api_call *call)
{
    return run(call, ph_page_second_factor);
}

int ph_api_second_factor_on(struct ph_api_call *call)
{
    return run(call, ph_page_second_factor_on);
}

int ph_api_second_factor_off(struct ph_api_call *call)
{
    return run(call, ph_page_second_factor_off);
}

int ph_api_recovery_codes(struct ph_api_call *call)
{
    return run(call, ph_page_recovery_codes);
}
