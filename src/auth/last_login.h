/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last login of each account. A login only notes it in memory. A server writes its notes in the background, at most once an hour
 * for each account, and when it stops.
 *
 * USER is canonical. Threads: any. Blocking: the store, except for ph_last_login_note.
 */
#ifndef PH_AUTH_LAST_LOGIN_H
#define PH_AUTH_LAST_LOGIN_H

#include "auth/accounts.h"

enum { PH_LAST_LOGIN_FLUSH_SECONDS = 300 };

struct ph_last_logins;
struct ph_last_logins *ph_last_logins_new(void);
void ph_last_logins_free(struct ph_last_logins **logins);

/* PROTOCOL is static. */
void ph_last_login_note(struct ph_accounts *accounts, struct ph_bytes user, const char *protocol);
/* Writes the notes that are due, or with IS_FINAL all. Those that cannot be written are dropped. Call it from one thread. */
int ph_last_logins_flush(struct ph_accounts *accounts, bool is_final, struct ph_error *err) PH_MUST_USE;

struct ph_last_login {
    uint64_t unix_ms; /* 0: none is known */
    struct ph_bytes protocol;
};
int ph_last_login_get(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                      struct ph_last_login *out_login, struct ph_error *err) PH_MUST_USE;
int ph_last_login_remove(struct ph_accounts *accounts, struct ph_bytes user,
                         struct ph_error *err) PH_MUST_USE;

#endif
