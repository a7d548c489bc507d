/* SPDX-License-Identifier: Apache-2.0 */
/*
 * External account binding (RFC 8555 section 7.3.4): a JWS over the account's public key, with a MAC key that the CA issued.
 * OpenSSL computes the MAC, because libjose refuses keys of less than 32 bytes and the CA chooses the size.
 */
#include <jose/jose.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "acme/acme-private.h"
#include "base/mem.h"
#include "base/text/small_file.h"

enum { KEY_MAX_BYTES = 1024 };

struct mac_key {
    uint8_t bytes[KEY_MAX_BYTES];
    size_t len;
};

/* Decodes base64url or base64, with or without padding. Changes LINE. */
static bool decode_key(char *line, struct mac_key *out_key)
{
    for (char *at = line; (at = strpbrk(at, "+/")) != NULL; at++) {
        *at = *at == '+' ? '-' : '_';
    }
    struct ph_bytes text = ph_bytes_trim(ph_bytes_str(line));
    while (text.len > 0 && text.ptr[text.len - 1] == '=') {
        text.len--;
    }
    out_key->len = jose_b64_dec_buf(text.ptr, text.len, out_key->bytes, sizeof out_key->bytes);
    return out_key->len > 0 && out_key->len != SIZE_MAX;
}

static int read_key(const char *path, struct mac_key *out_key, struct ph_error *err)
{
    char line[KEY_MAX_BYTES];
    int result = ph_secret_file_read("acme.eab_hmac_key_file", path, line, sizeof line, err);
    if (result == PH_OK && !decode_key(line, out_key)) {
        result = ph_fail(err, PH_EINVALID,
                         "acme.eab_hmac_key_file: %.140s: expected only the HMAC key, in base64url", path);
    }
    ph_wipe(line, sizeof line);
    return result;
}

/* Returns the flattened JWS, or NULL. */
static json_t *sign(const struct mac_key *key, const json_t *header, const json_t *payload)
{
    json_t *jws = json_pack("{s:o, s:o}", "protected", jose_b64_enc_dump(header), "payload",
                            jose_b64_enc_dump(payload));
    json_t *input = json_sprintf("%s.%s", ph_acme_text(jws, "protected"), ph_acme_text(jws, "payload"));
    uint8_t mac[SHA256_DIGEST_LENGTH];
    const bool is_signed =
        input != NULL &&
        HMAC(EVP_sha256(), key->bytes, (int)key->len, (const uint8_t *)json_string_value(input),
             json_string_length(input), mac, NULL) != NULL &&
        json_object_set_new(jws, "signature", jose_b64_enc(mac, sizeof mac)) == 0;
    json_decref(input);
    if (!is_signed) {
        json_decref(jws);
        return NULL;
    }
    return jws;
}

int ph_acme_binding(const struct ph_acme_options *options, const char *url, const json_t *jwk,
                    json_t **out_binding, struct ph_error *err)
{
    struct mac_key key = {0};
    json_t *header = json_pack("{s:s, s:s, s:s}", "alg", "HS256", "kid", options->eab_key_id, "url", url);
    int result = read_key(options->eab_hmac_key_file, &key, err);
    *out_binding = result == PH_OK ? sign(&key, header, jwk) : NULL;
    if (result == PH_OK && *out_binding == NULL) {
        result = ph_fail(err, PH_EINVALID, "cannot sign the external account binding; check acme.eab_key_id");
    }
    json_decref(header);
    ph_wipe(&key, sizeof key);
    return result;
}
