/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/key.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include "base/mem.h"

/* RFC 8301 section 3.2: verifiers must accept 1024 to 4096 bits. */
enum { RSA_BITS = 2048, RSA_BITS_MIN = 1024, RSA_BITS_MAX = 4096, ED25519_PUBLIC_BYTES = 32 };

struct ph_dkim_key {
    EVP_PKEY *pkey;
    enum ph_dkim_algorithm algorithm;
};

const char *ph_dkim_algorithm_name(enum ph_dkim_algorithm algorithm)
{
    return algorithm == PH_DKIM_RSA ? "rsa" : "ed25519";
}

int ph_dkim_algorithm_parse(struct ph_bytes name, enum ph_dkim_algorithm *out_algorithm, struct ph_error *err)
{
    if (ph_bytes_has_word(PH_BYTES("rsa rsa-sha256 rsa2048 rsa-2048"), name)) {
        *out_algorithm = PH_DKIM_RSA;
    } else if (ph_bytes_has_word(PH_BYTES("ed25519 ed25519-sha256"), name)) {
        *out_algorithm = PH_DKIM_ED25519;
    } else {
        return ph_fail(err, PH_EINVALID, "algorithm: expected rsa or ed25519, found \"%.*s\"",
                       (int)ph_bytes_first(name, 60).len, name.len == 0 ? "" : (const char *)name.ptr);
    }
    return PH_OK;
}

/* Also clears the thread's error queue, which TLS code on the same thread would misread. */
static int openssl_failure(struct ph_error *err, int code, const char *what)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    ERR_clear_error();
    return ph_fail(err, code, "%s: %s", what, reason == NULL ? "unknown OpenSSL error" : reason);
}

/* Takes ownership of PKEY. */
static int wrap(EVP_PKEY *pkey, int code, struct ph_dkim_key **out_key, struct ph_error *err)
{
    const int type = EVP_PKEY_get_base_id(pkey);
    const int bits = EVP_PKEY_get_bits(pkey);
    if (type != EVP_PKEY_RSA && type != EVP_PKEY_ED25519) {
        EVP_PKEY_free(pkey);
        return ph_fail(err, code, "DKIM needs an RSA or Ed25519 key; this key is of another type");
    }
    if (type == EVP_PKEY_RSA && (bits < RSA_BITS_MIN || bits > RSA_BITS_MAX)) {
        EVP_PKEY_free(pkey);
        return ph_fail(err, code, "DKIM needs an RSA key of %d to %d bits; this key has %d", RSA_BITS_MIN,
                       RSA_BITS_MAX, bits);
    }
    *out_key = ph_alloc(sizeof **out_key);
    **out_key = (struct ph_dkim_key){pkey, type == EVP_PKEY_RSA ? PH_DKIM_RSA : PH_DKIM_ED25519};
    return PH_OK;
}

int ph_dkim_key_generate(enum ph_dkim_algorithm algorithm, struct ph_dkim_key **out_key, struct ph_error *err)
{
    EVP_PKEY *pkey = algorithm == PH_DKIM_RSA ? EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)RSA_BITS)
                                              : EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    return pkey == NULL ? openssl_failure(err, PH_EUNAVAILABLE, "cannot generate a DKIM key")
                        : wrap(pkey, PH_EBUG, out_key, err);
}

/* Keeps OpenSSL from prompting on the terminal. */
static int refuse_passphrase(char *buffer, int size, int is_writing, void *ctx)
{
    (void)is_writing;
    ph_wipe(buffer, (size_t)size);
    *(bool *)ctx = true;
    return -1;
}

int ph_dkim_key_from_pem(struct ph_bytes pem, struct ph_dkim_key **out_key, struct ph_error *err)
{
    bool is_encrypted = false;
    BIO *bio =
        pem.len == 0 || pem.len > PH_DKIM_PEM_BYTES_MAX ? NULL : BIO_new_mem_buf(pem.ptr, (int)pem.len);
    EVP_PKEY *pkey =
        bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, refuse_passphrase, &is_encrypted);
    BIO_free(bio);
    ERR_clear_error();
    if (pkey != NULL) {
        return wrap(pkey, PH_EINVALID, out_key, err);
    }
    return is_encrypted
               ? ph_fail(err, PH_EINVALID, "the key is encrypted: decrypt it with openssl pkey first")
               : ph_fail(err, PH_EINVALID, "expected a private key in PEM format");
}

