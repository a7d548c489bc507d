/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libjose verifies the signatures. The algorithm must be on a fixed list and match the key's type, so that a token cannot choose
 * "none", or HMAC with a public key as the secret (RFC 8725 section 3.1).
 */
#include "directory/jwt.h"

#include <jose/jose.h>
#include <openssl/err.h>
#include <stdlib.h>

#include "base/mem.h"

enum { KEYS_TRIED_MAX = 16 };

static const struct algorithm {
    const char *name;
    const char *key_type;
    const char *curve;
} algorithms[] = {
    {"RS256", "RSA", ""},     {"RS384", "RSA", ""},     {"RS512", "RSA", ""},
    {"PS256", "RSA", ""},     {"PS384", "RSA", ""},     {"PS512", "RSA", ""},
    {"ES256", "EC", "P-256"}, {"ES384", "EC", "P-384"}, {"ES512", "EC", "P-521"},
};

static struct ph_bytes text_of(const json_t *value)
{
    return json_is_string(value) ? ph_bytes_of(json_string_value(value), json_string_length(value))
                                 : PH_BYTES("");
}

struct ph_bytes ph_claim_text(const json_t *object, const char *name)
{
    return text_of(json_object_get(object, name));
}

static bool has_text(const json_t *object, const char *name, const char *text)
{
    return ph_bytes_eq(ph_claim_text(object, name), ph_bytes_str(text));
}

static const struct algorithm *algorithm_of(const json_t *header)
{
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        if (has_text(header, "alg", algorithms[i].name)) {
            return &algorithms[i];
        }
    }
    return NULL;
}

/* ---- Signatures ---- */

static json_t *decode_object(struct ph_bytes part)
{
    uint8_t *bytes = ph_zalloc(part.len + 1);
    const size_t len = part.len == 0 ? SIZE_MAX : jose_b64_dec_buf(part.ptr, part.len, bytes, part.len);
    json_t *value =
        len == SIZE_MAX ? NULL : json_loadb((const char *)bytes, len, JSON_REJECT_DUPLICATES, NULL);
    free(bytes);
    if (!json_is_object(value)) {
        json_decref(value);
        return NULL;
    }
    return value;
}

static struct ph_bytes next_part(struct ph_bytes *rest)
{
    const struct ph_bytes part = ph_bytes_first(*rest, ph_bytes_find(*rest, '.'));
    *rest = ph_bytes_from(*rest, part.len + 1);
    return part;
}

static bool is_base64url(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (memchr(JOSE_B64_MAP, text.ptr[i], sizeof JOSE_B64_MAP - 1) == NULL) {
            return false;
        }
    }
    return text.len > 0;
}

int ph_jwt_parse(struct ph_bytes text, struct ph_jwt *out_jwt, struct ph_error *err)
{
    *out_jwt = (struct ph_jwt){0};
    struct ph_bytes signature = text;
    const struct ph_bytes header = next_part(&signature);
    const struct ph_bytes payload = next_part(&signature);
    if (text.len <= PH_JWT_MAX && is_base64url(header) && is_base64url(payload) && is_base64url(signature)) {
        out_jwt->header = decode_object(header);
        out_jwt->claims = decode_object(payload);
    }
    if (out_jwt->header == NULL || out_jwt->claims == NULL) {
        return ph_fail(err, PH_EDENIED, "the token is not a signed JWT; opaque tokens need oidc.client_id");
    }
    if (algorithm_of(out_jwt->header) == NULL) {
        return ph_fail(err, PH_EDENIED, "the token's algorithm is not RS, PS or ES 256, 384 or 512");
    }
    if (json_object_get(out_jwt->header, "crit") != NULL) {
        return ph_fail(err, PH_EDENIED, "the token has a critical header extension");
    }
    out_jwt->jws = json_pack("{s:s%, s:s%, s:s%}", "protected", (const char *)header.ptr, header.len,
                             "payload", (const char *)payload.ptr, payload.len, "signature",
                             (const char *)signature.ptr, signature.len);
    return PH_OK;
}

void ph_jwt_fini(struct ph_jwt *jwt)
{
    json_decref(jwt->header);
    json_decref(jwt->claims);
    json_decref(jwt->jws);
    *jwt = (struct ph_jwt){0};
}

