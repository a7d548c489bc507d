/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logins without the user's own password: with an app password, an access token from the OIDC provider, or a client
 * certificate. All need an account that exists, is not suspended, and is still enabled in the directory.
 *
 * Threads: any that may block. Blocking: the store, the directory and the provider.
 * Errors: PH_EDENIED with the reason, or PH_EUNAVAILABLE.
 */
#ifndef PH_AUTH_DELEGATED_H
#define PH_AUTH_DELEGATED_H

#include "auth/auth.h"
#include "directory/oidc_sign_in.h"

/* Reports whether the OIDC provider could issue a token that opens the account of USER. */
bool ph_auth_admits_oidc(struct ph_auth *auth, struct ph_id user);
/* Enables logins with tokens, and takes ownership of OIDC. Call it before the first login. */
void ph_auth_set_oidc(struct ph_auth *auth, struct ph_oidc *oidc);
/* Reports whether access tokens are accepted. */
bool ph_auth_has_oidc(const struct ph_auth *auth);
/* Returns the provider's client, or NULL. */
struct ph_oidc *ph_auth_oidc(const struct ph_auth *auth);

/* Like ph_login_password, for a bearer token, which must live until DONE. Needs ph_auth_has_oidc. */
void ph_login_token(struct ph_login *login, struct ph_bytes token, ph_login_done *done, void *ctx);
/* The same for a browser that returns from the provider. CALLBACK must live until DONE. */
void ph_login_callback(struct ph_login *login, const struct ph_oidc_callback *callback, ph_login_done *done,
                       void *ctx);

/* Finds the account for NAME by the rules for login names. */
int ph_auth_find_account(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                         struct ph_id *out_user, struct ph_error *err) PH_MUST_USE;

/* Notes that a listener offers SASL EXTERNAL, for ph_auth_admits_certificate. Call it before other threads use AUTH. */
void ph_auth_note_certificate_logins(struct ph_auth *auth);
/* Reports whether a new certificate could log in to USER's account on this server. Never blocks. */
bool ph_auth_admits_certificate(struct ph_auth *auth, struct ph_id user);

/* Enables SASL EXTERNAL for LOGIN. ADDRESSES are those of a verified client certificate, separated by spaces. They are copied.
 * SINCE_S is its notBefore, in Unix seconds. */
void ph_login_set_certificate(struct ph_login *login, struct ph_bytes addresses, uint64_t since_s);
/* Finds the account of the first of ADDRESSES that is a user's, or with a CLAIMED name checks that it is the account of one of them.
 * Shared mailboxes do not count, nor does an address that another account had after SINCE_S, or whose account was locked down since. */
int ph_auth_find_certified_user(struct ph_auth *auth, struct ph_bytes addresses, uint64_t since_s,
                                struct ph_bytes claimed, struct ph_arena *arena, struct ph_id *out_user,
                                struct ph_error *err) PH_MUST_USE;

/* Checks that USER is current and still has access: the one rule for everything that outlasts a login. */
int ph_auth_check_account(struct ph_auth *auth, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* Only the part that concerns the directory. It costs nothing without one. */
int ph_auth_check_directory(struct ph_auth *auth, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* Also returns PH_ENOTFOUND: PASSWORD is none of the user's app passwords, and may be their own. OUT_NAME is as in
 * struct ph_app_password_use. */
int ph_auth_verify_app_password(struct ph_auth *auth, const char *protocol, struct ph_id user,
                                struct ph_bytes password, char *out_name, struct ph_error *err) PH_MUST_USE;

struct ph_token_login {
    struct ph_bytes token;
    const struct ph_oidc_callback
        *callback;           /* NULL: the token is an access token; otherwise it is this one's code */
    struct ph_bytes claimed; /* the name that the client sent with the token, or empty */
    struct ph_id user;       /* out: the account, once it is found */
    struct ph_bytes name;    /* out: its address, or else the token's user if known; in the arena */
    bool has_expired;        /* out */
};
int ph_auth_verify_token(struct ph_auth *auth, struct ph_token_login *login, struct ph_arena *arena,
                         struct ph_error *err) PH_MUST_USE;
/* Returns the name under which failures with TOKEN are counted. It is not the user's, so that wrong passwords and bad tokens
 * do not lock each other out. */
struct ph_bytes ph_token_throttle_name(struct ph_bytes token, struct ph_arena *arena);
/* Logs the reason at the time of the error challenge, because many clients disconnect instead of answering it. */
void ph_auth_log_refused_token(struct ph_auth *auth, const char *protocol, struct ph_bytes name,
                               const struct ph_error *reason);

#endif
