/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Access tokens as signed JWTs (RFC 7519, RFC 9068), and the checks of their claims. An introspection response (RFC 7662) has the
 * same claims.
 *
 * Pure. Budget: PH_JWT_MAX bytes. Threads: any.
 */
#ifndef PH_DIRECTORY_JWT_H
#define PH_DIRECTORY_JWT_H

#include <jansson.h>

#include "base/bytes.h"
#include "base/error.h"

enum { PH_JWT_MAX = 16384, PH_JWT_SKEW_SECONDS = 60 };

struct ph_jwt {
    json_t *header;
    json_t *claims; /* untrusted until ph_jwt_is_signed_by returns true */
    json_t *jws;
};

/* Returns PH_EDENIED unless TEXT is a compact JWS with one of the algorithms RS, PS or ES 256, 384 or 512. OUT_JWT needs
 * ph_jwt_fini in either case. */
int ph_jwt_parse(struct ph_bytes text, struct ph_jwt *out_jwt, struct ph_error *err) PH_MUST_USE;
void ph_jwt_fini(struct ph_jwt *jwt);
/* KEYS is the array "keys" of a JWK set. Keys and URLs in the token's header are ignored. */
bool ph_jwt_is_signed_by(const struct ph_jwt *jwt, const json_t *keys);

struct ph_claim_rules {
    const char *issuer;
    const char *const *audiences;
    size_t audience_count;
    const char *scope; /* required scopes, separated by spaces */
    const char *user_claim;
    bool requires_email_verified;
    bool trusts_email; /* whatever email_verified says */
};

/* Checks issuer, audience, type, scope and start time, and returns PH_EDENIED with the reason. An introspection response may lack
 * `iss` and `exp`. */
int ph_claims_check(const struct ph_claim_rules *rules, const json_t *claims, bool is_introspected,
                    int64_t now_seconds, struct ph_error *err) PH_MUST_USE;
/* The same for an ID token that answers the request of CLIENT_ID with NONCE, and its expiry (OpenID Connect Core section 3.1.3.7). */
int ph_claims_check_id_token(const char *issuer, const char *client_id, const char *nonce,
                             const json_t *claims, int64_t now_seconds, struct ph_error *err) PH_MUST_USE;
/* Returns the Unix time at which the token expires, or INT64_MAX. */
int64_t ph_claims_expiry(const json_t *claims);
/* Finds the login name, which belongs to CLAIMS. Returns PH_EDENIED with the reason. */
int ph_claims_user(const struct ph_claim_rules *rules, const json_t *claims, struct ph_bytes *out_name,
                   struct ph_error *err) PH_MUST_USE;

/* Returns the string member NAME of OBJECT, or an empty view. */
struct ph_bytes ph_claim_text(const json_t *object, const char *name);

#endif
