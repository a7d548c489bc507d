/* SPDX-License-Identifier: Apache-2.0 */
/* Every password check is an ordinary login, with its throttling. */
#include "api/sign_in.h"

#include "account/user_name.h"
#include "auth/access.h"
#include "auth/conn_login.h"
#include "auth/credential/second_factor.h"
#include "auth/delegated.h"
#include "base/local.h"
#include "base/wait.h"

int ph_page_text(const struct ph_page_call *call, const char *name, struct ph_bytes *out_text)
{
    const json_t *value = json_object_get(call->body, name);
    *out_text = ph_bytes_str(json_is_string(value) ? json_string_value(value) : "");
    return value == NULL || json_is_null(value) || json_is_string(value)
               ? PH_OK
               : ph_fail(call->err, PH_EINVALID, "%s: expected a string", name);
}

struct ph_bytes ph_page_user_name(const struct ph_page_call *call)
{
    return ph_user_name(call->admin->accounts, call->session->user);
}

/* Behind a proxy that does not name the client, one user's failures must not count against all. */
const struct ph_address *ph_page_peer(const struct ph_page_call *call)
{
    static const struct ph_address unknown = {.family = PH_ADDRESS_UNIX};
    return !call->request->has_tls && ph_address_is_here(&call->request->peer) ? &unknown
                                                                               : &call->request->peer;
}

/* ---- Sessions ---- */

static int check_writable(const struct ph_page_call *call)
{
    return call->admin->is_mirror
               ? ph_fail(call->err, PH_EDENIED, "this server is a mirror; sign in with an API token")
               : PH_OK;
}

static int check_access(const struct ph_page_call *call, struct ph_id user)
{
    return ph_access_check(call->admin->accounts, user, ph_web_protocol(call->page), ph_page_peer(call),
                           call->err);
}

/* The session has its user and stamp. */
static int store_session(const struct ph_page_call *call, struct ph_bytes via)
{
    call->session->page = call->page;
    call->session->via = via;
    PH_TRY(ph_web_session_begin(call->admin->db, call->admin->clock, call->session, call->session_seconds,
                                call->arena, call->err));
    json_object_set_new(call->answer, "token",
                        json_stringn((const char *)call->session->token.ptr, call->session->token.len));
    return PH_OK;
}

int ph_page_begin_session(const struct ph_page_call *call, struct ph_id user, struct ph_bytes via)
{
    call->session->user = user;
    PH_TRY(check_writable(call));
    PH_TRY(check_access(call, user));
    PH_TRY(ph_password_stamp_get(call->admin->accounts, user, &call->session->stamp, call->err));
    return store_session(call, via);
}

int ph_page_authenticate(const struct ph_page_call *call, struct ph_bytes token)
{
    const struct ph_admin *admin = call->admin;
    struct ph_web_session *session = call->session;
    int result =
        ph_web_token_page(token) == call->page
            ? ph_web_session_find(admin->accounts, admin->clock, token, call->arena, session, call->err)
            : ph_fail(call->err, PH_EDENIED, "the session is of another page");
    result = result == PH_OK ? ph_auth_check_account(admin->auth, session->user, call->err) : result;
    result = result == PH_OK ? check_access(call, session->user) : result;
    /* A server that did not know of the second factor may have begun the session. */
    if (result == PH_OK && session->via.len == 0 &&
        ph_second_factor_of(admin->accounts, session->user) != PH_SECOND_FACTOR_NONE) {
        return ph_fail(call->err, PH_EDENIED, "the session began without the second factor");
    }
    return result;
}

int ph_page_sign_out(const struct ph_page_call *call)
{
    const int result = check_writable(call);
    return result == PH_OK ? ph_web_session_end(call->admin->db, call->session, call->err) : result;
}

/* ---- The password ---- */

struct attempt {
    struct ph_bytes name; /* empty with a user: its address */
    struct ph_bytes password;
    const struct ph_bytes *code; /* NULL: the password is enough */
    const char *wrong;           /* the text for any refused credentials */
    struct ph_id user;           /* the only account that may pass, if it is set; a success sets it */
    bool has_used_code;
};

/* Being asked for the code is a step of a login, and must not look like a failure to fail2ban. */
void ph_page_log_login(const struct ph_page_call *call, const struct ph_login *login, int result)
{
    struct ph_log_line line;
    char peer[PH_ADDRESS_TEXT_MAX];
    const char *failure =
        ph_login_code(login) == PH_LOGIN_CODE_MISSING ? "code-needed" : ph_error_name(result);
    ph_address_format(&call->request->peer, peer);
    ph_log_begin(&line, call->admin->log, PH_LOG_INFO, "login");
    ph_log_str(&line, "protocol", ph_web_protocol(call->page));
    ph_log_str(&line, "remote", peer);
    ph_log_bytes(&line, "user", ph_bytes_first(ph_login_name(login), PH_LOGIN_LOGGED_USER_MAX));
    ph_log_str(&line, "result", result == PH_OK ? "ok" : failure);
    if (result != PH_OK) {
        ph_log_str(&line, "reason", ph_login_error(login)->text);
    }
    ph_log_end(&line);
}

