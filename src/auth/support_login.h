/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An administrator's login as a user, under a support grant (auth/support.h). The administrator logs in as usual, with all the
 * checks of their own account, and only then becomes the user.
 *
 * Threads: any.
 */
#ifndef PH_AUTH_SUPPORT_LOGIN_H
#define PH_AUTH_SUPPORT_LOGIN_H

#include "auth/auth.h"

struct ph_support_login {
    struct ph_id user;
    struct ph_id administrator;
    const char *protocol;
    const struct ph_address *peer;
};

/* Is told of each such login before it succeeds, and refuses it by failing. It may block. */
typedef int ph_support_observer(void *ctx, const struct ph_support_login *login, struct ph_error *err);
/* Call it while no login runs. Without an observer, such logins are refused. */
void ph_auth_observe_support(struct ph_auth *auth, ph_support_observer *observer, void *ctx);

/* Reports whether PROTOCOL has such logins. */
bool ph_support_is_offered(const char *protocol);
/* Splits NAME if it is "ADDRESS*ADMINISTRATOR" and not itself a valid address. The parts are borrowed. Never blocks. */
bool ph_support_split_name(struct ph_bytes name, struct ph_bytes *out_user,
                           struct ph_bytes *out_administrator);
/* Admits the administrator of LOGIN, who has been verified. Sets its user to the account of NAME, which is as the
 * client wrote it. Returns PH_EDENIED with the reason, or PH_EUNAVAILABLE. Blocking: the store and the directory. */
int ph_auth_admit_support(struct ph_auth *auth, struct ph_bytes name, struct ph_support_login *login,
                          struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

#endif