static bool fits(const json_t *key, const json_t *header)
{
    const struct algorithm *algorithm = algorithm_of(header);
    const struct ph_bytes id = ph_claim_text(header, "kid");
    return algorithm != NULL && has_text(key, "kty", algorithm->key_type) &&
           has_text(key, "crv", algorithm->curve) &&
           (has_text(key, "alg", "") || has_text(key, "alg", algorithm->name)) &&
           (has_text(key, "use", "") || has_text(key, "use", "sig")) &&
           (id.len == 0 || ph_bytes_eq(id, ph_claim_text(key, "kid")));
}

/* Without a handler libjose writes to standard error. */
static void ignore_error(void *ctx, const char *file, int line, uint64_t code, const char *format,
                         va_list arguments)
{
    (void)ctx;
    (void)file;
    (void)line;
    (void)code;
    (void)format;
    (void)arguments;
}

bool ph_jwt_is_signed_by(const struct ph_jwt *jwt, const json_t *keys)
{
    jose_cfg_t *config = jose_cfg();
    if (config == NULL) {
        return false;
    }
    jose_cfg_set_err_func(config, ignore_error, NULL);
    bool is_signed = false;
    unsigned tried = 0;
    for (size_t i = 0; !is_signed && tried < KEYS_TRIED_MAX && i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        if (jwt->jws != NULL && fits(key, jwt->header)) {
            tried++;
            is_signed = jose_jws_ver(config, jwt->jws, NULL, key, false);
        }
    }
    jose_cfg_decref(config);
    ERR_clear_error();
    return is_signed;
}

/* ---- Claims ---- */

/* Reports whether VALUE is WANTED, or an array that contains it. */
static bool lists(const json_t *value, struct ph_bytes wanted)
{
    bool is_listed = ph_bytes_eq(text_of(value), wanted);
    for (size_t i = 0; !is_listed && i < json_array_size(value); i++) {
        is_listed = ph_bytes_eq(text_of(json_array_get(value, i)), wanted);
    }
    return is_listed && wanted.len > 0;
}

/* Some providers name no audience. The client that the token was issued to then takes its place. */
static bool has_audience(const struct ph_claim_rules *rules, const json_t *claims)
{
    const json_t *audience = json_object_get(claims, "aud");
    if (audience == NULL || (json_is_array(audience) && json_array_size(audience) == 0)) {
        audience = json_object_get(claims, "client_id");
    }
    for (size_t i = 0; i < rules->audience_count; i++) {
        if (lists(audience, ph_bytes_str(rules->audiences[i]))) {
            return true;
        }
    }
    return false;
}

/* Scopes are case-sensitive, and come as an array or separated by spaces. */
static bool grants(const json_t *scopes, struct ph_bytes wanted)
{
    struct ph_bytes rest = text_of(scopes);
    while (rest.len > 0) {
        if (ph_bytes_eq(ph_bytes_next_word(&rest), wanted)) {
            return true;
        }
    }
    return lists(scopes, wanted);
}

static int check_scope(const struct ph_claim_rules *rules, const json_t *claims, struct ph_error *err)
{
    struct ph_bytes rest = ph_bytes_trim(ph_bytes_str(rules->scope));
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        if (!grants(json_object_get(claims, "scope"), word) &&
            !grants(json_object_get(claims, "scp"), word)) {
            return ph_fail(err, PH_EDENIED, "the token lacks the scope %.*s", (int)word.len,
                           (const char *)word.ptr);
        }
    }
    return PH_OK;
}

/* Recognizes the other tokens that a provider signs with the same key, and tokens that are bound to a key of the client. */
static bool is_bearer_access_token(const json_t *claims)
{
    return !has_text(claims, "typ", "ID") && !has_text(claims, "typ", "Refresh") &&
           !has_text(claims, "typ", "Offline") && !has_text(claims, "token_use", "id") &&
           !has_text(claims, "token_use", "refresh_token") &&
           !has_text(claims, "token_type", "refresh_token") && !has_text(claims, "token_type", "id_token") &&
           json_object_get(claims, "events") == NULL && !json_is_object(json_object_get(claims, "cnf"));
}

