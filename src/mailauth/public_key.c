/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two numbers of an RSA key are read with OpenSSL's DER primitive instead of its key decoders. That accepts both
 * published forms, SubjectPublicKeyInfo and RSAPublicKey, and bounds the numbers before any arithmetic.
 */
#include "mailauth/public_key.h"

#include <openssl/asn1.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

#include "mailauth/tags.h"

enum { ED25519_KEY_BYTES = 32, EXPONENT_BYTES_MAX = 8, ASN1_ERROR_BIT = 0x80 };

struct rsa_numbers {
    struct ph_bytes modulus;
    struct ph_bytes exponent;
};

/* Takes the next DER element off *REST, if it has the universal tag WANTED. */
static bool take_element(struct ph_bytes *rest, int wanted, struct ph_bytes *out_content)
{
    const uint8_t *at = rest->ptr;
    long len = 0;
    int tag = 0;
    int tag_class = 0;
    if (rest->len == 0 ||
        (ASN1_get_object(&at, &len, &tag, &tag_class, (long)rest->len) & ASN1_ERROR_BIT) != 0) {
        ERR_clear_error();
        return false;
    }
    if (tag != wanted || tag_class != V_ASN1_UNIVERSAL) {
        return false;
    }
    *out_content = ph_bytes_of(at, (size_t)len);
    *rest = ph_bytes_from(*rest, (size_t)(at - rest->ptr) + (size_t)len);
    return true;
}

static bool take_number(struct ph_bytes *rest, struct ph_bytes *out_number)
{
    if (!take_element(rest, V_ASN1_INTEGER, out_number)) {
        return false;
    }
    while (out_number->len > 0 && out_number->ptr[0] == 0) {
        *out_number = ph_bytes_from(*out_number, 1);
    }
    return out_number->len > 0;
}

static bool read_rsa(struct ph_bytes der, struct rsa_numbers *out_numbers)
{
    const struct ph_bytes rsa_encryption = PH_BYTES("\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01");
    struct ph_bytes key;
    struct ph_bytes algorithm;
    if (!take_element(&der, V_ASN1_SEQUENCE, &key)) {
        return false;
    }
    if (take_element(&key, V_ASN1_SEQUENCE, &algorithm)) {
        struct ph_bytes bits;
        if (!ph_bytes_starts(algorithm, rsa_encryption) || !take_element(&key, V_ASN1_BIT_STRING, &bits)) {
            return false;
        }
        bits = ph_bytes_from(bits, 1); /* the count of unused bits */
        if (!take_element(&bits, V_ASN1_SEQUENCE, &key)) {
            return false;
        }
    }
    return take_number(&key, &out_numbers->modulus) && take_number(&key, &out_numbers->exponent);
}

/* Returns why KEY is unusable, or NULL. */
static const char *key_problem(struct ph_bytes key, enum ph_dkim_algorithm algorithm)
{
    struct rsa_numbers numbers;
    if (algorithm == PH_DKIM_ED25519) {
        return key.len == ED25519_KEY_BYTES ? NULL : "the key is malformed";
    }
    if (!read_rsa(key, &numbers)) {
        return "the key is malformed";
    }
    size_t bits = (numbers.modulus.len - 1) * 8;
    for (unsigned top = numbers.modulus.ptr[0]; top != 0; top >>= 1) {
        bits++;
    }
    if (bits < PH_DKIM_RSA_BITS_MIN) {
        return "the key has fewer than 1024 bits";
    }
    return bits > PH_DKIM_RSA_BITS_MAX || numbers.exponent.len > EXPONENT_BYTES_MAX ? "the key is too large"
                                                                                    : NULL;
}

/* Returns why the record does not allow FIELD, or NULL. */
static const char *record_problem(const struct ph_dkim_tags *tags,
                                  const struct ph_dkim_signature_field *field)
{
    const struct ph_bytes services = ph_dkim_tags_value(tags, "s", "*");
    if (ph_dkim_tags_value(tags, "p", "").len == 0) {
        return "the key is revoked";
    }
    if (!ph_dkim_list_has(services, "*") && !ph_dkim_list_has(services, "email")) {
        return "the key is not for email";
    }
    if (!ph_dkim_list_has(ph_dkim_tags_value(tags, "h", "sha256"), "sha256")) {
        return "the key does not allow SHA-256";
    }
    if (!ph_bytes_ieq(ph_dkim_tags_value(tags, "k", "rsa"),
                      ph_bytes_str(ph_dkim_algorithm_name(field->algorithm)))) {
        return "the key is for another algorithm";
    }
    if (field->has_subdomain_identity && ph_dkim_list_has(ph_dkim_tags_value(tags, "t", ""), "s")) {
        return "the key does not allow a subdomain in the i tag";
    }
    return NULL;
}

