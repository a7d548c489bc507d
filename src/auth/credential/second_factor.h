/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The second factor of an account. With one, the user's password no longer works in mail programs.
 *
 * A code works once, and wrong codes make further tries wait. Both are recorded without consensus: a server's check sees the checks
 * that have finished in its datacenter.
 *
 * Threads: any. Blocking: the store, except where a function answers from memory.
 */
#ifndef PH_AUTH_SECOND_FACTOR_H
#define PH_AUTH_SECOND_FACTOR_H

#include "auth/auth.h"

enum ph_second_factor {
    PH_SECOND_FACTOR_NONE,
    PH_SECOND_FACTOR_TOTP, /* the web pages take the password together with a code */
    PH_SECOND_FACTOR_OIDC, /* the OIDC provider has it, and the password works nowhere */
};

/* These three answer from memory. */
enum ph_second_factor ph_second_factor_of(struct ph_accounts *accounts, struct ph_id user);
/* Returns "none", "totp" or "oidc". */
const char *ph_second_factor_name(enum ph_second_factor factor);
/* Returns why the password of USER does not work for PROTOCOL, or NULL if it does. */
const char *ph_second_factor_refusal(struct ph_accounts *accounts, struct ph_id user, const char *protocol);

/* Sets FACTOR, and deletes the secret and the recovery codes. With TOTP, no code then works. It ends no session. */
int ph_second_factor_set(struct ph_accounts *accounts, struct ph_id user, enum ph_second_factor factor,
                         struct ph_error *err) PH_MUST_USE;
/* Deletes the second factor of USER, who is removed. */
int ph_second_factor_purge(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Ends the sessions of both pages, and the mail sessions that have logged in with the password. */
int ph_second_factor_end_sessions(struct ph_auth *auth, struct ph_id user, struct ph_error *err) PH_MUST_USE;

enum { PH_RECOVERY_CODES = 10, PH_RECOVERY_CODE_BYTES = 20 };
/* The store keeps only their hashes. */
struct ph_recovery_codes {
    char text[PH_RECOVERY_CODES][PH_RECOVERY_CODE_BYTES];
};

/* Turns TOTP on with SECRET (auth/credential/totp.h). Returns PH_EINVALID unless CODE is right for it now. It ends no session. */
int ph_second_factor_enrol(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes secret,
                           struct ph_bytes code, struct ph_recovery_codes *out_codes,
                           struct ph_error *err) PH_MUST_USE;
/* Replaces the recovery codes. */
int ph_recovery_codes_renew(struct ph_accounts *accounts, struct ph_id user,
                            struct ph_recovery_codes *out_codes, struct ph_error *err) PH_MUST_USE;
int ph_recovery_codes_count(struct ph_accounts *accounts, struct ph_id user, unsigned *out_count,
                            struct ph_error *err) PH_MUST_USE;

/* A lockdown ends the recovery codes and holds the authenticator app: a code is still needed, but none works. KEEPS releases the app. */
int ph_second_factor_review(struct ph_accounts *accounts, struct ph_id user, bool keeps, bool *out_was_held,
                            struct ph_error *err) PH_MUST_USE;

/* Uses up CODE, which is of the app or a recovery code. PH_EDENIED: it is wrong or used. PH_ELIMIT: too many were wrong. */
int ph_second_factor_check(struct ph_auth *auth, struct ph_id user, struct ph_bytes code,
                           struct ph_error *err) PH_MUST_USE;

/* Call it before ph_login_password: a user with TOTP then needs CODE too. CODE may be empty, and lives until DONE. */
void ph_login_expect_code(struct ph_login *login, struct ph_bytes code);
/* All but the first mean that the password was right. */
enum ph_login_code {
    PH_LOGIN_CODE_UNUSED,
    PH_LOGIN_CODE_MISSING,
    PH_LOGIN_CODE_REFUSED,
    PH_LOGIN_CODE_ACCEPTED
};
enum ph_login_code ph_login_code(const struct ph_login *login);

#endif
