/* SPDX-License-Identifier: Apache-2.0 */
/*
 * App passwords: random passwords that a user gives to one mail program each. An app password is valid only for the protocols chosen
 * at its creation, whatever directory holds the user's own password, and never for the users' page. The store keeps only a hash.
 * Every login reads the store, so a revocation takes effect on all nodes without waiting for a cache.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_APP_PASSWORDS_H
#define PH_AUTH_APP_PASSWORDS_H

#include "account/accounts.h"
#include "store/account/app_password.h"

#define PH_APP_PASSWORD_PROTOCOLS "imap pop3 submission managesieve jmap"

enum {
    PH_APP_PASSWORD_TEXT_MAX = 30,
    PH_APP_PASSWORD_NAME_MAX = 64,
    PH_APP_PASSWORDS_MAX = 50,         /* per user */
    PH_APP_PASSWORD_USE_SECONDS = 3600 /* the last use is written at most once in this time */
};

struct ph_app_password_options {
    struct ph_id user;
    struct ph_bytes name; /* unique per user */
    struct ph_bytes
        protocols; /* separated by spaces or commas; "smtp" and "sieve" are aliases; empty or "all": all */
};
/* Creates a password and writes it to OUT_TEXT; it cannot be read again. The caller checks that the user exists.
 * Returns PH_EINVALID for a bad name or protocol, PH_ECONFLICT if the name is taken, PH_ELIMIT if the user has too many. */
int ph_app_password_create(struct ph_accounts *accounts, const struct ph_clock *clock,
                           const struct ph_app_password_options *options,
                           char out_text[PH_APP_PASSWORD_TEXT_MAX], struct ph_error *err) PH_MUST_USE;
/* Returns PH_ENOTFOUND if USER has no app password of that name. */
int ph_app_password_revoke(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes name,
                           struct ph_error *err) PH_MUST_USE;
/* Lists by name. A keyspace without the table has none. */
int ph_app_password_list(struct ph_db *db, struct ph_id user, ph_app_password_each *each, void *ctx,
                         struct ph_error *err) PH_MUST_USE;
/* Reports whether ROW was made for the present account USER, and since its last lockdown. Does not block. */
bool ph_app_password_is_valid(struct ph_accounts *accounts, struct ph_id user,
                              const struct ph_app_password_row *row);
/* Adds the removal of all app passwords of USER to PLAN. */
int ph_app_password_forget_user(struct ph_db *db, struct ph_id user, struct ph_plan *plan,
                                struct ph_error *err) PH_MUST_USE;

enum { PH_APP_PASSWORD_HASH = 32 };
/* Hashes TEXT if it has the form of an app password. Letter case, hyphens and spaces do not matter. */
bool ph_app_password_hash(struct ph_bytes text, uint8_t out_hash[PH_APP_PASSWORD_HASH]);

struct ph_app_password_use {
    struct ph_id user;
    const uint8_t *hash;
    const char *protocol;
    const struct ph_clock *clock; /* NULL: do not record the use */
    char *out_name; /* NULL, or PH_APP_PASSWORD_NAME_MAX + 1 bytes for the name of the app password */
};
/* Returns PH_OK if the user has this app password for this protocol, PH_EDENIED if it is for other protocols, and PH_ENOTFOUND
 * if the user has no such app password. Does not check whether the user may log in. */
int ph_app_password_check(struct ph_accounts *accounts, const struct ph_app_password_use *use,
                          struct ph_error *err) PH_MUST_USE;

#endif
