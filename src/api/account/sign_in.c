/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions and the password. Every password check is an ordinary login, with its throttling. */
#include "api/account/call-private.h"
#include "auth/access.h"
#include "auth/conn_login.h"
#include "auth/directory.h"
#include "auth/user_name.h"
#include "base/utf8.h"
#include "base/wait.h"

static void wake(void *ctx)
{
    ph_wait_done(ctx, PH_OK);
}

static void log_login(const struct ph_account_call *call, const struct ph_login *login, int result)
{
    struct ph_log_line line;
    char peer[PH_ADDRESS_TEXT_MAX];
    ph_address_format(&call->request->peer, peer);
    ph_log_begin(&line, call->admin->log, PH_LOG_INFO, "login");
    ph_log_str(&line, "protocol", PH_WEB_PROTOCOL);
    ph_log_str(&line, "remote", peer);
    ph_log_bytes(&line, "user", ph_bytes_first(ph_login_user(login), PH_LOGIN_LOGGED_USER_MAX));
    ph_log_str(&line, "result", result == PH_OK ? "ok" : ph_error_name(result));
    if (result != PH_OK) {
        ph_log_str(&line, "reason", ph_login_error(login)->text);
    }
    ph_log_end(&line);
}

/* Behind a proxy that does not name the client, one user's failures must not count against all. */
static const struct ph_address *peer_of(const struct ph_account_call *call)
{
    static const struct ph_address unknown = {.family = PH_ADDRESS_UNIX};
    return !call->request->has_tls && ph_address_is_here(&call->request->peer) ? &unknown
                                                                               : &call->request->peer;
}

/* Returns PH_EDENIED with the text WRONG for any refused credentials. */
static int check_password(struct ph_account_call *call, struct ph_bytes name, struct ph_bytes password,
                          const char *wrong, struct ph_bytes *out_user)
{
    struct ph_login *login = ph_login_new(call->admin->auth, peer_of(call), PH_WEB_PROTOCOL);
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_login_password(login, name, password, wake, &wait);
    (void)ph_wait_end(&wait);
    int result = ph_login_state(login) == PH_LOGIN_OK ? PH_OK : ph_login_error(login)->code;
    log_login(call, login, result);
    *out_user = ph_arena_bytes(&call->arena, ph_login_user(login));
    if (result == PH_EDENIED || result == PH_EINVALID) {
        result = ph_fail(call->err, PH_EDENIED, "%s", wrong);
    } else if (result == PH_ELIMIT) {
        result = ph_fail(call->err, result, "there were too many failed logins; try again later");
    } else if (result != PH_OK) {
        result = ph_fail(call->err, PH_EUNAVAILABLE, "%s", ph_login_error(login)->text);
    }
    ph_login_free(&login);
    return result;
}

static int begin_session(struct ph_account_call *call)
{
    const int result = ph_web_session_begin(call->admin->db, call->admin->clock, &call->session,
                                            call->service->session_seconds, &call->arena, call->err);
    if (result == PH_OK) {
        json_object_set_new(call->answer, "token", ph_account_string(call->session.token));
    }
    return result;
}

/* Reads the stamp of the user that NAME most likely stands for. Any failure leaves zeros. */
static struct ph_password_stamp guess_stamp(struct ph_account_call *call, struct ph_bytes name)
{
    struct ph_password_stamp stamp = {0};
    struct ph_error ignored = {0};
    struct ph_bytes user = ph_user_address(call->admin->accounts, name, &call->arena);
    const bool is_known =
        ph_user_canonical(call->admin->accounts, user, &call->arena, &user, &ignored) == PH_OK &&
        ph_password_stamp_get(call->admin->db, user, &stamp, &ignored) == PH_OK;
    return is_known ? stamp : (struct ph_password_stamp){0};
}

