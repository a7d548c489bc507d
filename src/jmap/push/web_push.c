/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/push/web_push.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "dns/endpoint.h"
#include "http/client.h"

enum { SALT = 16, HASH = 32, CONTENT_KEY = 16, NONCE = 12, TAG = 16, RECORD = 4096 };

/* ---- RFC 8291 section 3.4 ---- */

static bool mac(const uint8_t *key, size_t key_len, struct ph_bytes data, uint8_t out[HASH])
{
    unsigned len = HASH;
    return HMAC(EVP_sha256(), key, (int)key_len, data.ptr, data.len, out, &len) != NULL;
}

/* HKDF-Expand of one block (RFC 5869): INFO, then the octet 1. */
static bool expand(const uint8_t key[HASH], struct ph_bytes info, uint8_t out[HASH])
{
    uint8_t text[256];
    if (info.len >= sizeof text) {
        return false;
    }
    memcpy(text, info.ptr, info.len);
    text[info.len] = 1;
    return mac(key, HASH, ph_bytes_of(text, info.len + 1), out);
}

static EVP_PKEY *take_peer(const EVP_PKEY *own, const uint8_t point[PH_WEB_PUSH_KEY])
{
    EVP_PKEY *peer = EVP_PKEY_new();
    if (peer != NULL && (EVP_PKEY_copy_parameters(peer, own) != 1 ||
                         EVP_PKEY_set1_encoded_public_key(peer, point, PH_WEB_PUSH_KEY) != 1)) {
        EVP_PKEY_free(peer);
        return NULL;
    }
    return peer;
}

/* What both sides can compute, and the key that the other one needs for it. */
static bool agree(const uint8_t point[PH_WEB_PUSH_KEY], uint8_t out_own[PH_WEB_PUSH_KEY],
                  uint8_t out_shared[HASH])
{
    EVP_PKEY *own = EVP_EC_gen("P-256");
    EVP_PKEY *peer = own == NULL ? NULL : take_peer(own, point);
    EVP_PKEY_CTX *context = peer == NULL ? NULL : EVP_PKEY_CTX_new(own, NULL);
    unsigned char *encoded = NULL;
    size_t len = HASH;
    bool is_agreed = context != NULL && EVP_PKEY_derive_init(context) == 1 &&
                     EVP_PKEY_derive_set_peer(context, peer) == 1 &&
                     EVP_PKEY_derive(context, out_shared, &len) == 1 && len == HASH &&
                     EVP_PKEY_get1_encoded_public_key(own, &encoded) == PH_WEB_PUSH_KEY;
    if (is_agreed) {
        memcpy(out_own, encoded, PH_WEB_PUSH_KEY);
    }
    OPENSSL_free(encoded);
    EVP_PKEY_CTX_free(context);
    EVP_PKEY_free(peer);
    EVP_PKEY_free(own);
    return is_agreed;
}

static bool derive(const struct ph_web_push_keys *keys, const uint8_t own[PH_WEB_PUSH_KEY],
                   const uint8_t shared[HASH], const uint8_t salt[SALT], uint8_t out_key[HASH],
                   uint8_t out_nonce[HASH])
{
    static const char WHAT[] = "WebPush: info"; /* with its NUL, as those below */
    static const char KEY[] = "Content-Encoding: aes128gcm";
    static const char NUMBER[] = "Content-Encoding: nonce";
    uint8_t info[sizeof WHAT + 2 * PH_WEB_PUSH_KEY];
    uint8_t secret[HASH];
    uint8_t input[HASH];
    memcpy(info, WHAT, sizeof WHAT);
    memcpy(info + sizeof WHAT, keys->p256dh, PH_WEB_PUSH_KEY);
    memcpy(info + sizeof WHAT + PH_WEB_PUSH_KEY, own, PH_WEB_PUSH_KEY);
    bool is_derived = mac(keys->auth, PH_WEB_PUSH_SECRET, ph_bytes_of(shared, HASH), secret) &&
                      expand(secret, ph_bytes_of(info, sizeof info), input) &&
                      mac(salt, SALT, ph_bytes_of(input, HASH), secret) &&
                      expand(secret, ph_bytes_of(KEY, sizeof KEY), out_key) &&
                      expand(secret, ph_bytes_of(NUMBER, sizeof NUMBER), out_nonce);
    ph_wipe(secret, sizeof secret);
    ph_wipe(input, sizeof input);
    return is_derived;
}

/* ---- RFC 8188 section 2: one record, the last ---- */

static bool seal(const uint8_t *key, const uint8_t *nonce, struct ph_bytes text, struct ph_buf *out)
{
    static const uint8_t LAST = 2;
    uint8_t sealed[PH_WEB_PUSH_TEXT_MAX + 1 + TAG];
    int len = 0;
    int more = 0;
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool is_sealed = context != NULL &&
                     EVP_EncryptInit_ex(context, EVP_aes_128_gcm(), NULL, key, nonce) == 1 &&
                     EVP_EncryptUpdate(context, sealed, &len, text.ptr, (int)text.len) == 1 &&
                     EVP_EncryptUpdate(context, sealed + len, &more, &LAST, 1) == 1;
    len += more;
    is_sealed = is_sealed && EVP_EncryptFinal_ex(context, sealed + len, &more) == 1 &&
                EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TAG, sealed + len) == 1;
    EVP_CIPHER_CTX_free(context);
    ph_buf_bytes(out, ph_bytes_of(sealed, (size_t)len + TAG));
    return is_sealed;
}

