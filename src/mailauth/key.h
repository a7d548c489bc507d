/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DKIM keys: generation, import, export, and the signature of a digest (RFC 6376, RFC 8301, RFC 8463).
 *
 * A private key is stored as PKCS #8 and a public key as the bytes of the record's p= tag. Threads: any; several
 * threads may sign with one key.
 */
#ifndef PH_MAILAUTH_KEY_H
#define PH_MAILAUTH_KEY_H

#include "base/buf.h"

enum ph_dkim_algorithm { PH_DKIM_RSA, PH_DKIM_ED25519, PH_DKIM_ALGORITHM_COUNT };

enum {
    PH_DKIM_DIGEST_BYTES = 32,
    PH_DKIM_KEY_BYTES_MAX = 4096,
    PH_DKIM_PEM_BYTES_MAX = 32768,
};

/* Returns "rsa" or "ed25519", as in the k= tag. */
const char *ph_dkim_algorithm_name(enum ph_dkim_algorithm algorithm);
/* Also accepts the names of the a= tag, in any letter case. */
int ph_dkim_algorithm_parse(struct ph_bytes name, enum ph_dkim_algorithm *out_algorithm,
                            struct ph_error *err) PH_MUST_USE;

struct ph_dkim_key;

/* Generates RSA-2048 or Ed25519. RSA takes up to a second. */
int ph_dkim_key_generate(enum ph_dkim_algorithm algorithm, struct ph_dkim_key **out_key,
                         struct ph_error *err) PH_MUST_USE;
/* Reads an unencrypted private key in PEM: RSA of 1024 to 4096 bits, or Ed25519. PH_EINVALID for anything else. */
int ph_dkim_key_from_pem(struct ph_bytes pem, struct ph_dkim_key **out_key, struct ph_error *err) PH_MUST_USE;
/* Reads what ph_dkim_key_export wrote. PH_ECORRUPT for anything else. */
int ph_dkim_key_load(struct ph_bytes private_key, struct ph_dkim_key **out_key,
                     struct ph_error *err) PH_MUST_USE;
void ph_dkim_key_free(struct ph_dkim_key **key);

enum ph_dkim_algorithm ph_dkim_key_algorithm(const struct ph_dkim_key *key);
/* Appends up to PH_DKIM_KEY_BYTES_MAX bytes to each buffer. The caller wipes PRIVATE_KEY. */
int ph_dkim_key_export(const struct ph_dkim_key *key, struct ph_buf *private_key, struct ph_buf *public_key,
                       struct ph_error *err) PH_MUST_USE;
/* Appends the signature of a SHA-256 digest, in base64. */
int ph_dkim_key_sign(const struct ph_dkim_key *key, const uint8_t digest[PH_DKIM_DIGEST_BYTES],
                     struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

void ph_dkim_base64(struct ph_bytes bytes, struct ph_buf *out);

#endif