int ph_account_sign_in(struct ph_account_call *call)
{
    static const char wrong[] = "the address or the password is wrong";
    struct ph_web_session *session = &call->session;
    struct ph_bytes name = {0};
    struct ph_bytes password = {0};
    int result = ph_account_text(call, "user", &name);
    result = result == PH_OK ? ph_account_text(call, "password", &password) : result;
    if (result != PH_OK) {
        return result;
    }
    const struct ph_password_stamp before = guess_stamp(call, name);
    result = check_password(call, name, password, wrong, &session->user);
    result = result == PH_OK
                 ? ph_password_stamp_get(call->admin->db, session->user, &session->stamp, call->err)
                 : result;
    /* The login may have upgraded the hash. But if the password was changed meanwhile, the old one must not get a
     * session with the new stamp. */
    if (result == PH_OK && memcmp(&before, &session->stamp, sizeof before) != 0) {
        result = check_password(call, name, password, wrong, &name);
    }
    return result == PH_OK ? begin_session(call) : result;
}

int ph_account_sign_out(struct ph_account_call *call)
{
    return ph_web_session_end(call->admin->db, &call->session, call->err);
}

int ph_account_authenticate(struct ph_account_call *call)
{
    const struct ph_admin *admin = call->admin;
    const struct ph_bytes scheme = PH_BYTES("bearer ");
    const struct ph_bytes field = ph_bytes_str(ph_http_header(call->request, "Authorization"));
    if (!ph_bytes_istarts(field, scheme)) {
        return ph_fail(call->err, PH_EDENIED, "no session token");
    }
    struct ph_bytes user = {0};
    int result = ph_web_session_find(admin->db, admin->clock, ph_bytes_trim(ph_bytes_from(field, scheme.len)),
                                     &call->arena, &call->session, call->err);
    result = result == PH_OK
                 ? ph_user_for_login(admin->accounts, call->session.user, &call->arena, &user, call->err)
                 : result;
    result = result == PH_OK
                 ? ph_access_check(admin->accounts, user, PH_WEB_PROTOCOL, peer_of(call), call->err)
                 : result;
    if (result == PH_ENOTFOUND || (result == PH_OK && !ph_bytes_eq(user, call->session.user))) {
        return ph_fail(call->err, PH_EDENIED, "the user was removed or renamed");
    }
    return result;
}

int ph_account_get(struct ph_account_call *call)
{
    const struct ph_bytes user = call->session.user;
    struct ph_bytes name = {0};
    bool is_in_directory = false;
    int result = ph_user_is_in_directory(call->admin->accounts, user, &is_in_directory, call->err);
    result = result == PH_OK
                 ? ph_user_display_name(call->admin->accounts, user, &call->arena, &name, call->err)
                 : result;
    if (result == PH_OK) {
        json_object_update_new(call->answer,
                               json_pack("{s:o, s:o, s:b, s:i, s:i}", "user", ph_account_string(user), "name",
                                         ph_account_string(name), "can_change_password", !is_in_directory,
                                         "password_min_length", (int)call->service->password_min_length,
                                         "vault_days", (int)call->admin->vault_days));
    }
    return result;
}

static int check_new_password(struct ph_account_call *call, struct ph_bytes current, struct ph_bytes password)
{
    bool is_in_directory = false;
    const int result =
        ph_user_is_in_directory(call->admin->accounts, call->session.user, &is_in_directory, call->err);
    if (result != PH_OK) {
        return result;
    }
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
    struct ph_web_session *session = &call->session;
    struct ph_bytes current = {0};
    struct ph_bytes password = {0};
    struct ph_bytes user = {0};
    int result = ph_account_text(call, "current", &current);
    result = result == PH_OK ? ph_account_text(call, "new", &password) : result;
    result = result == PH_OK ? check_new_password(call, current, password) : result;
    result = result == PH_OK
                 ? check_password(call, session->user, current, "the current password is wrong", &user)
                 : result;
    if (result == PH_OK) {
        result =
            ph_account_run(call, &(struct ph_account_operation){.name = "user passwd", .secret = password});
    }
    result = result == PH_OK
                 ? ph_password_stamp_get(call->admin->db, session->user, &session->stamp, call->err)
                 : result;
    return result == PH_OK ? begin_session(call) : result;
}
