/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/delegated.h"

#include <stdlib.h>

#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/old_names.h"
#include "account/set_up.h"
#include "account/subject.h"
#include "account/user_name.h"
#include "auth/auth-private.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/tokens.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "base/mem.h"

void ph_auth_set_oidc(struct ph_auth *auth, struct ph_oidc *oidc)
{
    auth->oidc = oidc;
}

bool ph_auth_has_oidc(const struct ph_auth *auth)
{
    return auth->oidc != NULL && ph_oidc_accepts_tokens(auth->oidc);
}

struct ph_oidc *ph_auth_oidc(const struct ph_auth *auth)
{
    return auth->oidc;
}

/* Reduces RESULT to PH_OK, PH_EDENIED or PH_EUNAVAILABLE. */
static int classify(int result, struct ph_error *err)
{
    if (result == PH_OK) {
        return PH_OK;
    }
    const bool is_refusal = result == PH_EDENIED || result == PH_ENOTFOUND || result == PH_EINVALID;
    err->code = is_refusal ? PH_EDENIED : PH_EUNAVAILABLE;
    return err->code;
}

int ph_auth_check_account(struct ph_auth *auth, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_accounts *accounts = auth->options.accounts;
    struct ph_id holder = PH_NO_ID;
    /* The directory knows only addresses. */
    int result = ph_user_is_current(accounts, user)
                     ? ph_user_for_login(accounts, ph_user_name(accounts, user), &arena, &holder, err)
                     : ph_fail(err, PH_EDENIED, "the user was removed");
    if (result == PH_OK && !ph_id_eq(holder, user)) {
        result = ph_fail(err, PH_EDENIED, "the address belongs to another account");
    }
    if (result == PH_OK) {
        result = ph_user_check_active(accounts, user, err);
    }
    return classify(result, err);
}

int ph_auth_check_directory(struct ph_auth *auth, struct ph_id user, struct ph_error *err)
{
    return ph_directory_client(auth->options.accounts) == NULL ? PH_OK
                                                               : ph_auth_check_account(auth, user, err);
}

int ph_auth_verify_app_password(struct ph_auth *auth, const char *protocol, struct ph_id user,
                                struct ph_bytes password, char *out_name, struct ph_error *err)
{
    uint8_t hash[PH_APP_PASSWORD_HASH];
    if (!ph_app_password_hash(password, hash)) {
        return PH_ENOTFOUND;
    }
    const struct ph_app_password_use use = {user, hash, protocol, auth->options.clock, out_name};
    const int result = ph_app_password_check(auth->options.accounts, &use, err);
    if (result == PH_ENOTFOUND) {
        return result;
    }
    return result == PH_OK ? ph_auth_check_account(auth, user, err) : classify(result, err);
}

/* A token or a certificate for an old name may be that of an earlier holder, or of an earlier customer of the domain. */
static int follow_old_name(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_arena *arena,
                           struct ph_error *err)
{
    const struct ph_id last = ph_address_row(ph_accounts_states(accounts), *name).previous;
    const bool had_one_holder = ph_id_eq(last, ph_id_of(NULL, *name));
    return had_one_holder && ph_domain_tenure_start_us(accounts, ph_domain_of(*name)) == 0
               ? ph_user_follow_login(accounts, name, arena, err)
               : PH_OK;
}

int ph_auth_find_account(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                         struct ph_id *out_user, struct ph_error *err)
{
    const bool has_domain = ph_bytes_find(name, '@') < name.len;
    struct ph_bytes canonical = {0};
    int result = has_domain ? ph_address_canonical(name, arena, &canonical, err)
                            : ph_local_part_canonical(name, arena, &canonical, err);
    result = result == PH_OK ? ph_accounts_check_set_up(accounts, err) : result;
    if (result == PH_OK && !has_domain) {
        result = ph_user_of_login(accounts, canonical, arena, &canonical, err);
        if (result == PH_ENOTFOUND) {
            ph_fail(err, result, "the user name has no domain: set auth.default_domain");
        }
    }
    result = result == PH_OK ? ph_address_respell(accounts, &canonical, arena, err) : result;
    result = result == PH_OK ? follow_old_name(accounts, &canonical, arena, err) : result;
    if (result == PH_OK) {
        result = ph_user_for_login(accounts, canonical, arena, out_user, err);
    }
    return classify(result, err);
}

static int check_claimed(struct ph_accounts *accounts, const struct ph_token_login *login,
                         struct ph_arena *arena, struct ph_error *err)
{
    struct ph_id user = {0};
    const int result = ph_auth_find_account(accounts, login->claimed, arena, &user, err);
    return result == PH_EDENIED || (result == PH_OK && !ph_id_eq(user, login->user))
               ? ph_fail(err, PH_EDENIED, "the client names another user than the token")
               : result;
}

