/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sessions of the self-service page and the console. They are in the store, so every node accepts them and a restart keeps them.
 *
 * A token holds 256 random bits, the page, the user's id and how they signed in. The store has only a hash of the token and of a stamp of the user's
 * password, in a row that expires. A session therefore ends with any change of the password, and with a lockdown.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_WEB_SESSIONS_H
#define PH_AUTH_WEB_SESSIONS_H

#include "account/accounts.h"
#include "base/id.h"
#include "db/db.h"

/* The protocol names of the pages' logins. */
#define PH_WEB_PROTOCOL "account"
#define PH_CONSOLE_PROTOCOL "console"

/* A session of PH_WEB_INVITATION is the link of `user invite`. It can only set the password. */
enum ph_web_page { PH_WEB_SELF_SERVICE, PH_WEB_CONSOLE, PH_WEB_INVITATION };

static inline const char *ph_web_protocol(enum ph_web_page page)
{
    return page == PH_WEB_CONSOLE ? PH_CONSOLE_PROTOCOL : PH_WEB_PROTOCOL;
}

static inline bool ph_is_web_protocol(const char *protocol)
{
    return strcmp(protocol, PH_WEB_PROTOCOL) == 0 || strcmp(protocol, PH_CONSOLE_PROTOCOL) == 0;
}

/* Returns the page that TOKEN claims to be of. Only a session of the console has PH_WEB_CONSOLE, and no API token does. */
enum ph_web_page ph_web_token_page(struct ph_bytes token);

#define PH_WEB_VIA_CODE "code"

enum { PH_WEB_SESSION_HASH_BYTES = 32 };

/* A hash of the stored form of a user's password, and of their epoch (account/epoch.h). */
struct ph_password_stamp {
    uint8_t hash[PH_WEB_SESSION_HASH_BYTES];
};
/* Reads the stamp of USER. Returns PH_ENOTFOUND, with a stamp of zeros, if the user does not exist. */
int ph_password_stamp_get(struct ph_accounts *accounts, struct ph_id user,
                          struct ph_password_stamp *out_stamp, struct ph_error *err) PH_MUST_USE;

struct ph_web_session {
    struct ph_id user;
    struct ph_bytes token; /* ASCII */
    struct ph_password_stamp stamp;
    enum ph_web_page page;
    /* Empty: the user gave only a password. Otherwise UTF-8 that says how they were verified, such as PH_WEB_VIA_CODE or "oidc".
     * The holder of the token can read it, but not change it. */
    struct ph_bytes via;
};

/* Stores a new session with the other members of SESSION, and sets its token, in ARENA. */
int ph_web_session_begin(struct ph_db *db, const struct ph_clock *clock, struct ph_web_session *session,
                         unsigned seconds, struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;
/* Finds the session of TOKEN, which it borrows. Returns PH_EDENIED if there is none, or if it has ended.
 * The caller checks that its user still has access. */
int ph_web_session_find(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes token,
                        struct ph_arena *arena, struct ph_web_session *out_session,
                        struct ph_error *err) PH_MUST_USE;
/* Returns the name of the session's mark in PH_RECORD_WEB_SESSIONS, which reveals nothing of the token. */
struct ph_bytes ph_web_session_id(const struct ph_web_session *session, struct ph_arena *arena);
int ph_web_session_end(struct ph_db *db, const struct ph_web_session *session,
                       struct ph_error *err) PH_MUST_USE;

#endif
