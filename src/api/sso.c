/* SPDX-License-Identifier: Apache-2.0 */
/* Finishing is an ordinary login with a token, so it has the same throttling, subject binding and limits. */
#include "api/sso.h"

#include "auth/access.h"
#include "auth/delegated.h"
#include "base/local.h"
#include "base/wait.h"

static enum ph_oidc_page page_of(const struct ph_page_call *call)
{
    return call->page == PH_WEB_CONSOLE ? PH_OIDC_CONSOLE : PH_OIDC_SELF_SERVICE;
}

static bool is_enabled(const struct ph_page_call *call)
{
    return !call->admin->is_mirror &&
           ph_oidc_page_url(ph_auth_oidc(call->admin->auth), page_of(call)) != NULL;
}

static int check_enabled(const struct ph_page_call *call)
{
    return is_enabled(call)
               ? PH_OK
               : ph_fail(call->err, PH_ENOTFOUND, "single sign-on is not configured for this page");
}

/* The reasons are for the log, not for a visitor. */
static int explain(const struct ph_page_call *call, int result)
{
    switch (result) {
    case PH_OK: return PH_OK;
    case PH_EDENIED:
        return ph_fail(call->err, result, "single sign-on was refused; try again, or ask your administrator");
    case PH_ELIMIT: return ph_fail(call->err, result, "there were too many failed logins; try again later");
    default: return ph_fail(call->err, PH_EUNAVAILABLE, "single sign-on is unavailable; try again later");
    }
}

int ph_page_sso(const struct ph_page_call *call)
{
    json_object_set_new(call->answer, "enabled", json_boolean(is_enabled(call)));
    return PH_OK;
}

int ph_page_sso_start(const struct ph_page_call *call)
{
    struct ph_oidc_start start = {0};
    PH_TRY(check_enabled(call));
    const int result =
        ph_oidc_sign_in_begin(ph_auth_oidc(call->admin->auth), page_of(call), call->arena, &start, call->err);
    if (result == PH_OK) {
        json_object_update_new(call->answer, json_pack("{s:s, s:s}", "url", start.url, "flow", start.flow));
    }
    return explain(call, result);
}

int ph_page_sso_finish(const struct ph_page_call *call)
{
    struct ph_oidc_callback callback = {.page = page_of(call)};
    int result = check_enabled(call);
    result = result == PH_OK ? ph_page_text(call, "flow", &callback.flow) : result;
    result = result == PH_OK ? ph_page_text(call, "state", &callback.state) : result;
    result = result == PH_OK ? ph_page_text(call, "code", &callback.code) : result;
    if (result != PH_OK) {
        return result;
    }
    struct ph_login *login = ph_login_new(call->admin->auth, ph_page_peer(call), ph_web_protocol(call->page));
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_login_callback(login, &callback, ph_wait_wake, &wait);
    (void)ph_wait_end(&wait);
    result = ph_login_state(login) == PH_LOGIN_OK ? PH_OK : ph_login_error(login)->code;
    ph_page_log_login(call, login, result);
    const struct ph_id user = ph_id_copy(call->arena, ph_login_user(login));
    ph_login_free(&login);
    return result == PH_OK ? ph_page_begin_session(call, user, PH_BYTES(PH_CREDENTIAL_OIDC))
                           : explain(call, result);
}
