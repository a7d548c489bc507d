/* SPDX-License-Identifier: Apache-2.0 */
/* What the handlers of the self-service page share. A handler fills `answer`, or fails with a text for the user. */
#ifndef PH_API_ACCOUNT_CALL_PRIVATE_H
#define PH_API_ACCOUNT_CALL_PRIVATE_H

#include "api/account/self_service.h"
#include "api/sign_in.h"

struct ph_account_call {
    const struct ph_self_service *service;
    struct ph_admin *admin;
    const struct ph_http_request *request;
    struct ph_web_session session; /* empty before signing in */
    struct ph_arena arena;
    json_t *body;   /* an object; NULL for GET and DELETE */
    json_t *answer; /* an object */
    struct ph_error *err;
};

/* Reads the string NAME of the body. Missing and null count as empty. The text is NUL-terminated. */
int ph_account_text(struct ph_account_call *call, const char *name, struct ph_bytes *out_text) PH_MUST_USE;
/* Reads the required boolean NAME of the body. */
int ph_account_flag(struct ph_account_call *call, const char *name, bool *out_flag) PH_MUST_USE;
/* Returns the present address of the session's user. */
struct ph_bytes ph_account_user_name(const struct ph_account_call *call);
/* Returns TEXT as a new JSON string; an empty one if it is not UTF-8. */
json_t *ph_account_string(struct ph_bytes text);

struct ph_account_operation {
    const char *name;
    json_t *arguments;      /* consumed; NULL for none */
    const char *user_key;   /* the argument that gets the session's user; NULL for "user" */
    struct ph_bytes secret; /* the operation's content */
    json_t *items;          /* an array that collects the items, or NULL */
    json_t *result;         /* an object that gets the members of the result, or NULL */
};
/* Runs an administrative operation on the session's user, and in that user's name. */
int ph_account_run(struct ph_account_call *call, const struct ph_account_operation *operation) PH_MUST_USE;

/* Returns the view of CALL that api/sign_in.h takes. */
struct ph_page_call ph_account_page_call(struct ph_account_call *call);
/* Sets the call's session from the request. Returns PH_EDENIED if there is none or its user may no longer log in. */
int ph_account_authenticate(struct ph_account_call *call) PH_MUST_USE;

typedef int ph_account_handler(struct ph_account_call *call);

/* sign_in.c */
ph_account_handler ph_account_sign_in, ph_account_sign_out, ph_account_get, ph_account_change_password;
ph_account_handler ph_account_invitation, ph_account_invitation_accept;
ph_account_handler ph_account_second_factor, ph_account_second_factor_on, ph_account_second_factor_off,
    ph_account_recovery_codes;
/* language.c */
ph_account_handler ph_account_texts, ph_account_language_put;
/* Adds the user's own language, if any, and the one that their mail is written in to the answer. */
void ph_account_add_language(struct ph_account_call *call);
/* sso.c */
ph_account_handler ph_account_sso, ph_account_sso_start, ph_account_sso_finish;
/* programs.c */
ph_account_handler ph_account_app_passwords, ph_account_app_password_create, ph_account_app_password_revoke,
    ph_account_mail_program, ph_account_logins, ph_account_access;
/* out_of_office.c */
ph_account_handler ph_account_out_of_office_get, ph_account_out_of_office_put;
/* forwarding.c */
ph_account_handler ph_account_forwarding_get, ph_account_forwarding_put;
/* junk.c */
ph_account_handler ph_account_junk, ph_account_junk_move;
/* senders.c */
ph_account_handler ph_account_senders, ph_account_sender_add, ph_account_sender_remove;
/* storage.c */
ph_account_handler ph_account_quota, ph_account_deleted_search, ph_account_deleted_restore;

#endif
