/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions and the password, on top of api/sign_in.h. */
#include <limits.h>

#include "account/directory/directory.h"
#include "admin/account/links.h"
#include "admin/account/name_claim.h"
#include "api/account/call-private.h"
#include "auth/credential/second_factor.h"
#include "base/hash.h"
#include "base/local.h"
#include "base/utf8.h"
#include "base/work/turnstile.h"

struct ph_page_call ph_account_page_call(struct ph_account_call *call)
{
    return (struct ph_page_call){.admin = call->admin,
                                 .request = call->request,
                                 .page = PH_WEB_SELF_SERVICE,
                                 .session_seconds = call->service->session_seconds,
                                 .session = &call->session,
                                 .arena = &call->arena,
                                 .body = call->body,
                                 .answer = call->answer,
                                 .err = call->err};
}

static int run(struct ph_account_call *call, ph_page_handler *handler)
{
    const struct ph_page_call page = ph_account_page_call(call);
    return handler(&page);
}

int ph_account_sign_in(struct ph_account_call *call)
{
    return run(call, ph_page_sign_in);
}

int ph_account_sign_out(struct ph_account_call *call)
{
    return run(call, ph_page_sign_out);
}

int ph_account_second_factor(struct ph_account_call *call)
{
    return run(call, ph_page_second_factor);
}

int ph_account_second_factor_on(struct ph_account_call *call)
{
    return run(call, ph_page_second_factor_on);
}

int ph_account_second_factor_off(struct ph_account_call *call)
{
    return run(call, ph_page_second_factor_off);
}

int ph_account_recovery_codes(struct ph_account_call *call)
{
    return run(call, ph_page_recovery_codes);
}

int ph_account_authenticate(struct ph_account_call *call)
{
    const struct ph_page_call page = ph_account_page_call(call);
    const struct ph_bytes scheme = PH_BYTES("bearer ");
    const struct ph_bytes field = ph_bytes_str(ph_http_header(call->request, "Authorization"));
    if (!ph_bytes_istarts(field, scheme)) {
        return ph_fail(call->err, PH_EDENIED, "no session token");
    }
    return ph_page_authenticate(&page, ph_bytes_trim(ph_bytes_from(field, scheme.len)));
}

int ph_account_get(struct ph_account_call *call)
{
    const struct ph_id user = call->session.user;
    struct ph_bytes name = {0};
    bool is_in_directory = false;
    PH_TRY(ph_user_is_in_directory(call->admin->accounts, user, &is_in_directory, call->err));
    PH_TRY(ph_user_display_name(call->admin->accounts, user, &call->arena, &name, call->err));
    json_object_update_new(
        call->answer,
        json_pack("{s:o, s:o, s:b, s:i, s:i}", "user", ph_account_string(ph_account_user_name(call)), "name",
                  ph_account_string(name), "can_change_password", !is_in_directory, "password_min_length",
                  (int)call->service->password_min_length, "vault_days", (int)call->admin->vault_days));
    ph_account_add_language(call);
    json_object_set_new(
        call->answer, "needs_app_password",
        json_boolean(ph_second_factor_of(call->admin->accounts, user) != PH_SECOND_FACTOR_NONE));
    return PH_OK;
}

static int check_new_password(struct ph_account_call *call, struct ph_bytes current, struct ph_bytes password)
{
    bool is_in_directory = false;
    PH_TRY(ph_user_is_in_directory(call->admin->accounts, call->session.user, &is_in_directory, call->err));
    if (is_in_directory) {
        return ph_fail(call->err, PH_EDENIED,
                       "your password is kept in your organisation's directory; change it there");
    }
    unsigned length = 0;
    uint32_t code = 0;
    for (struct ph_bytes rest = password; rest.len > 0 && ph_utf8_next(&rest, &code);) {
        length++;
    }
    if (length < call->service->password_min_length) {
        return ph_fail(call->err, PH_EINVALID, "the new password must have at least %u characters",
                       call->service->password_min_length);
    }
    return ph_bytes_eq(current, password)
               ? ph_fail(call->err, PH_EINVALID, "the new password must differ from the current one")
               : PH_OK;
}

/* The change ends all sessions of the user, so the answer has the token of a new one. */
int ph_account_change_password(struct ph_account_call *call)
{
    const struct ph_page_call page = ph_account_page_call(call);
    struct ph_bytes current = {0};
    struct ph_bytes password = {0};
    PH_TRY(ph_account_text(call, "current", &current));
    PH_TRY(ph_account_text(call, "new", &password));
    PH_TRY(check_new_password(call, current, password));
    PH_TRY(ph_page_check_password(&page, current, "the current password is wrong"));
    PH_TRY(ph_account_run(call, &(struct ph_account_operation){.name = "user passwd", .secret = password}));
    return ph_page_begin_session(&page, call->session.user, call->session.via);
}

/* Sets the call's session from the invitation in the body. */
static int find_invitation(struct ph_account_call *call)
{
    struct ph_page_call page = ph_account_page_call(call);
    struct ph_bytes token = {0};
    page.page = PH_WEB_INVITATION;
    int result = ph_account_text(call, "invitation", &token);
    result = result == PH_OK ? ph_page_authenticate(&page, token) : result;
    const struct ph_account_job job = {.admin = call->admin, .arena = &call->arena, .err = call->err};
    result = result == PH_OK ? ph_link_check_session(&job, &call->session) : result;
    return result == PH_EDENIED
               ? ph_fail(
                     call->err, PH_EDENIED,
                     "this link has expired, was already used, or does not work from here; ask your administrator for a new one")
               : result;
}

int ph_account_invitation(struct ph_account_call *call)
{
    PH_TRY(find_invitation(call));
    json_object_update_new(call->answer,
                           json_pack("{s:o, s:i}", "user", ph_account_string(ph_account_user_name(call)),
                                     "password_min_length", (int)call->service->password_min_length));
    return PH_OK;
}

/* The link is checked again while no other request or server can use it. */
static int use_invitation(struct ph_account_call *call, struct ph_bytes password)
{
    static struct ph_turnstile uses = PH_TURNSTILE(UINT_MAX);
    const struct ph_bytes name = ph_account_user_name(call);
    struct ph_name_claim *claim = NULL;
    const struct ph_owners owners = {{ph_hash_bytes(call->session.user.text) | 1U}, 1};
    ph_turnstile_enter(&uses, &owners);
    int result = ph_name_claim_take(call->admin, &name, 1, PH_CLAIM_OR_LOCALLY, &claim, call->err);
    result = result == PH_OK ? find_invitation(call) : result;
    result =
        result == PH_OK
            ? ph_account_run(
                  call, &(struct ph_account_operation){.name = "user passwd",
                                                       .arguments = json_pack("{s:b}", "revoke-tokens", true),
                                                       .secret = password})
            : result;
    result = ph_name_claim_release(&claim, result);
    ph_turnstile_leave(&uses, &owners);
    return result;
}

/* It begins no session, so a second factor is still needed to sign in. */
int ph_account_invitation_accept(struct ph_account_call *call)
{
    struct ph_bytes password = {0};
    PH_TRY(find_invitation(call));
    PH_TRY(ph_account_text(call, "new", &password));
    if (password.len == 0) {
        return ph_fail(call->err, PH_EINVALID, "enter a new password");
    }
    PH_TRY(check_new_password(call, PH_BYTES(""), password));
    return use_invitation(call, password);
}