static int explain(const struct ph_page_call *call, const struct ph_login *login, const char *wrong)
{
    const struct ph_error *failure = ph_login_error(login);
    const enum ph_login_code code = ph_login_code(login);
    if (code == PH_LOGIN_CODE_MISSING || code == PH_LOGIN_CODE_REFUSED) {
        json_object_set_new(call->answer, PH_PAGE_NEEDS_CODE, json_true());
        return ph_fail(call->err, failure->code, "%s", failure->text);
    }
    switch (failure->code) {
    case PH_EDENIED:
    case PH_EINVALID: return ph_fail(call->err, PH_EDENIED, "%s", wrong);
    case PH_ELIMIT:
        return ph_fail(call->err, PH_ELIMIT, "there were too many failed logins; try again later");
    default: return ph_fail(call->err, PH_EUNAVAILABLE, "%s", failure->text);
    }
}

static int check(const struct ph_page_call *call, struct attempt *attempt)
{
    /* The JMAP listeners, which serve the self-service page, have their own rule for this. */
    if (call->page == PH_WEB_CONSOLE && !call->request->has_tls &&
        !ph_address_is_here(&call->request->peer)) {
        return ph_fail(call->err, PH_EDENIED, "a password from another machine needs HTTPS");
    }
    int result = check_writable(call);
    if (result != PH_OK) {
        return result;
    }
    struct ph_login *login = ph_login_new(call->admin->auth, ph_page_peer(call), ph_web_protocol(call->page));
    struct ph_wait wait;
    ph_wait_init(&wait);
    if (attempt->code != NULL) {
        ph_login_expect_code(login, *attempt->code);
    }
    const bool is_named = attempt->name.len > 0 || !ph_id_is_set(attempt->user);
    ph_login_password(login, is_named ? attempt->name : ph_user_name(call->admin->accounts, attempt->user),
                      attempt->password, ph_wait_wake, &wait);
    (void)ph_wait_end(&wait);
    result = ph_login_state(login) == PH_LOGIN_OK ? PH_OK : ph_login_error(login)->code;
    ph_page_log_login(call, login, result);
    attempt->has_used_code = ph_login_code(login) == PH_LOGIN_CODE_ACCEPTED;
    if (result != PH_OK) {
        result = explain(call, login, attempt->wrong);
    } else if (!ph_id_is_set(attempt->user)) {
        attempt->user = ph_id_copy(call->arena, ph_login_user(login));
    } else if (!ph_id_eq(attempt->user, ph_login_user(login))) {
        result = ph_fail(call->err, PH_EDENIED, "%s", attempt->wrong);
    }
    ph_login_free(&login);
    return result;
}

int ph_page_check_password(const struct ph_page_call *call, struct ph_bytes password, const char *wrong)
{
    return check(call, &(struct attempt){.user = call->session->user, .password = password, .wrong = wrong});
}

/* Reads the stamp of the user that NAME most likely stands for. Any failure leaves zeros. */
static struct ph_password_stamp guess_stamp(const struct ph_page_call *call, struct ph_bytes name)
{
    struct ph_password_stamp stamp = {0};
    struct ph_error ignored = {0};
    struct ph_accounts *accounts = call->admin->accounts;
    const char *domain = ph_accounts_options(accounts)->default_domain;
    if (ph_bytes_find(name, '@') == name.len && ph_bytes_str(domain).len > 0) {
        name =
            ph_bytes_str(ph_arena_printf(call->arena, "%s@%s", ph_arena_strdup(call->arena, name), domain));
    }
    const bool is_known =
        ph_user_canonical(accounts, name, call->arena, &name, &ignored) == PH_OK &&
        ph_password_stamp_get(call->admin->accounts, ph_user_id(accounts, name), &stamp, &ignored) == PH_OK;
    return is_known ? stamp : (struct ph_password_stamp){0};
}

int ph_page_sign_in(const struct ph_page_call *call)
{
    struct ph_web_session *session = call->session;
    struct ph_bytes code = {0};
    struct attempt attempt = {
        .code = &code,
        .wrong = call->page == PH_WEB_CONSOLE
                     ? "the address or the password is wrong, or the user is not an administrator"
                     : "the address or the password is wrong"};
    PH_TRY(ph_page_text(call, "user", &attempt.name));
    PH_TRY(ph_page_text(call, "password", &attempt.password));
    PH_TRY(ph_page_text(call, "code", &code));
    const struct ph_password_stamp before = guess_stamp(call, attempt.name);
    int result = check(call, &attempt);
    const struct ph_bytes via = attempt.has_used_code ? PH_BYTES(PH_WEB_VIA_CODE) : PH_BYTES("");
    session->user = attempt.user;
    result = result == PH_OK
                 ? ph_password_stamp_get(call->admin->accounts, session->user, &session->stamp, call->err)
                 : result;
    /* The login may have upgraded the hash. But if the password was changed meanwhile, the old one must not get a
     * session with the new stamp. */
    if (result == PH_OK && memcmp(&before, &session->stamp, sizeof before) != 0) {
        attempt.code = NULL; /* it is used up */
        result = check(call, &attempt);
    }
    return result == PH_OK ? store_session(call, via) : result;
}