int ph_auth_verify_token(struct ph_auth *auth, struct ph_token_login *login, struct ph_arena *arena,
                         struct ph_error *err)
{
    struct ph_accounts *accounts = auth->options.accounts;
    struct ph_oidc_verdict verdict;
    struct ph_id user = {0};
    int result = login->callback != NULL
                     ? ph_oidc_sign_in_finish(auth->oidc, login->callback, arena, &verdict, err)
                     : ph_oidc_verify(auth->oidc, login->token, arena, &verdict, err);
    login->has_expired = verdict.has_expired;
    login->name = verdict.name;
    if (result == PH_OK) {
        result = ph_auth_find_account(accounts, verdict.name, arena, &user, err);
    }
    if (result == PH_OK) {
        login->user = user;
        login->name = ph_user_name(accounts, user);
        result = ph_user_check_active(accounts, user, err);
    }
    if (result == PH_OK && login->claimed.len > 0 && !ph_bytes_eq(login->claimed, verdict.name)) {
        result = check_claimed(accounts, login, arena, err);
    }
    if (result == PH_OK) {
        result = ph_valid_after_check(accounts, user, "token", (uint64_t)verdict.issued_seconds, err);
    }
    if (result == PH_OK) {
        result = ph_subject_check(accounts, user, &verdict, err);
    }
    return classify(result, err);
}

void ph_auth_note_certificate_logins(struct ph_auth *auth)
{
    auth->has_certificate_logins = true;
}

static bool is_shared_mailbox(struct ph_account_states *states, struct ph_id user)
{
    return ph_account_state_get(states, PH_ACCOUNT_SHARED, user.text, NULL, NULL);
}

bool ph_auth_admits_certificate(struct ph_auth *auth, struct ph_id user)
{
    return auth->has_certificate_logins &&
           !is_shared_mailbox(ph_accounts_states(auth->options.accounts), user);
}

bool ph_auth_admits_oidc(struct ph_auth *auth, struct ph_id user)
{
    return auth->oidc != NULL && !is_shared_mailbox(ph_accounts_states(auth->options.accounts), user);
}

static int check_certified(struct ph_accounts *accounts, struct ph_id user, uint64_t since_s,
                           struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_bytes address = ph_id_address(states, user);
    if (is_shared_mailbox(states, user)) {
        return ph_fail(err, PH_EDENIED, "a certificate cannot log in to a shared mailbox");
    }
    if (ph_domain_tenure_excludes(accounts, address, true, ((since_s + 1) * 1000000) - 1)) {
        return ph_fail(err, PH_EDENIED, "the certificate dates from before the domain changed hands");
    }
    return since_s < ph_name_held_since_us(accounts, address) / 1000000
               ? ph_fail(err, PH_EDENIED, "the certificate dates from when another account had the address")
               : PH_OK;
}

int ph_auth_find_certified_user(struct ph_auth *auth, struct ph_bytes addresses, uint64_t since_s,
                                struct ph_bytes claimed, struct ph_arena *arena, struct ph_id *out_user,
                                struct ph_error *err)
{
    struct ph_accounts *accounts = auth->options.accounts;
    struct ph_id wanted = {0};
    if (claimed.len > 0 && ph_auth_find_account(accounts, claimed, arena, &wanted, err) != PH_OK) {
        return err->code;
    }
    int result = PH_EDENIED;
    while (result == PH_EDENIED && addresses.len > 0) {
        result = ph_auth_find_account(accounts, ph_bytes_next_word(&addresses), arena, out_user, err);
        if (result == PH_OK && claimed.len > 0 && !ph_id_eq(*out_user, wanted)) {
            result = ph_fail(err, PH_EDENIED, "the client names another user than the certificate");
        }
        if (result == PH_OK) {
            result = check_certified(accounts, *out_user, since_s, err);
        }
        if (result == PH_OK) { /* a certificate always has a date, even if that is before 1970 */
            result = ph_valid_after_check(accounts, *out_user, "certificate", since_s > 0 ? since_s : 1, err);
        }
    }
    return result;
}

struct ph_bytes ph_token_throttle_name(struct ph_bytes token, struct ph_arena *arena)
{
    uint8_t hash[PH_TOKEN_HASH];
    ph_token_hash(token.len > 0 ? token : PH_BYTES(""), hash);
    return ph_bytes_str(ph_arena_printf(arena, "token:%02x%02x%02x%02x%02x%02x", hash[0], hash[1], hash[2],
                                        hash[3], hash[4], hash[5]));
}

void ph_auth_log_refused_token(struct ph_auth *auth, const char *protocol, struct ph_bytes name,
                               const struct ph_error *reason)
{
    struct ph_log_line line;
    ph_log_begin(&line, auth->options.log, PH_LOG_INFO, "token-refused");
    ph_log_str(&line, "protocol", protocol);
    ph_log_bytes(&line, "user", name);
    ph_log_str(&line, "reason", reason->text);
    ph_log_end(&line);
}
