/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Password hashes of other systems, in Dovecot's notation: {SCHEME}value, {SCHEME.HEX}value or {SCHEME.B64}value.
 *
 * They are stored with the `alg` ph_foreign_hash_alg until the first login replaces them (auth.h). A hash that would take more than
 * about a second or 256 MiB to verify is refused, because any client can make the server compute it. Threads: any.
 */
#ifndef PH_AUTH_FOREIGN_HASH_H
#define PH_AUTH_FOREIGN_HASH_H

#include "auth/sasl/scram.h"

extern const char ph_foreign_hash_alg[];
/* The stored form for a user who has no password and cannot log in with one. */
#define PH_FOREIGN_HASH_NONE "{NONE}"

struct ph_foreign_hash {
    bool is_plain;         /* VALUE is the password itself */
    struct ph_bytes value; /* otherwise the form to store, which parses to itself */
    bool is_native;        /* an Argon2id hash with the sizes that ph_password_hash uses */
    bool has_scram;        /* a SCRAM-SHA-256 hash, whose keys are in SCRAM */
    struct ph_scram_keys scram;
};

/* Parses TEXT, which is of DEFAULT_SCHEME unless it has a prefix. Views point into TEXT or ARENA. PH_EINVALID: an unsupported scheme
 * or a malformed hash. PH_ELIMIT: too expensive. No error quotes the hash or password. */
int ph_foreign_hash_parse(struct ph_bytes text, struct ph_bytes default_scheme, struct ph_arena *arena,
                          struct ph_foreign_hash *out_hash, struct ph_error *err) PH_MUST_USE;
/* Checks that SCHEME, such as "SSHA.HEX", is supported. */
int ph_foreign_hash_check_scheme(struct ph_bytes scheme, struct ph_error *err) PH_MUST_USE;
/* Verifies PASSWORD against a stored form. The results are those of ph_password_verify. */
int ph_foreign_hash_verify(struct ph_bytes stored, struct ph_bytes password,
                           struct ph_error *err) PH_MUST_USE;

#endif