int ph_dkim_key_load(struct ph_bytes private_key, struct ph_dkim_key **out_key, struct ph_error *err)
{
    const uint8_t *at = private_key.ptr;
    EVP_PKEY *pkey = private_key.len == 0 ? NULL : d2i_AutoPrivateKey(NULL, &at, (long)private_key.len);
    if (pkey == NULL) {
        return openssl_failure(err, PH_ECORRUPT, "cannot read the stored DKIM key");
    }
    ERR_clear_error();
    return wrap(pkey, PH_ECORRUPT, out_key, err);
}

void ph_dkim_key_free(struct ph_dkim_key **key)
{
    if (*key != NULL) {
        EVP_PKEY_free((*key)->pkey);
        free(*key);
        *key = NULL;
    }
}

enum ph_dkim_algorithm ph_dkim_key_algorithm(const struct ph_dkim_key *key)
{
    return key->algorithm;
}

int ph_dkim_key_export(const struct ph_dkim_key *key, struct ph_buf *private_key, struct ph_buf *public_key,
                       struct ph_error *err)
{
    uint8_t *private_der = NULL;
    uint8_t *public_der = NULL;
    PKCS8_PRIV_KEY_INFO *info = EVP_PKEY2PKCS8(key->pkey);
    const int private_len = info == NULL ? 0 : i2d_PKCS8_PRIV_KEY_INFO(info, &private_der);
    const int public_len = i2d_PUBKEY(key->pkey, &public_der);
    bool is_done = private_len > 0 && public_len > ED25519_PUBLIC_BYTES;
    if (is_done) {
        /* RFC 8463 publishes the raw key, which is the end of its SubjectPublicKeyInfo. */
        const int start = key->algorithm == PH_DKIM_ED25519 ? public_len - ED25519_PUBLIC_BYTES : 0;
        ph_buf_append(private_key, private_der, (size_t)private_len);
        ph_buf_append(public_key, public_der + start, (size_t)(public_len - start));
        is_done = !private_key->has_overflowed && !public_key->has_overflowed;
    }
    OPENSSL_clear_free(private_der, private_len > 0 ? (size_t)private_len : 0);
    OPENSSL_free(public_der);
    PKCS8_PRIV_KEY_INFO_free(info);
    return is_done ? PH_OK : openssl_failure(err, PH_EINVALID, "cannot encode the DKIM key");
}

static bool sign_rsa(EVP_PKEY *pkey, const uint8_t *digest, uint8_t *signature, size_t *len)
{
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new(pkey, NULL);
    const bool is_done = ctx != NULL && EVP_PKEY_sign_init(ctx) > 0 &&
                         EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_PADDING) > 0 &&
                         EVP_PKEY_CTX_set_signature_md(ctx, EVP_sha256()) > 0 &&
                         EVP_PKEY_sign(ctx, signature, len, digest, PH_DKIM_DIGEST_BYTES) > 0;
    EVP_PKEY_CTX_free(ctx);
    return is_done;
}

/* RFC 8463 section 3: the digest is the message that PureEdDSA signs. */
static bool sign_ed25519(EVP_PKEY *pkey, const uint8_t *digest, uint8_t *signature, size_t *len)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool is_done = ctx != NULL && EVP_DigestSignInit(ctx, NULL, NULL, NULL, pkey) > 0 &&
                         EVP_DigestSign(ctx, signature, len, digest, PH_DKIM_DIGEST_BYTES) > 0;
    EVP_MD_CTX_free(ctx);
    return is_done;
}

int ph_dkim_key_sign(const struct ph_dkim_key *key, const uint8_t digest[PH_DKIM_DIGEST_BYTES],
                     struct ph_buf *out, struct ph_error *err)
{
    uint8_t signature[RSA_BITS_MAX / 8];
    size_t len = sizeof signature;
    const bool is_done = key->algorithm == PH_DKIM_RSA ? sign_rsa(key->pkey, digest, signature, &len)
                                                       : sign_ed25519(key->pkey, digest, signature, &len);
    if (!is_done) {
        return openssl_failure(err, PH_EUNAVAILABLE, "cannot create the DKIM signature");
    }
    ph_dkim_base64(ph_bytes_of(signature, len), out);
    return PH_OK;
}

void ph_dkim_base64(struct ph_bytes bytes, struct ph_buf *out)
{
    uint8_t *text = ph_buf_reserve(out, (bytes.len + 2) / 3 * 4 + 1);
    if (text != NULL && bytes.len > 0) {
        out->len += (size_t)EVP_EncodeBlock(text, bytes.ptr, (int)bytes.len);
    }
}
