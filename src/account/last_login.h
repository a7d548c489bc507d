/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last login and the recent logins of each account. A login only notes itself in memory. A server writes its notes in the
 * background: at the next flush if the address, protocol or credential is new to it, otherwise at most once an hour for each account,
 * and when it stops. Each server has a row of its own for the recent logins, and a reader merges all rows with its memory.
 *
 * Threads: any. Blocking: the store, except for ph_last_login_note.
 */
#ifndef PH_AUTH_LAST_LOGIN_H
#define PH_AUTH_LAST_LOGIN_H

#include "account/accounts.h"
#include "account/login_list.h"

/* The credential of an administrator's session as a user, followed by the administrator's name (auth/access.h). */
#define PH_CREDENTIAL_SUPPORT "support:"

enum { PH_LAST_LOGIN_FLUSH_SECONDS = 300, PH_RECENT_LOGINS_DAYS = 30 };

struct ph_last_logins;
struct ph_last_logins *ph_last_logins_new(void);
void ph_last_logins_free(struct ph_last_logins **logins);

/* PROTOCOL is static. CREDENTIAL is a name of auth/access.h. Support's login is a recent login, but never the last one. */
void ph_last_login_note(struct ph_accounts *accounts, struct ph_id user, const char *protocol,
                        const struct ph_address *peer, const char *credential);
/* Writes the notes that are due, or with IS_FINAL all. After a failure, the next call tries them again. SERVER identifies this server
 * among those of the store, also after a restart. Call it from one thread. */
int ph_last_logins_flush(struct ph_accounts *accounts, const struct ph_uuid *server, bool is_final,
                         struct ph_error *err) PH_MUST_USE;
/* Deletes expired logins from a local store, unless that was done within a day. Other stores expire the rows themselves. Call it from
 * the thread that flushes. */
int ph_last_logins_expire(struct ph_accounts *accounts, struct ph_error *err) PH_MUST_USE;

struct ph_last_login {
    uint64_t unix_ms; /* 0: none is known */
    struct ph_bytes protocol;
};
int ph_last_login_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                      struct ph_last_login *out_login, struct ph_error *err) PH_MUST_USE;
/* Adds the logins of the last PH_RECENT_LOGINS_DAYS to LIST. */
int ph_last_login_list(struct ph_accounts *accounts, struct ph_id user, struct ph_login_list *list,
                       struct ph_error *err) PH_MUST_USE;
/* Deletes both. USER need not be current. */
int ph_last_login_remove(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

#endif
