/* SPDX-License-Identifier: Apache-2.0 */
/* The hashes of a received message that its DKIM signatures cover (RFC 6376 section 3.7). Threads: one at a time. */
#ifndef PH_MAILAUTH_SIGNED_CONTENT_H
#define PH_MAILAUTH_SIGNED_CONTENT_H

#include <openssl/types.h>

#include "base/array.h"
#include "mailauth/canonical.h"
#include "mailauth/signature_field.h"

/* The fields of a header, sorted by name, so that a long h= tag does not take quadratic time. */
struct ph_dkim_header_index {
    PH_ARRAY(struct ph_dkim_indexed_field) fields;
};

/* HEADER is borrowed until ph_dkim_header_index_fini. */
void ph_dkim_header_index_init(struct ph_dkim_header_index *index, struct ph_bytes header);
void ph_dkim_header_index_fini(struct ph_dkim_header_index *index);
/* Hashes the fields that FIELD signs, and then WHOLE, the part of the header that FIELD was parsed from. Returns false if
 * OpenSSL fails. */
bool ph_dkim_header_hash(struct ph_dkim_header_index *index, const struct ph_dkim_signature_field *field,
                         struct ph_bytes whole, uint8_t out_digest[PH_DKIM_DIGEST_BYTES]);

struct ph_dkim_body_digest {
    uint64_t length; /* of the canonical body; UINT64_MAX for all of it */
    bool is_done;    /* false at the end: the body is shorter than `length` */
    uint8_t bytes[PH_DKIM_DIGEST_BYTES];
};

/* One pass over the body, for all signatures with the same canonicalization. Zero it first; do not move it afterwards. */
struct ph_dkim_body_hash {
    struct ph_dkim_body body;
    EVP_MD_CTX *hash;
    bool has_failed; /* OpenSSL failed */
    uint64_t length;
    struct ph_dkim_body_digest digests[PH_DKIM_SIGNATURES_MAX]; /* in the order of the requests */
    unsigned count;
    uint64_t next_length; /* the smallest `length` that is not done */
};

/* Requests the digest for FIELD, before the first piece. It is valid after ph_dkim_body_hash_end. */
const struct ph_dkim_body_digest *ph_dkim_body_hash_request(struct ph_dkim_body_hash *hash,
                                                            const struct ph_dkim_signature_field *field);
/* Both do nothing without a request. */
void ph_dkim_body_hash_feed(struct ph_dkim_body_hash *hash, struct ph_bytes piece);
void ph_dkim_body_hash_end(struct ph_dkim_body_hash *hash);
void ph_dkim_body_hash_fini(struct ph_dkim_body_hash *hash);

#endif