int64_t ph_claims_expiry(const json_t *claims)
{
    const json_t *expiry = json_object_get(claims, "exp");
    const double seconds = json_number_value(expiry);
    if (expiry == NULL || seconds > 1e15) {
        return INT64_MAX;
    }
    return seconds < 0 ? 0 : (int64_t)seconds;
}

static int check_issuer(const char *issuer, const json_t *claims, struct ph_error *err)
{
    return has_text(claims, "iss", issuer)
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "the token's issuer is not oidc.issuer");
}

static int check_times(const json_t *claims, bool needs_expiry, int64_t now_seconds, struct ph_error *err)
{
    const json_t *start = json_object_get(claims, "nbf");
    if (needs_expiry && !json_is_number(json_object_get(claims, "exp"))) {
        return ph_fail(err, PH_EDENIED, "the token has no expiry time");
    }
    if (start != NULL &&
        (!json_is_number(start) || json_number_value(start) > (double)(now_seconds + PH_JWT_SKEW_SECONDS))) {
        return ph_fail(err, PH_EDENIED, "the token is not valid yet: compare the clocks");
    }
    return PH_OK;
}

int ph_claims_check(const struct ph_claim_rules *rules, const json_t *claims, bool is_introspected,
                    int64_t now_seconds, struct ph_error *err)
{
    if ((!is_introspected || json_object_get(claims, "iss") != NULL) &&
        check_issuer(rules->issuer, claims, err) != PH_OK) {
        return PH_EDENIED;
    }
    if (!has_audience(rules, claims)) {
        return ph_fail(err, PH_EDENIED, "the token's audience is not in oidc.audiences");
    }
    if (check_times(claims, !is_introspected, now_seconds, err) != PH_OK) {
        return PH_EDENIED;
    }
    if (!is_bearer_access_token(claims)) {
        return ph_fail(err, PH_EDENIED, "the token is not a bearer access token");
    }
    return check_scope(rules, claims, err);
}

int ph_claims_check_id_token(const char *issuer, const char *client_id, const char *nonce,
                             const json_t *claims, int64_t now_seconds, struct ph_error *err)
{
    const json_t *audience = json_object_get(claims, "aud");
    const bool needs_party = json_array_size(audience) > 1 || json_object_get(claims, "azp") != NULL;
    if (check_issuer(issuer, claims, err) != PH_OK || check_times(claims, true, now_seconds, err) != PH_OK) {
        return PH_EDENIED;
    }
    if (!lists(audience, ph_bytes_str(client_id)) || (needs_party && !has_text(claims, "azp", client_id))) {
        return ph_fail(err, PH_EDENIED, "the token's audience is not oidc.sign_in_client_id");
    }
    if (ph_claims_expiry(claims) <= now_seconds) {
        return ph_fail(err, PH_EDENIED, "the token has expired");
    }
    if (!has_text(claims, "nonce", nonce)) {
        return ph_fail(err, PH_EDENIED, "the token's nonce is not that of this sign-in");
    }
    return has_text(claims, "sub", "") ? ph_fail(err, PH_EDENIED, "the token has no subject") : PH_OK;
}

int ph_claims_user(const struct ph_claim_rules *rules, const json_t *claims, struct ph_bytes *out_name,
                   struct ph_error *err)
{
    *out_name = ph_claim_text(claims, rules->user_claim);
    if (out_name->len == 0) {
        return ph_fail(err, PH_EDENIED, "the token lacks the claim %.60s (oidc.user_claim)",
                       rules->user_claim);
    }
    const json_t *verified = json_object_get(claims, "email_verified");
    if (rules->trusts_email || strcmp(rules->user_claim, "email") != 0 || json_is_true(verified) ||
        has_text(claims, "email_verified", "true")) {
        return PH_OK;
    }
    if (verified != NULL) {
        return ph_fail(err, PH_EDENIED,
                       "the provider has not verified the token's email address (oidc.trust_email)");
    }
    return rules->requires_email_verified
               ? ph_fail(err, PH_EDENIED,
                         "the token lacks the claim email_verified (oidc.require_email_verified)")
               : PH_OK;
}
