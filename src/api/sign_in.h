/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Signing in, for both the console and the self-service page: sessions, the password and the second factor. A handler fills
 * `answer`, or fails with a text for the user.
 *
 * Threads: any. Blocking: the store, and the password hash.
 */
#ifndef PH_API_SIGN_IN_H
#define PH_API_SIGN_IN_H

#include "admin/core/operations.h"
#include "auth/credential/web_sessions.h"
#include "http/http.h"

/* A view of one request. All pointers are borrowed. ph_account_page_call and ph_api_page_call return one. */
struct ph_page_call {
    struct ph_admin *admin;
    const struct ph_http_request *request;
    enum ph_web_page page;
    unsigned session_seconds;
    struct ph_web_session *session; /* empty before signing in */
    struct ph_arena *arena;
    const json_t *body; /* an object, or NULL */
    json_t *answer;     /* an object */
    struct ph_error *err;
};

/* Returns the present address of the session's user. */
struct ph_bytes ph_page_user_name(const struct ph_page_call *call);
/* Returns the address that throttling and login limits apply to. */
const struct ph_address *ph_page_peer(const struct ph_page_call *call);
/* Reads the string NAME of the body. Missing and null count as empty. The text is NUL-terminated. */
int ph_page_text(const struct ph_page_call *call, const char *name, struct ph_bytes *out_text) PH_MUST_USE;

/* Starts a session for USER, whom the caller has verified, and puts its "token" into the answer. VIA is as in struct
 * ph_web_session. Returns PH_EDENIED if the user may not use the page: suspended, outside the login limits, or, on the console,
 * without a role. */
int ph_page_begin_session(const struct ph_page_call *call, struct ph_id user,
                          struct ph_bytes via) PH_MUST_USE;
/* Sets the call's session from TOKEN. Returns PH_EDENIED if there is none, or if its user may no longer use the page. */
int ph_page_authenticate(const struct ph_page_call *call, struct ph_bytes token) PH_MUST_USE;
/* Verifies the password of the session's user again. Returns PH_EDENIED with the text WRONG, or PH_ELIMIT. */
int ph_page_check_password(const struct ph_page_call *call, struct ph_bytes password,
                           const char *wrong) PH_MUST_USE;
/* Logs LOGIN, which has ended with RESULT. */
void ph_page_log_login(const struct ph_page_call *call, const struct ph_login *login, int result);

typedef int ph_page_handler(const struct ph_page_call *call);

/* Takes "user", "password" and "code". If a code is missing or wrong, it fails with PH_EDENIED and sets this member of the answer. */
#define PH_PAGE_NEEDS_CODE "secondFactor"
ph_page_handler ph_page_sign_in, ph_page_sign_out;
/* second_factor.c */
ph_page_handler ph_page_second_factor, ph_page_second_factor_on, ph_page_second_factor_off,
    ph_page_recovery_codes;

#endif
