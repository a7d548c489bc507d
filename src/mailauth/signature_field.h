/* SPDX-License-Identifier: Apache-2.0 */
/* The parser for a received DKIM-Signature field (RFC 6376 sections 3.5 and 6.1.1). It is pure and accepts any bytes. */
#ifndef PH_MAILAUTH_SIGNATURE_FIELD_H
#define PH_MAILAUTH_SIGNATURE_FIELD_H

#include "mailauth/key.h"
#include "mailauth/verifier.h"

enum { PH_DKIM_RSA_BITS_MIN = 1024, PH_DKIM_RSA_BITS_MAX = 8192 };

struct ph_dkim_signature_field {
    enum ph_dkim_algorithm algorithm;
    bool is_header_simple;
    bool is_body_simple;
    bool has_subdomain_identity; /* the domain of i= differs from d= */
    bool has_length;
    uint64_t length;
    const char *key_name; /* where the key is published */
    struct ph_bytes body_hash;
    struct ph_bytes signature;
    /* These point into the field. */
    struct ph_bytes names;         /* h= */
    struct ph_bytes raw_signature; /* the part that the header hash leaves out */
};

/* Parses the VALUE of a field, allocating a bounded amount in ARENA. Always sets the texts of OUT_RESULT. Returns false, and
 * sets its status and reason, if the signature is unusable regardless of the key. */
bool ph_dkim_signature_field_parse(struct ph_bytes value, uint64_t unix_seconds, struct ph_arena *arena,
                                   struct ph_dkim_signature_field *out_field,
                                   struct ph_dkim_result *out_result);

/* Sets the status and the reason, and returns false. */
static inline bool ph_dkim_refuse(struct ph_dkim_result *result, enum ph_dkim_status status,
                                  const char *reason)
{
    result->status = status;
    result->reason = reason;
    return false;
}

#endif
