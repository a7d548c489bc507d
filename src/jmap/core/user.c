/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who asks: Basic authentication (RFC 7617) through the logins of all protocols, with their limits on failures; or a token of his
 * (RFC 6750), which nobody guesses.
 */
#include <sodium.h>

#include "account/account_state.h"
#include "account/last_login.h"
#include "auth/access.h"
#include "auth/conn_login.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/tokens.h"
#include "auth/delegated.h"
#include "base/wait.h"
#include "jmap/jmap-private.h"
#include "store/account/user.h"

enum { CREDENTIALS_MAX = 4096 };

int ph_jmap_authorization_parse(const char *field, struct ph_jmap_authorization *out, struct ph_error *err)
{
    struct ph_bytes text = ph_bytes_str(field);
    *out = (struct ph_jmap_authorization){.decoded = PH_BUF(CREDENTIALS_MAX)};
    if (ph_bytes_istarts(text, PH_BYTES("bearer "))) {
        out->is_token = true;
        out->secret = ph_bytes_trim(ph_bytes_from(text, 7));
        return PH_OK;
    }
    if (!ph_bytes_istarts(text, PH_BYTES("basic "))) {
        return ph_fail(err, PH_EDENIED, "no credentials");
    }
    (void)ph_buf_reserve(&out->decoded, CREDENTIALS_MAX); /* growing would leave copies of the password */
    int result = ph_base64_decode(ph_bytes_trim(ph_bytes_from(text, 6)), &out->decoded);
    struct ph_bytes all = ph_buf_view(&out->decoded);
    size_t colon = ph_bytes_find(all, ':');
    if (result != PH_OK || colon == all.len) {
        ph_buf_wipe(&out->decoded);
        return ph_fail(err, PH_EINVALID, "malformed credentials");
    }
    out->user = ph_bytes_first(all, colon);
    out->secret = ph_bytes_from(all, colon + 1);
    return PH_OK;
}

/* The server's own tokens are never sent to the OIDC provider. */
static bool is_provider_token(const struct ph_jmap *jmap, const struct ph_jmap_authorization *said)
{
    return said->is_token && ph_auth_has_oidc(jmap->auth) &&
           !ph_bytes_starts(said->secret, PH_BYTES("posthouse_"));
}

/* Runs on an HTTP worker, which may block. */
static void check(struct ph_login *login, const struct ph_jmap_authorization *said)
{
    struct ph_wait wait;
    ph_wait_init(&wait);
    if (said->is_token) {
        ph_login_token(login, said->secret, ph_wait_wake, &wait);
    } else {
        ph_login_password(login, said->user, said->secret, ph_wait_wake, &wait);
    }
    (void)ph_wait_end(&wait);
}

/* Logins that succeed come with every request, and are not worth a line each; admit counts them. */
void ph_jmap_log_failed_login(const struct ph_jmap *jmap, const struct ph_jmap_credentials *given,
                              struct ph_bytes name, const struct ph_error *failure)
{
    struct ph_log_line line;
    char peer[PH_ADDRESS_TEXT_MAX];
    ph_address_format(&given->peer, peer);
    ph_log_begin(&line, jmap->log, PH_LOG_INFO, "login");
    ph_log_str(&line, "protocol", "jmap");
    ph_log_str(&line, "remote", peer);
    ph_log_bytes(&line, "user", ph_bytes_first(name, PH_LOGIN_LOGGED_USER_MAX));
    ph_log_str(&line, "result", ph_error_name(failure->code));
    ph_log_str(&line, "reason", failure->text);
    ph_log_end(&line);
    ph_metrics_count(jmap->metrics, "jmap", ph_login_count(failure->code), 1);
}

static int find_owner(const struct ph_jmap *jmap, const struct ph_jmap_credentials *given,
                      const struct ph_address *peer, struct ph_bytes token, struct ph_arena *arena,
                      struct ph_id *out_user, const char **out_credential, struct ph_error *err)
{
    struct ph_bytes name = {0};
    int result = ph_token_check_user(jmap->accounts, jmap->clock, token, arena, out_user, &name, err);
    result = result == PH_OK ? ph_auth_check_account(jmap->auth, *out_user, err) : result;
    result = result == PH_OK ? ph_access_check(jmap->accounts, *out_user, "jmap", peer, err) : result;
    if (result == PH_OK) {
        *out_credential =
            ph_arena_printf(arena, PH_CREDENTIAL_TOKEN "%.*s", (int)name.len, (const char *)name.ptr);
        ph_last_login_note(jmap->accounts, *out_user, "jmap", peer, *out_credential);
    }
    if (result == PH_EDENIED || result == PH_ENOTFOUND) {
        err->code = PH_EDENIED;
        ph_jmap_log_failed_login(jmap, given, ph_user_name(jmap->accounts, *out_user), err);
    }
    return result == PH_ENOTFOUND ? PH_EDENIED : result;
}

