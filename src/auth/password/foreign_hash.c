/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored form has no encoding suffix: digests are in base64, and the other schemes in their own text form. Verification parses
 * it again, so the cost limits also apply to rows that did not come through an import.
 */
#include "auth/password/foreign_hash.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <sodium.h>

#include "auth/password/crypt_hash.h"
#include "base/local.h"
#include "base/mem.h"

enum { TEXT_MAX = 4096, SCHEME_MAX = 32, SALT_MAX = 128, ITERATIONS_MAX = 1000000 };

const char ph_foreign_hash_alg[] = "imported";

enum kind { NONE, PLAIN, CRYPT, DIGEST, SALTED, PBKDF2, SCRAM };
enum encoding { UNSPECIFIED, HEX, BASE64 };

static const struct scheme {
    const char *names;
    const char *stored_name; /* NULL: the name that was given */
    enum kind kind;
    const EVP_MD *(*digest)(void);
} schemes[] = {
    {"NONE", NULL, NONE, NULL},
    {"PLAIN CLEAR CLEARTEXT", NULL, PLAIN, NULL},
    {"CRYPT DES-CRYPT MD5-CRYPT SHA256-CRYPT SHA512-CRYPT BLF-CRYPT ARGON2 ARGON2I ARGON2ID", NULL, CRYPT,
     NULL},
    {"BCRYPT", "BLF-CRYPT", CRYPT, NULL},
    {"MD5 PLAIN-MD5 LDAP-MD5", "LDAP-MD5", DIGEST, EVP_md5},
    {"SHA SHA1", NULL, DIGEST, EVP_sha1},
    {"SHA256", NULL, DIGEST, EVP_sha256},
    {"SHA384", NULL, DIGEST, EVP_sha384},
    {"SHA512", NULL, DIGEST, EVP_sha512},
    {"SMD5", NULL, SALTED, EVP_md5},
    {"SSHA", NULL, SALTED, EVP_sha1},
    {"SSHA256", NULL, SALTED, EVP_sha256},
    {"SSHA384", NULL, SALTED, EVP_sha384},
    {"SSHA512", NULL, SALTED, EVP_sha512},
    {"PBKDF2", NULL, PBKDF2, EVP_sha1},
    {"SCRAM-SHA-1", NULL, SCRAM, EVP_sha1},
    {"SCRAM-SHA-256", NULL, SCRAM, EVP_sha256},
};

struct parsed {
    const struct scheme *scheme;
    struct ph_bytes name;
    enum encoding encoding;
    struct ph_bytes value; /* decoded */
    struct ph_bytes digest;
    struct ph_bytes salt;
    struct ph_bytes server_key;
    uint64_t iterations;
};

static struct ph_bytes take_until(struct ph_bytes *rest, uint8_t end)
{
    const struct ph_bytes part = ph_bytes_first(*rest, ph_bytes_find(*rest, end));
    *rest = ph_bytes_from(*rest, part.len + 1);
    return part;
}

static int find_scheme(struct ph_bytes text, struct parsed *out, struct ph_error *err)
{
    struct ph_bytes suffix = text;
    out->name = take_until(&suffix, '.');
    out->encoding = UNSPECIFIED;
    if (ph_bytes_has_word(PH_BYTES("HEX B64 BASE64"), suffix)) {
        out->encoding = ph_bytes_ieq(suffix, PH_BYTES("HEX")) ? HEX : BASE64;
    }
    const bool is_known_suffix = out->encoding != UNSPECIFIED || out->name.len == text.len;
    for (size_t i = 0; is_known_suffix && i < sizeof schemes / sizeof schemes[0]; i++) {
        if (ph_bytes_has_word(ph_bytes_str(schemes[i].names), out->name)) {
            out->scheme = &schemes[i];
            return PH_OK;
        }
    }
    text = ph_bytes_first(text, SCHEME_MAX);
    ph_fail(
        err, PH_EINVALID,
        "the password scheme {%.*s} is not supported; a plain password that starts with a brace needs the "
        "prefix {PLAIN}",
        (int)text.len, text.len == 0 ? "" : (const char *)text.ptr);
    return PH_EINVALID;
}

int ph_foreign_hash_check_scheme(struct ph_bytes scheme, struct ph_error *err)
{
    struct parsed parsed = {0};
    return find_scheme(scheme, &parsed, err);
}

/* Removes a prefix "{SCHEME}" from *TEXT and returns the scheme, or FALLBACK. */
static struct ph_bytes take_prefix(struct ph_bytes *text, struct ph_bytes fallback)
{
    const size_t end = ph_bytes_find(*text, '}');
    if (end == text->len || end < 2 || end > SCHEME_MAX || text->ptr[0] != '{') {
        return fallback;
    }
    for (size_t i = 1; i < end; i++) {
        const char c = ph_ascii_lower((char)text->ptr[i]);
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '.' && c != '_') {
            return fallback;
        }
    }
    const struct ph_bytes scheme = ph_bytes_of(text->ptr + 1, end - 1);
    *text = ph_bytes_from(*text, end + 1);
    return scheme;
}

