/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/push/vapid.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "http/client.h"
#include "jmap/state/state.h"
#include "store/account/secret.h"

enum {
    SEED_BYTES = 48, /* longer than a scalar, so that the reduction has no measurable bias */
    SCALAR_BYTES = 32,
    POINT_BYTES = 65,
    DER_SIGNATURE_MAX = 80,
    TOKEN_BYTES_MAX = 8192,
    LIFETIME_SECONDS = 12 * 3600, /* RFC 8292 section 2 allows 24 hours; the rest is for clock skew */
};

struct key {
    EVP_PKEY *pair;
    uint8_t point[POINT_BYTES];
};

/* ---- The key ---- */

static EVP_PKEY *import_pair(const BIGNUM *scalar, const uint8_t point[POINT_BYTES])
{
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    bool is_built =
        builder != NULL &&
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, "prime256v1", 0) == 1 &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_PRIV_KEY, scalar) == 1 &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, POINT_BYTES) == 1;
    OSSL_PARAM *params = is_built ? OSSL_PARAM_BLD_to_param(builder) : NULL;
    EVP_PKEY_CTX *context = params == NULL ? NULL : EVP_PKEY_CTX_new_from_name(NULL, "EC", NULL);
    EVP_PKEY *pair = NULL;
    if (context != NULL && EVP_PKEY_fromdata_init(context) == 1) {
        (void)EVP_PKEY_fromdata(context, &pair, EVP_PKEY_KEYPAIR, params); /* leaves NULL on failure */
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(params);
    OSSL_PARAM_BLD_free(builder);
    return pair;
}

/* Derives the key pair whose private scalar is SEED modulo the order of the curve. */
static bool derive(const uint8_t seed[SEED_BYTES], struct key *out_key)
{
    EC_GROUP *group = EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1);
    EC_POINT *point = group == NULL ? NULL : EC_POINT_new(group);
    BN_CTX *context = BN_CTX_secure_new();
    BIGNUM *wide = BN_bin2bn(seed, SEED_BYTES, NULL);
    BIGNUM *scalar = BN_secure_new();
    bool is_derived = point != NULL && context != NULL && wide != NULL && scalar != NULL &&
                      BN_nnmod(scalar, wide, EC_GROUP_get0_order(group), context) == 1 &&
                      EC_POINT_mul(group, point, scalar, NULL, NULL, context) == 1 &&
                      EC_POINT_point2oct(group, point, POINT_CONVERSION_UNCOMPRESSED, out_key->point,
                                         POINT_BYTES, context) == POINT_BYTES;
    out_key->pair = is_derived ? import_pair(scalar, out_key->point) : NULL;
    BN_clear_free(scalar);
    BN_clear_free(wide);
    BN_CTX_free(context);
    EC_POINT_free(point);
    EC_GROUP_free(group);
    return out_key->pair != NULL;
}

/* The key is not cached: if two datacenters create it concurrently, both must end up with the one that wins. */
static int read_key(const struct ph_jmap *jmap, struct key *out_key, struct ph_error *err)
{
    uint8_t seed[SEED_BYTES];
    int result = ph_store_secret_get(jmap->db, &ph_rand_system, "vapid", seed, sizeof seed, err);
    if (result == PH_OK && !derive(seed, out_key)) {
        result = ph_fail(err, PH_EBUG, "OpenSSL cannot derive the VAPID key");
    }
    ph_wipe(seed, sizeof seed);
    return result;
}

int ph_vapid_put_public_key(const struct ph_jmap *jmap, struct ph_buf *out, struct ph_error *err)
{
    struct key key = {0};
    int result = read_key(jmap, &key, err);
    if (result == PH_OK) {
        ph_jmap_put_base64(ph_bytes_of(key.point, POINT_BYTES), out);
    }
    EVP_PKEY_free(key.pair);
    return result;
}

/* ---- The token ---- */