/* ---- Credentials by name ---- */

enum { MARK = 2 * PH_TOKEN_HASH + 3 };

static void format_mark(char kind, const uint8_t hash[PH_TOKEN_HASH], char out_mark[MARK])
{
    out_mark[0] = kind;
    out_mark[1] = ':';
    (void)sodium_bin2hex(out_mark + 2, MARK - 2, hash, PH_TOKEN_HASH);
}

/* Of what the store keeps of the password: it is another whenever the password is. */
static int mark_password(const struct ph_jmap *jmap, struct ph_id user, char out_mark[MARK],
                         struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_user_row row;
    uint8_t hash[PH_TOKEN_HASH];
    ph_arena_init(&arena, 0);
    int result = ph_store_user_get(ph_mailboxes_db(jmap->mailboxes), user, &arena, &row, err);
    if (result == PH_OK) {
        ph_token_hash(row.password, hash);
        format_mark('p', hash, out_mark);
    }
    ph_arena_fini(&arena);
    return result == PH_ENOTFOUND ? PH_EDENIED : result;
}

static int check_app_password(const struct ph_jmap *jmap, struct ph_id user, const uint8_t *hash,
                              struct ph_error *err)
{
    const struct ph_app_password_use use = {.user = user, .hash = hash, .protocol = "jmap"};
    return ph_app_password_check(jmap->accounts, &use, err);
}

static int mark_basic(const struct ph_jmap *jmap, struct ph_id user, struct ph_bytes password,
                      char out_mark[MARK], struct ph_error *err)
{
    uint8_t hash[PH_APP_PASSWORD_HASH];
    const int result =
        ph_app_password_hash(password, hash) ? check_app_password(jmap, user, hash, err) : PH_ENOTFOUND;
    if (result == PH_OK) {
        format_mark('a', hash, out_mark);
    }
    return result == PH_ENOTFOUND ? mark_password(jmap, user, out_mark, err) : result;
}

int ph_jmap_mark(const struct ph_jmap *jmap, const struct ph_jmap_credentials *credentials, struct ph_id user,
                 struct ph_arena *arena, const char **out_mark, struct ph_error *err)
{
    char mark[MARK] = "";
    uint8_t hash[PH_TOKEN_HASH] = {0};
    struct ph_jmap_authorization said;
    int result = ph_jmap_authorization_parse(credentials->authorization, &said, err);
    if (result == PH_OK && is_provider_token(jmap, &said)) {
        format_mark(
            'o', hash,
            mark); /* the same for all of them, because a client replaces its token every few minutes */
    } else if (result == PH_OK && said.is_token) {
        ph_token_hash(said.secret, hash);
        format_mark('t', hash, mark);
    } else if (result == PH_OK) {
        result = mark_basic(jmap, user, said.secret, mark, err);
    }
    ph_buf_wipe(&said.decoded);
    *out_mark = ph_arena_strdup(arena, ph_bytes_str(mark));
    return result;
}

/* Checks the mark of an app password or of the OIDC provider's tokens. */
static int check_delegated_mark(const struct ph_jmap *jmap, struct ph_id user, const char *mark,
                                struct ph_error *err)
{
    uint8_t hash[PH_APP_PASSWORD_HASH] = {0};
    int result = ph_auth_has_oidc(jmap->auth) ? PH_OK : PH_ENOTFOUND;
    if (mark[0] == 'a') {
        result = sodium_hex2bin(hash, sizeof hash, mark + 2, MARK - 3, NULL, NULL, NULL) == 0
                     ? check_app_password(jmap, user, hash, err)
                     : PH_ENOTFOUND;
    }
    if (result == PH_ENOTFOUND) {
        return ph_fail(err, PH_EDENIED, "the credentials were revoked");
    }
    return result;
}