static bool decode(struct ph_bytes text, enum encoding encoding, struct ph_arena *arena,
                   struct ph_bytes *out_bytes)
{
    if (text.len == 0) {
        return false;
    }
    uint8_t *bytes = ph_arena_alloc(arena, text.len);
    size_t len = 0;
    const char *digits = (const char *)text.ptr;
    const int variant =
        text.len % 4 == 0 ? sodium_base64_VARIANT_ORIGINAL : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    const int result = encoding == HEX
                           ? sodium_hex2bin(bytes, text.len, digits, text.len, NULL, &len, NULL)
                           : sodium_base642bin(bytes, text.len, digits, text.len, NULL, &len, NULL, variant);
    *out_bytes = ph_bytes_of(bytes, len);
    return result == 0;
}

/* Like Dovecot, recognises an unsalted digest in hex by its length. */
static bool parse_digest(struct parsed *parsed, size_t size, struct ph_arena *arena)
{
    const bool is_salted = parsed->scheme->kind == SALTED;
    const enum encoding guess = !is_salted && parsed->value.len == 2 * size ? HEX : BASE64;
    if (parsed->encoding == UNSPECIFIED && !decode(parsed->value, guess, arena, &parsed->value)) {
        return false;
    }
    parsed->digest = ph_bytes_first(parsed->value, size);
    parsed->salt = ph_bytes_from(parsed->value, size);
    return parsed->digest.len == size && parsed->salt.len <= SALT_MAX && (parsed->salt.len > 0) == is_salted;
}

/* Parses "$1$salt$iterations$hex". */
static bool parse_pbkdf2(struct parsed *parsed, size_t size, struct ph_arena *arena)
{
    struct ph_bytes rest = ph_bytes_from(parsed->value, 3);
    parsed->salt = take_until(&rest, '$');
    return ph_bytes_starts(parsed->value, PH_BYTES("$1$")) && parsed->salt.len > 0 &&
           ph_bytes_find(parsed->salt, '\0') == parsed->salt.len &&
           ph_bytes_to_u64(take_until(&rest, '$'), &parsed->iterations) && parsed->iterations > 0 &&
           decode(rest, HEX, arena, &parsed->digest) && parsed->digest.len == size;
}

/* Parses "iterations,salt,StoredKey,ServerKey". */
static bool parse_scram(struct parsed *parsed, size_t size, struct ph_arena *arena)
{
    struct ph_bytes rest = parsed->value;
    return ph_bytes_to_u64(take_until(&rest, ','), &parsed->iterations) && parsed->iterations > 0 &&
           decode(take_until(&rest, ','), BASE64, arena, &parsed->salt) &&
           decode(take_until(&rest, ','), BASE64, arena, &parsed->digest) &&
           decode(rest, BASE64, arena, &parsed->server_key) && parsed->salt.len <= PH_SCRAM_SALT_MAX &&
           parsed->digest.len == size && parsed->server_key.len == size;
}

static bool parse_value(struct parsed *parsed, struct ph_arena *arena)
{
    if (parsed->encoding != UNSPECIFIED && !decode(parsed->value, parsed->encoding, arena, &parsed->value)) {
        return false;
    }
    const size_t size =
        parsed->scheme->digest == NULL ? 0 : (size_t)EVP_MD_get_size(parsed->scheme->digest());
    switch (parsed->scheme->kind) {
    case NONE: return parsed->value.len == 0;
    case DIGEST:
    case SALTED: return parse_digest(parsed, size, arena);
    case PBKDF2: return parse_pbkdf2(parsed, size, arena);
    case SCRAM: return parse_scram(parsed, size, arena);
    default: return true;
    }
}

static int parse(struct ph_bytes text, struct ph_bytes default_scheme, struct ph_arena *arena,
                 struct parsed *out, struct ph_error *err)
{
    *out = (struct parsed){.value = text};
    struct ph_bytes scheme = take_prefix(&out->value, default_scheme);
    if (ph_bytes_ieq(scheme, PH_BYTES("MD5")) && ph_bytes_starts(out->value, PH_BYTES("$1$"))) {
        scheme = PH_BYTES("MD5-CRYPT"); /* Dovecot uses the name for both */
    }
    PH_TRY(find_scheme(scheme, out, err));
    if (out->scheme->kind != PLAIN) {
        out->value = ph_bytes_trim(out->value);
    }
    if (text.len > TEXT_MAX || !parse_value(out, arena)) {
        return ph_fail(err, PH_EINVALID, "the {%.*s} value is malformed, truncated or too long",
                       (int)scheme.len, (const char *)scheme.ptr);
    }
    if (out->iterations > ITERATIONS_MAX) {
        return ph_fail(
            err, PH_ELIMIT,
            "the hash is too expensive to verify: %ju iterations, the limit is %d; set a new password",
            (uintmax_t)out->iterations, ITERATIONS_MAX);
    }
    return out->scheme->kind == CRYPT ? ph_crypt_hash_check(out->value, err) : PH_OK;
}

