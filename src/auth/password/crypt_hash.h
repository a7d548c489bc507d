/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Self-describing hashes: those of crypt(3), verified by libxcrypt, and Argon2, verified by libargon2. Threads: any.
 */
#ifndef PH_AUTH_CRYPT_HASH_H
#define PH_AUTH_CRYPT_HASH_H

#include "base/bytes.h"
#include "base/error.h"

/* Checks the syntax and the cost without computing the hash. PH_EINVALID: malformed or unsupported. PH_ELIMIT: too expensive. */
int ph_crypt_hash_check(struct ph_bytes hash, struct ph_error *err) PH_MUST_USE;
/* Verifies PASSWORD against a checked HASH. The results are those of ph_password_verify. */
int ph_crypt_hash_verify(struct ph_bytes hash, struct ph_bytes password, struct ph_error *err) PH_MUST_USE;
/* Reports whether a checked HASH is Argon2id with one lane, a salt of 16 bytes and a result of 32. */
bool ph_crypt_hash_is_native(struct ph_bytes hash);

#endif