int ph_jmap_mark_check(const struct ph_jmap *jmap, struct ph_id user, const char *mark, struct ph_error *err)
{
    char now[MARK];
    uint8_t hash[PH_TOKEN_HASH];
    size_t len;
    if (mark == NULL || strlen(mark) != MARK - 1) {
        return ph_fail(err, PH_EDENIED, "no credentials");
    }
    /* Not PH_EDENIED: push subscriptions outlast a suspension, and a lockout in the directory. */
    if (ph_access_check(jmap->accounts, user, "jmap", NULL, err) != PH_OK ||
        ph_auth_check_directory(jmap->auth, user, err) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%s", err->text);
    }
    if (mark[0] == 'a' || mark[0] == 'o') {
        return check_delegated_mark(jmap, user, mark, err);
    }
    if (mark[0] == 't') {
        return sodium_hex2bin(hash, sizeof hash, mark + 2, MARK - 3, NULL, &len, NULL) == 0
                   ? ph_token_check_hash(jmap->accounts, jmap->clock, hash, user, err)
                   : ph_fail(err, PH_EDENIED, "no credentials");
    }
    const char *refusal = ph_second_factor_refusal(jmap->accounts, user, "jmap");
    int result =
        refusal != NULL ? ph_fail(err, PH_EDENIED, "%s", refusal) : mark_password(jmap, user, now, err);
    return result == PH_OK && strcmp(now, mark) != 0 ? ph_fail(err, PH_EDENIED, "the password was changed")
                                                     : result;
}

/* ---- Who asks ---- */

struct ph_jmap_credentials ph_jmap_credentials_of(const struct ph_http_request *request)
{
    return (struct ph_jmap_credentials){ph_http_header(request, "Authorization"), request->peer,
                                        request->has_tls};
}

int ph_jmap_find_user(const struct ph_jmap *jmap, const struct ph_jmap_credentials *given,
                      struct ph_arena *arena, struct ph_id *out_user, const char **out_credential,
                      struct ph_error *err)
{
    struct ph_jmap_authorization said;
    *out_user = PH_NO_ID;
    ph_account_states_await_fresh(ph_accounts_states(jmap->accounts));
    int result = ph_jmap_authorization_parse(given->authorization, &said, err);
    if (result != PH_OK) {
        return result;
    }
    /* The web server in front that does not say who asks: his failures must not be everybody's. */
    const struct ph_address nobody = {.family = PH_ADDRESS_UNIX};
    bool is_hidden = !given->has_tls && ph_address_is_here(&given->peer);
    const struct ph_address *peer = is_hidden ? &nobody : &given->peer;
    if (said.is_token && !is_provider_token(jmap, &said)) {
        return find_owner(jmap, given, peer, said.secret, arena, out_user, out_credential, err);
    }
    struct ph_login *login = ph_login_new(jmap->auth, peer, "jmap");
    check(login, &said);
    if (ph_login_state(login) == PH_LOGIN_OK) {
        *out_user = ph_id_copy(arena, ph_login_user(login));
        *out_credential = ph_arena_strdup(arena, ph_bytes_str(ph_login_credential(login)));
    } else {
        result = ph_fail(err, ph_login_error(login)->code, "%s", ph_login_error(login)->text);
        ph_jmap_log_failed_login(jmap, given, ph_login_name(login), ph_login_error(login));
    }
    ph_login_free(&login);
    ph_buf_wipe(&said.decoded);
    return result;
}

struct ph_bytes ph_jmap_user_name(const struct ph_jmap_request *request)
{
    return ph_id_is_set(request->access.user) ? ph_user_name(request->jmap->accounts, request->access.user)
                                              : PH_BYTES("");
}

/* The seed's name, as an id may be written (RFC 8620 section 1.2): so it is the same on every node, and after a rename. */
const char *ph_jmap_account_id(const struct ph_jmap *jmap, struct ph_id user, struct ph_arena *arena)
{
    const struct ph_bytes name = ph_id_seed(ph_accounts_states(jmap->accounts), user).name;
    struct ph_buf text = PH_BUF(name.len * 2 + 8);
    ph_buf_byte(&text, 'u');
    ph_base64_encode(name, &text);
    for (size_t i = 0; i < text.len; i++) {
        text.ptr[i] = text.ptr[i] == '+' ? '-' : text.ptr[i] == '/' ? '_' : text.ptr[i];
    }
    while (text.ptr[text.len - 1] == '=') {
        text.len--;
    }
    const char *id = ph_arena_strdup(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return id;
}