int ph_web_push_encrypt(const struct ph_web_push_keys *keys, struct ph_bytes text, struct ph_buf *out,
                        struct ph_error *err)
{
    static const uint8_t SIZES[] = {0, 0, RECORD >> 8, RECORD & 0xFF, PH_WEB_PUSH_KEY};
    uint8_t salt[SALT];
    uint8_t own[PH_WEB_PUSH_KEY];
    uint8_t shared[HASH];
    uint8_t key[HASH];
    uint8_t nonce[HASH];
    if (text.len > PH_WEB_PUSH_TEXT_MAX) {
        return ph_fail(err, PH_ELIMIT, "the payload is too long for a push message");
    }
    if (!agree(keys->p256dh, own, shared)) {
        return ph_fail(err, PH_EINVALID, "p256dh is not a valid P-256 public key");
    }
    bool is_made = RAND_bytes(salt, SALT) == 1 && derive(keys, own, shared, salt, key, nonce);
    ph_buf_bytes(out, ph_bytes_of(salt, SALT));
    ph_buf_bytes(out, ph_bytes_of(SIZES, sizeof SIZES));
    ph_buf_bytes(out, ph_bytes_of(own, sizeof own));
    is_made = is_made && seal(key, nonce, text, out);
    ph_wipe(shared, sizeof shared);
    ph_wipe(key, sizeof key);
    return is_made && !out->has_overflowed ? PH_OK
                                           : ph_fail(err, PH_EBUG, "OpenSSL cannot encrypt the push message");
}

/* ---- The request ---- */

static bool is_private(const struct sockaddr *where)
{
    struct ph_address address;
    ph_address_from_sockaddr(where, &address);
    return ph_address_scope(&address) != PH_SCOPE_PUBLIC;
}

/* Behind the name's resolution: what it said a moment ago does not count. */
static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *where)
{
    const struct ph_web_push_rules *rules = ctx;
    (void)purpose;
    if (!rules->may_be_private && is_private(&where->addr)) {
        return CURL_SOCKET_BAD;
    }
    return socket(where->family, where->socktype | SOCK_CLOEXEC, where->protocol);
}

static size_t pass_over(char *octets, size_t size, size_t count, void *ctx)
{
    enum { ANSWER_MAX = 64 * 1024 };
    size_t *taken = ctx;
    (void)octets;
    *taken += size * count;
    return *taken > ANSWER_MAX ? 0 : size * count;
}

static struct curl_slist *make_fields(const char *authorization, bool is_encrypted)
{
    struct curl_slist *fields = curl_slist_append(NULL, "Content-Type: application/json");
    fields = curl_slist_append(fields, "TTL: 86400");
    fields = curl_slist_append(fields, "Urgency: normal");
    fields = authorization[0] != '\0' ? curl_slist_append(fields, authorization) : fields;
    return is_encrypted ? curl_slist_append(fields, "Content-Encoding: aes128gcm") : fields;
}

static CURLcode post(const struct ph_web_push_rules *rules, const char *url, const char *authorization,
                     struct ph_bytes body, bool is_encrypted, unsigned *out_status)
{
    CURL *curl = ph_http_client_new();
    struct curl_slist *fields = make_fields(authorization, is_encrypted);
    size_t taken = 0;
    long status = 0;
    const struct ph_http_target target = {.url = url, .ca_file = rules->ca_file, .requires_tls = true};
    if (curl == NULL || !ph_http_client_prepare(curl, &target)) {
        curl_easy_cleanup(curl);
        curl_slist_free_all(fields);
        return CURLE_FAILED_INIT;
    }
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE, (long)body.len);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body.ptr);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, fields);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)PH_WEB_PUSH_SECONDS);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETDATA, rules);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, pass_over);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &taken);
    CURLcode code = curl_easy_perform(curl);
    if (code == CURLE_OK) {
        curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    }
    *out_status = (unsigned)status;
    curl_easy_cleanup(curl);
    curl_slist_free_all(fields);
    return code;
}

int ph_web_push_send(const struct ph_web_push_rules *rules, const char *url, const char *authorization,
                     const struct ph_web_push_keys *keys, struct ph_bytes text, unsigned *out_status,
                     struct ph_error *err)
{
    struct ph_buf sealed = PH_BUF(2 * RECORD);
    *out_status = 0;
    int result = keys == NULL ? PH_OK : ph_web_push_encrypt(keys, text, &sealed, err);
    if (result == PH_OK) {
        CURLcode code = post(rules, url, authorization, keys == NULL ? text : ph_buf_view(&sealed),
                             keys != NULL, out_status);
        if (code != CURLE_OK) {
            result = ph_fail(err, PH_EUNAVAILABLE, "%.120s", curl_easy_strerror(code));
        } else if (*out_status / 100 != 2) {
            result = ph_fail(err, PH_EUNAVAILABLE, "the push endpoint returned HTTP status %u", *out_status);
        }
    }
    ph_buf_fini(&sealed);
    return result;
}