/* Signs TEXT with ES256. The signature is R followed by S (RFC 7518 section 3.4). */
static bool sign(EVP_PKEY *pair, struct ph_bytes text, uint8_t out_signature[2 * SCALAR_BYTES])
{
    uint8_t der[DER_SIGNATURE_MAX];
    size_t len = sizeof der;
    const uint8_t *cursor = der;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool is_signed = context != NULL && EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, pair) == 1 &&
                     EVP_DigestSign(context, der, &len, text.ptr, text.len) == 1;
    ECDSA_SIG *signature = is_signed ? d2i_ECDSA_SIG(NULL, &cursor, (long)len) : NULL;
    is_signed =
        signature != NULL &&
        BN_bn2binpad(ECDSA_SIG_get0_r(signature), out_signature, SCALAR_BYTES) == SCALAR_BYTES &&
        BN_bn2binpad(ECDSA_SIG_get0_s(signature), out_signature + SCALAR_BYTES, SCALAR_BYTES) == SCALAR_BYTES;
    ECDSA_SIG_free(signature);
    EVP_MD_CTX_free(context);
    return is_signed;
}

/* Returns the origin of an HTTPS URL as a new reference; NULL if the URL is invalid or has credentials. */
static json_t *audience_of(const char *url)
{
    CURLU *parsed = curl_url();
    char *user = NULL;
    char *host = NULL;
    char *port = NULL;
    json_t *origin = NULL;
    if (parsed != NULL && curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_USER, &user, 0) == CURLUE_NO_USER &&
        curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
        for (char *c = host; *c != '\0'; c++) {
            *c = ph_ascii_lower(*c);
        }
        origin = curl_url_get(parsed, CURLUPART_PORT, &port, CURLU_NO_DEFAULT_PORT) == CURLUE_OK
                     ? json_sprintf("https://%s:%s", host, port)
                     : json_sprintf("https://%s", host);
    }
    curl_free(user);
    curl_free(host);
    curl_free(port);
    curl_url_cleanup(parsed);
    return origin;
}

static bool put_token(const struct ph_jmap *jmap, const struct key *key, json_t *audience,
                      struct ph_buf *token)
{
    uint8_t signature[2 * SCALAR_BYTES];
    json_t *subject = jmap->push_contact[0] != '\0' ? json_string(jmap->push_contact)
                                                    : json_sprintf("mailto:postmaster@%s", jmap->hostname);
    json_int_t expires = (json_int_t)(ph_real_us(jmap->clock) / 1000000) + LIFETIME_SECONDS;
    json_auto_t *claims = json_pack("{s:O, s:I, s:o}", "aud", audience, "exp", expires, "sub", subject);
    PH_LOCAL_HEAP char *text = json_dumps(claims, JSON_COMPACT);
    ph_jmap_put_base64(PH_BYTES("{\"typ\":\"JWT\",\"alg\":\"ES256\"}"), token);
    ph_buf_byte(token, '.');
    ph_jmap_put_base64(ph_bytes_str(text), token);
    bool is_signed = text != NULL && sign(key->pair, ph_buf_view(token), signature);
    if (is_signed) {
        ph_buf_byte(token, '.');
        ph_jmap_put_base64(ph_bytes_of(signature, sizeof signature), token);
    }
    return is_signed && !token->has_overflowed;
}

int ph_vapid_put_authorization(const struct ph_jmap *jmap, const char *url, struct ph_buf *out,
                               struct ph_error *err)
{
    json_t *audience = url == NULL ? NULL : audience_of(url);
    if (audience == NULL) {
        return PH_OK;
    }
    struct key key = {0};
    struct ph_buf token = PH_BUF(TOKEN_BYTES_MAX);
    int result = read_key(jmap, &key, err);
    if (result == PH_OK && !put_token(jmap, &key, audience, &token)) {
        result = ph_fail(err, PH_EBUG, "cannot sign the VAPID token");
    }
    if (result == PH_OK) {
        ph_buf_str(out, "Authorization: vapid t=");
        ph_buf_bytes(out, ph_buf_view(&token));
        ph_buf_str(out, ", k=");
        ph_jmap_put_base64(ph_bytes_of(key.point, POINT_BYTES), out);
    }
    ph_buf_fini(&token);
    EVP_PKEY_free(key.pair);
    json_decref(audience);
    return result;
}