static struct ph_bytes stored_form(const struct parsed *parsed, struct ph_arena *arena)
{
    const char *stored_name = parsed->scheme->stored_name;
    char *name = ph_arena_strdup(arena, stored_name != NULL ? ph_bytes_str(stored_name) : parsed->name);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)(*at >= 'a' && *at <= 'z' ? *at - ('a' - 'A') : *at);
    }
    const char *value = ph_arena_strdup(arena, parsed->value);
    if (parsed->scheme->kind == DIGEST || parsed->scheme->kind == SALTED) {
        const size_t size = sodium_base64_encoded_len(parsed->value.len, sodium_base64_VARIANT_ORIGINAL);
        value = sodium_bin2base64(ph_arena_alloc(arena, size), size, parsed->value.ptr, parsed->value.len,
                                  sodium_base64_VARIANT_ORIGINAL);
    }
    return ph_bytes_str(ph_arena_printf(arena, "{%s}%s", name, value));
}

int ph_foreign_hash_parse(struct ph_bytes text, struct ph_bytes default_scheme, struct ph_arena *arena,
                          struct ph_foreign_hash *out_hash, struct ph_error *err)
{
    struct parsed parsed;
    *out_hash = (struct ph_foreign_hash){0};
    PH_TRY(parse(text, default_scheme, arena, &parsed, err));
    const enum kind kind = parsed.scheme->kind;
    out_hash->is_plain = kind == PLAIN;
    out_hash->value = kind == PLAIN ? parsed.value : stored_form(&parsed, arena);
    out_hash->is_native = kind == CRYPT && ph_crypt_hash_is_native(parsed.value);
    out_hash->has_scram = kind == SCRAM && parsed.digest.len == PH_SCRAM_KEY_BYTES &&
                          parsed.iterations >= PH_SCRAM_ITERATIONS_MIN;
    if (out_hash->has_scram) {
        out_hash->scram.iterations = (unsigned)parsed.iterations;
        out_hash->scram.salt_len = parsed.salt.len;
        memcpy(out_hash->scram.salt, parsed.salt.ptr, parsed.salt.len);
        memcpy(out_hash->scram.stored_key, parsed.digest.ptr, PH_SCRAM_KEY_BYTES);
        memcpy(out_hash->scram.server_key, parsed.server_key.ptr, PH_SCRAM_KEY_BYTES);
    }
    return PH_OK;
}

static bool compute(const struct parsed *parsed, struct ph_bytes password, uint8_t out[EVP_MAX_MD_SIZE])
{
    const EVP_MD *digest = parsed->scheme->digest();
    if (parsed->iterations == 0) {
        EVP_MD_CTX *context = EVP_MD_CTX_new();
        const bool is_done = context != NULL && EVP_DigestInit_ex(context, digest, NULL) == 1 &&
                             EVP_DigestUpdate(context, password.ptr, password.len) == 1 &&
                             EVP_DigestUpdate(context, parsed->salt.ptr, parsed->salt.len) == 1 &&
                             EVP_DigestFinal_ex(context, out, NULL) == 1;
        EVP_MD_CTX_free(context);
        return is_done;
    }
    const int size = (int)parsed->digest.len;
    bool is_done = PKCS5_PBKDF2_HMAC((const char *)password.ptr, (int)password.len, parsed->salt.ptr,
                                     (int)parsed->salt.len, (int)parsed->iterations, digest, size, out) == 1;
    if (is_done && parsed->scheme->kind == SCRAM) { /* RFC 5802 section 3 */
        const struct ph_bytes label = PH_BYTES("Client Key");
        uint8_t client_key[EVP_MAX_MD_SIZE];
        is_done = HMAC(digest, out, size, label.ptr, label.len, client_key, NULL) != NULL &&
                  EVP_Digest(client_key, parsed->digest.len, out, NULL, digest, NULL) == 1;
        ph_wipe(client_key, sizeof client_key);
    }
    return is_done;
}

static int verify(const struct parsed *parsed, struct ph_bytes password, struct ph_error *err)
{
    if (parsed->scheme->kind == NONE || parsed->scheme->kind == PLAIN) {
        return ph_fail(err, PH_ENOTFOUND, "the user has no password: set one with posthouse user passwd");
    }
    if (password.len == 0) {
        return ph_fail(err, PH_EDENIED, "wrong password");
    }
    if (parsed->scheme->kind == CRYPT) {
        return ph_crypt_hash_verify(parsed->value, password, err);
    }
    uint8_t computed[EVP_MAX_MD_SIZE];
    int result = PH_OK;
    if (!compute(parsed, password, computed)) {
        result = ph_fail(err, PH_EUNAVAILABLE, "OpenSSL cannot compute the imported password hash");
    } else if (sodium_memcmp(computed, parsed->digest.ptr, parsed->digest.len) != 0) {
        result = ph_fail(err, PH_EDENIED, "wrong password");
    }
    ph_wipe(computed, sizeof computed);
    return result;
}

int ph_foreign_hash_verify(struct ph_bytes stored, struct ph_bytes password, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct parsed parsed;
    struct ph_error reason = {0};
    if (parse(stored, PH_BYTES("CRYPT"), &arena, &parsed, &reason) != PH_OK) {
        return ph_fail(err, PH_ECORRUPT, "stored password: %s", reason.text);
    }
    return verify(&parsed, password, err);
}
