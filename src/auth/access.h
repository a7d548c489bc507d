/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits on logins, and the ending of sessions on every server.
 *
 * Threads: any. Checks answer from memory; changes block on the store.
 */
#ifndef PH_AUTH_ACCESS_H
#define PH_AUTH_ACCESS_H

#include "auth/auth.h"

/* What a session has logged in with. The history and the log show these names. */
#define PH_CREDENTIAL_PASSWORD "password"
#define PH_CREDENTIAL_OIDC "oidc"
#define PH_CREDENTIAL_CERTIFICATE "certificate"
#define PH_CREDENTIAL_APP_PASSWORD "app-password:" /* and its name */
#define PH_CREDENTIAL_TOKEN "token:"               /* and its name */

/* Two selections besides one credential. HTTP checks the credentials of each request, so the first leaves its connections open. */
#define PH_SESSIONS_EXCEPT_HTTP ""
#define PH_SESSIONS_ALL "*"

/* Drops USER's cached credentials, and closes the sessions that SELECTION names: here at once, and on other servers at their next
 * poll. An error means that those may not learn of it. */
int ph_access_end_sessions(struct ph_auth *auth, struct ph_id user, const char *selection,
                           struct ph_error *err) PH_MUST_USE;
/* Splits what the observer of PH_ACCOUNT_END_SESSIONS gets. */
void ph_access_parse_ending(struct ph_bytes text, struct ph_id *out_user, struct ph_bytes *out_selection);

/* Reports whether a credential that was made for USER at the Unix time CREATED_MS still has an account. It allows for clocks that differ. */
bool ph_credential_survives(struct ph_accounts *accounts, struct ph_id user, int64_t created_ms);

/* Words separated by spaces. An empty list allows all. */
struct ph_login_limits {
    struct ph_bytes protocols;
    struct ph_bytes networks;
};
struct ph_login_limits ph_access_limits(struct ph_accounts *accounts, struct ph_id user,
                                        struct ph_arena *arena);
/* The lists may also have commas, or be "all". Sessions are not ended. PH_EINVALID names the bad word. */
int ph_access_set_limits(struct ph_accounts *accounts, struct ph_id user,
                         const struct ph_login_limits *limits, struct ph_error *err) PH_MUST_USE;
/* Checks LIMITS as that function does, and replaces them with their stored form, in ARENA. */
int ph_access_parse_limits(struct ph_login_limits *limits, struct ph_arena *arena,
                           struct ph_error *err) PH_MUST_USE;

/* Checks that USER is current and active, and applies the user's limits; the console also needs a role.
 * PEER NULL: only the protocol is checked. Every ph_login does this. */
int ph_access_check(struct ph_accounts *accounts, struct ph_id user, const char *protocol,
                    const struct ph_address *peer, struct ph_error *err) PH_MUST_USE;

#endif