bool ph_dkim_public_key_parse(struct ph_bytes record, const struct ph_dkim_signature_field *field,
                              struct ph_buf *out_key, struct ph_dkim_result *result)
{
    struct ph_dkim_tags tags;
    const bool is_well_formed = ph_dkim_tags_parse(record, &tags);
    const bool has_key = ph_dkim_tags_find(&tags, "p") != NULL;
    if (!ph_bytes_eq(ph_dkim_tags_value(&tags, "v", has_key ? "DKIM1" : ""), PH_BYTES("DKIM1"))) {
        return false;
    }
    if (!is_well_formed || !has_key) {
        return ph_dkim_refuse(result, PH_DKIM_PERMERROR, "the key record is malformed");
    }
    result->is_testing = ph_dkim_list_has(ph_dkim_tags_value(&tags, "t", ""), "y");
    const char *problem = record_problem(&tags, field);
    if (problem == NULL) {
        problem = ph_dkim_base64_decode(ph_dkim_tags_value(&tags, "p", ""), out_key)
                      ? key_problem(ph_buf_view(out_key), field->algorithm)
                      : "the key is malformed";
    }
    return problem == NULL || ph_dkim_refuse(result, PH_DKIM_PERMERROR, problem);
}

static EVP_PKEY *new_rsa_key(const struct rsa_numbers *numbers)
{
    BIGNUM *modulus = BN_bin2bn(numbers->modulus.ptr, (int)numbers->modulus.len, NULL);
    BIGNUM *exponent = BN_bin2bn(numbers->exponent.ptr, (int)numbers->exponent.len, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    const bool is_built = modulus != NULL && exponent != NULL && builder != NULL &&
                          OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) == 1 &&
                          OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent) == 1;
    OSSL_PARAM *parameters = is_built ? OSSL_PARAM_BLD_to_param(builder) : NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, "RSA", NULL);
    EVP_PKEY *pkey = NULL;
    if (parameters != NULL && ctx != NULL && EVP_PKEY_fromdata_init(ctx) == 1) {
        EVP_PKEY_fromdata(ctx, &pkey, EVP_PKEY_PUBLIC_KEY, parameters);
    }
    EVP_PKEY_CTX_free(ctx);
    OSSL_PARAM_free(parameters);
    OSSL_PARAM_BLD_free(builder);
    BN_free(exponent);
    BN_free(modulus);
    return pkey;
}

static enum ph_dkim_status verify_rsa(struct ph_bytes key, struct ph_bytes signature, const uint8_t *digest)
{
    struct rsa_numbers numbers;
    uint8_t padded[PH_DKIM_RSA_BITS_MAX / 8] = {0}; /* some signers drop leading zeros */
    if (!read_rsa(key, &numbers) || numbers.modulus.len > sizeof padded ||
        signature.len > numbers.modulus.len) {
        return PH_DKIM_FAIL;
    }
    memcpy(padded + numbers.modulus.len - signature.len, signature.ptr, signature.len);
    EVP_PKEY *pkey = new_rsa_key(&numbers);
    EVP_PKEY_CTX *ctx = pkey == NULL ? NULL : EVP_PKEY_CTX_new(pkey, NULL);
    enum ph_dkim_status status = PH_DKIM_TEMPERROR;
    if (ctx != NULL && EVP_PKEY_verify_init(ctx) > 0 &&
        EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_PADDING) > 0 &&
        EVP_PKEY_CTX_set_signature_md(ctx, EVP_sha256()) > 0) {
        const int result = EVP_PKEY_verify(ctx, padded, numbers.modulus.len, digest, PH_DKIM_DIGEST_BYTES);
        status = result == 1 ? PH_DKIM_PASS : PH_DKIM_FAIL;
    }
    EVP_PKEY_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    return status;
}

static enum ph_dkim_status verify_ed25519(struct ph_bytes key, struct ph_bytes signature,
                                          const uint8_t *digest)
{
    EVP_PKEY *pkey = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key.ptr, key.len);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    enum ph_dkim_status status = PH_DKIM_TEMPERROR;
    if (pkey != NULL && ctx != NULL && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, pkey) > 0) {
        const int result = EVP_DigestVerify(ctx, signature.ptr, signature.len, digest, PH_DKIM_DIGEST_BYTES);
        status = result == 1 ? PH_DKIM_PASS : PH_DKIM_FAIL;
    }
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    return status;
}

bool ph_dkim_public_key_verify(struct ph_bytes key, const struct ph_dkim_signature_field *field,
                               const uint8_t digest[PH_DKIM_DIGEST_BYTES], struct ph_dkim_result *result)
{
    const enum ph_dkim_status status = field->algorithm == PH_DKIM_RSA
                                           ? verify_rsa(key, field->signature, digest)
                                           : verify_ed25519(key, field->signature, digest);
    ERR_clear_error();
    return status == PH_DKIM_PASS ||
           ph_dkim_refuse(result, status,
                          status == PH_DKIM_FAIL ? "the signature does not match" : "internal error");
}
