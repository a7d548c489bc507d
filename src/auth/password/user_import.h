/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Credentials as text, for `user import` and `user export`.
 *
 * The text is that of foreign_hash.h, or "{JAMES}algorithm$hash" for a hash of Apache James. An Argon2id hash that comes with its
 * SCRAM keys is stored as Posthouse's own, so an export imports to the same rows. Threads: any.
 */
#ifndef PH_AUTH_USER_IMPORT_H
#define PH_AUTH_USER_IMPORT_H

#include "account/accounts.h"
#include "store/account/user.h"

struct ph_credential_text {
    struct ph_bytes password;
    struct ph_bytes scheme; /* of a password without a prefix */
    struct ph_bytes scram;  /* "{SCRAM-SHA-256}...", or empty */
};

/* Fills the hashes of ROW from TEXT. For a plain password it only checks it and sets *OUT_PLAIN, which is empty otherwise.
 * PH_EINVALID and PH_ELIMIT name what is wrong with the text. */
int ph_credential_parse(const struct ph_accounts *accounts, const struct ph_credential_text *text,
                        struct ph_arena *arena, struct ph_user_row *row, struct ph_bytes *out_plain,
                        struct ph_error *err) PH_MUST_USE;
struct ph_credential_text ph_credential_format(const struct ph_user_row *row, struct ph_arena *arena);
/* Checks whether STORED has the credential that ph_credential_parse returned. A plain password costs one hash. */
bool ph_credential_matches(struct ph_accounts *accounts, const struct ph_user_row *stored,
                           const struct ph_user_row *row, struct ph_bytes plain);

#endif
