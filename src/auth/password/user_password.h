/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the passwords of users. Threads: any. Blocking: the store, and hashing, which takes tens of milliseconds. */
#ifndef PH_AUTH_USER_PASSWORD_H
#define PH_AUTH_USER_PASSWORD_H

#include "account/accounts.h"
#include "auth/password/password.h"
#include "store/account/user.h"

/* Hashes BYTES for the user at ADDRESS in the form that new passwords have. *OUT_ALG is in ARENA or static. */
int ph_accounts_hash(const struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes bytes,
                     struct ph_arena *arena, struct ph_bytes *out_alg, char out_hash[PH_PASSWORD_HASH_MAX],
                     struct ph_error *err) PH_MUST_USE;
/* Fills the hashes of ROW, whose id is set. */
int ph_user_hash_password(struct ph_accounts *accounts, struct ph_bytes password, struct ph_arena *arena,
                          struct ph_user_row *row, struct ph_error *err) PH_MUST_USE;

/* Reports whether a login has made the stored HASH from an earlier form of the same password. SCRAM_SALT is that of its row. */
bool ph_password_is_renewed(struct ph_bytes hash, struct ph_bytes scram_salt);

/* Precedes storing the new password in ROW. Without it, that of an account that was ever locked down does not log in. */
int ph_user_approve_password(struct ph_accounts *accounts, const struct ph_user_row *row,
                             struct ph_error *err) PH_MUST_USE;

int ph_user_add(struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes password,
                struct ph_error *err) PH_MUST_USE;
/* Returns PH_EDENIED if the directory has the password of USER, and PH_ENOTFOUND if there is no such user. */
int ph_user_check_local_password(struct ph_accounts *accounts, struct ph_id user,
                                 struct ph_error *err) PH_MUST_USE;
/* Returns PH_EINVALID for the password that a lockdown holds. No file replaces the new password. */
int ph_user_set_password(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes password,
                         struct ph_error *err) PH_MUST_USE;
/* Replaces the hash in SEEN with a current one of PREPARED, the same password. A password that was set since the Unix time SEEN_US,
 * when the row was read, stays. */
int ph_accounts_renew(struct ph_accounts *accounts, const struct ph_user_row *seen, uint64_t seen_us,
                      struct ph_bytes prepared, struct ph_error *err) PH_MUST_USE;
/* Returns PH_EINVALID if the password hash of USER would not survive a rename. */
int ph_user_check_hash_moves(struct ph_accounts *accounts, struct ph_id user,
                             struct ph_error *err) PH_MUST_USE;

#endif
