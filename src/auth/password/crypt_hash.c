/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Neither library reports the cost of a hash or notices a truncated one before it has done the work, so the formats of crypt(5) are
 * checked here. libargon2 is used instead of libsodium because it tells a wrong password from a lack of memory.
 */
#include "auth/password/crypt_hash.h"

#include <argon2.h>
#include <crypt.h>
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"

enum {
    HASH_MAX = 380,
    FIELDS_MAX = 6,
    ROUNDS_MAX = 1000000,
    BCRYPT_COST_MAX = 14,
    MEMORY_KIB_MAX = 256 * 1024,
    ARGON2_WORK_KIB_MAX = 8 * MEMORY_KIB_MAX, /* memory times passes */
    ARGON2_LANES_MAX = 16,
};

static const char ALPHABET[] = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/* The parts between dollar signs: the method first, the result last. */
struct fields {
    struct ph_bytes at[FIELDS_MAX];
    unsigned count;
};

static struct fields split(struct ph_bytes hash)
{
    struct fields fields = {0};
    struct ph_bytes rest = ph_bytes_from(hash, 1);
    while (fields.count < FIELDS_MAX - 1 && ph_bytes_find(rest, '$') < rest.len) {
        const size_t len = ph_bytes_find(rest, '$');
        fields.at[fields.count++] = ph_bytes_first(rest, len);
        rest = ph_bytes_from(rest, len + 1);
    }
    fields.at[fields.count++] = rest;
    return fields;
}

static unsigned digit_value(uint8_t c)
{
    return (unsigned)ph_bytes_find(ph_bytes_str(ALPHABET), c);
}

static bool is_encoded(struct ph_bytes text, size_t len)
{
    for (size_t i = 0; i < text.len; i++) {
        if (digit_value(text.ptr[i]) >= 64) {
            return false;
        }
    }
    return text.len == len;
}

/* Decodes LEN checked digits, least significant first. */
static uint64_t decode_number(const uint8_t *digits, unsigned len)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < len; i++) {
        value |= (uint64_t)digit_value(digits[i]) << (6 * i);
    }
    return value;
}

static int malformed(const char *method, struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID, "the %s hash is malformed or truncated", method);
}

static int check_cost(const char *what, uint64_t value, unsigned max, struct ph_error *err)
{
    return value <= max
               ? PH_OK
               : ph_fail(
                     err, PH_ELIMIT,
                     "the hash is too expensive to verify: %s is %ju, the limit is %u; set a new password",
                     what, (uintmax_t)value, max);
}

static bool take_parameter(struct ph_bytes *rest, const char *name, uint64_t *out_value)
{
    const struct ph_bytes part = ph_bytes_first(*rest, ph_bytes_find(*rest, ','));
    *rest = ph_bytes_from(*rest, part.len + 1);
    const struct ph_bytes digits = ph_bytes_from(part, strlen(name));
    return ph_bytes_starts(part, ph_bytes_str(name)) && ph_bytes_to_u64(digits, out_value) &&
           digits.ptr[0] != '0' && *out_value <= UINT32_MAX;
}

static int check_sha2(const struct fields *fields, const char *method, size_t len, struct ph_error *err)
{
    uint64_t rounds = 5000;
    struct ph_bytes parameter = fields->at[1];
    const bool has_rounds = ph_bytes_starts(parameter, PH_BYTES("rounds="));
    if (fields->count != (has_rounds ? 4U : 3U) || !is_encoded(fields->at[fields->count - 1], len) ||
        fields->at[fields->count - 2].len > 16 ||
        (has_rounds && (!take_parameter(&parameter, "rounds=", &rounds) || rounds < 1000))) {
        return malformed(method, err);
    }
    return check_cost("the number of rounds", rounds, ROUNDS_MAX, err);
}

static int check_bcrypt(const struct fields *fields, struct ph_error *err)
{
    uint64_t cost = 0;
    if (fields->count != 3 || fields->at[1].len != 2 || !ph_bytes_to_u64(fields->at[1], &cost) || cost < 4 ||
        !is_encoded(fields->at[2], 53)) {
        return malformed("bcrypt", err);
    }
    return check_cost("the bcrypt cost", cost, BCRYPT_COST_MAX, err);
}

/* Accepts the parameters that crypt_gensalt writes: the flavour, then log2(N) - 1 and r - 1 as one digit each. */
static int check_yescrypt(const struct fields *fields, struct ph_error *err)
{
    enum { ONE_DIGIT_MAX = 47 };
    const struct ph_bytes parameters = fields->at[1];
    if (fields->count != 4 || !is_encoded(parameters, 3) || !is_encoded(fields->at[3], 43) ||
        digit_value(parameters.ptr[1]) > ONE_DIGIT_MAX || digit_value(parameters.ptr[2]) > ONE_DIGIT_MAX) {
        return malformed("yescrypt", err);
    }
    const uint64_t blocks = (uint64_t)(digit_value(parameters.ptr[2]) + 1)
                            << (digit_value(parameters.ptr[1]) + 1);
    return check_cost("the memory in KiB", blocks / 8, MEMORY_KIB_MAX, err);
}

static int check_scrypt(const struct fields *fields, struct ph_error *err)
{
    const struct ph_bytes parameters = ph_bytes_first(fields->at[1], 11);
    if (fields->count != 3 || !is_encoded(parameters, 11) || !is_encoded(fields->at[2], 43) ||
        digit_value(parameters.ptr[0]) > 31) {
        return malformed("scrypt", err);
    }
    const uint64_t blocks = decode_number(parameters.ptr + 1, 5) << digit_value(parameters.ptr[0]);
    PH_TRY(check_cost("the parallelism", decode_number(parameters.ptr + 6, 5), 4, err));
    return check_cost("the memory in KiB", blocks / 8, MEMORY_KIB_MAX, err);
}

static bool is_base64(struct ph_bytes text, size_t bytes_min)
{
    uint8_t bytes[HASH_MAX];
    size_t len = 0;
    return text.len > 0 &&
           sodium_base642bin(bytes, sizeof bytes, (const char *)text.ptr, text.len, NULL, &len, NULL,
                             sodium_base64_VARIANT_ORIGINAL_NO_PADDING) == 0 &&
           len >= bytes_min;
}

static int check_argon2(const struct fields *fields, struct ph_error *err)
{
    const bool has_version = ph_bytes_has_word(PH_BYTES("v=16 v=19"), fields->at[1]);
    const unsigned first = has_version ? 2 : 1;
    struct ph_bytes rest = fields->at[first];
    uint64_t memory_kib = 0;
    uint64_t passes = 0;
    uint64_t lanes = 0;
    if (fields->count != first + 3 || !take_parameter(&rest, "m=", &memory_kib) ||
        !take_parameter(&rest, "t=", &passes) || !take_parameter(&rest, "p=", &lanes) || rest.len > 0 ||
        memory_kib < 8 * lanes || !is_base64(fields->at[first + 1], 8) ||
        !is_base64(fields->at[first + 2], 16)) {
        return malformed("Argon2", err);
    }
    PH_TRY(check_cost("the memory in KiB", memory_kib, MEMORY_KIB_MAX, err));
    PH_TRY(check_cost("the memory in KiB times the passes", memory_kib * passes, ARGON2_WORK_KIB_MAX, err));
    /* each pass starts threads for its lanes */
    PH_TRY(check_cost("the number of passes", passes, 100, err));
    return check_cost("the number of lanes", lanes, ARGON2_LANES_MAX, err);
}

static bool is_method(const struct fields *fields, const char *name)
{
    return ph_bytes_eq(fields->at[0], ph_bytes_str(name));
}

static int check_modular(struct ph_bytes hash, struct ph_error *err)
{
    const struct fields fields = split(hash);
    if (is_method(&fields, "1")) {
        return fields.count == 3 && fields.at[1].len <= 8 && is_encoded(fields.at[2], 22)
                   ? PH_OK
                   : malformed("MD5-CRYPT", err);
    }
    if (is_method(&fields, "5")) {
        return check_sha2(&fields, "SHA256-CRYPT", 43, err);
    }
    if (is_method(&fields, "6")) {
        return check_sha2(&fields, "SHA512-CRYPT", 86, err);
    }
    if (is_method(&fields, "2a") || is_method(&fields, "2b") || is_method(&fields, "2x") ||
        is_method(&fields, "2y")) {
        return check_bcrypt(&fields, err);
    }
    if (is_method(&fields, "y") || is_method(&fields, "gy")) {
        return check_yescrypt(&fields, err);
    }
    if (is_method(&fields, "7")) {
        return check_scrypt(&fields, err);
    }
    if (is_method(&fields, "argon2id") || is_method(&fields, "argon2i") || is_method(&fields, "argon2d")) {
        return check_argon2(&fields, err);
    }
    const struct ph_bytes name = fields.count > 1 ? ph_bytes_first(fields.at[0], 16) : PH_BYTES("...");
    return ph_fail(err, PH_EINVALID, "hashes of type $%.*s$ are not supported", (int)name.len,
                   name.len == 0 ? "" : (const char *)name.ptr);
}

int ph_crypt_hash_check(struct ph_bytes hash, struct ph_error *err)
{
    for (size_t i = 0; i < hash.len; i++) {
        if (hash.ptr[i] <= ' ' || hash.ptr[i] > '~' || strchr("!*:;\\", hash.ptr[i]) != NULL) {
            hash.len = 0; /* libxcrypt refuses these characters */
        }
    }
    if (hash.len > 0 && hash.len <= HASH_MAX && hash.ptr[0] == '$') {
        return check_modular(hash, err);
    }
    if (hash.len == 20 && hash.ptr[0] == '_' && is_encoded(ph_bytes_from(hash, 1), 19)) {
        return check_cost("the number of rounds", decode_number(hash.ptr + 1, 4), ROUNDS_MAX, err);
    }
    return is_encoded(hash, 13) ? PH_OK
                                : ph_fail(err, PH_EINVALID,
                                          "the password is not a crypt(3) hash: prefix it with its scheme, "
                                          "such as {PLAIN} or {SSHA}, or use --scheme");
}

bool ph_crypt_hash_is_native(struct ph_bytes hash)
{
    const struct fields fields = split(hash);
    return ph_bytes_starts(hash, PH_BYTES("$argon2id$v=19$")) && fields.count == 5 && fields.at[2].len > 4 &&
           ph_bytes_eq(ph_bytes_from(fields.at[2], fields.at[2].len - 4), PH_BYTES(",p=1")) &&
           fields.at[3].len == 22 && fields.at[4].len == 43;
}

static int verify_argon2(const char *hash, struct ph_bytes password, struct ph_error *err)
{
    argon2_type type = Argon2_d;
    if (hash[strlen("$argon2")] == 'i') {
        type = hash[strlen("$argon2i")] == 'd' ? Argon2_id : Argon2_i;
    }
    const int result = argon2_verify(hash, password.ptr, password.len, type);
    if (result == ARGON2_OK || result == ARGON2_VERIFY_MISMATCH) {
        return result == ARGON2_OK ? PH_OK : ph_fail(err, PH_EDENIED, "wrong password");
    }
    const bool is_temporary = result == ARGON2_MEMORY_ALLOCATION_ERROR || result == ARGON2_THREAD_FAIL;
    return ph_fail(err, is_temporary ? PH_EUNAVAILABLE : PH_ECORRUPT, "cannot compute an Argon2 hash: %s",
                   argon2_error_message(result));
}

static int verify_crypt(const char *hash, struct ph_bytes password, struct ph_error *err)
{
    if (password.len >= CRYPT_MAX_PASSPHRASE_SIZE || ph_bytes_find(password, '\0') < password.len) {
        return ph_fail(err, PH_EDENIED, "wrong password");
    }
    struct crypt_data *data = ph_zalloc(sizeof *data);
    char *phrase = ph_bytes_dup(password);
    const char *computed = crypt_rn(phrase, hash, data, (int)sizeof *data);
    int result = PH_OK;
    if (computed == NULL) {
        result = ph_fail_errno(err, errno == ENOMEM ? PH_EUNAVAILABLE : PH_ECORRUPT, errno,
                               "cannot compute a crypt(3) hash");
    } else if (strlen(computed) != strlen(hash) || sodium_memcmp(computed, hash, strlen(hash)) != 0) {
        result = ph_fail(err, PH_EDENIED, "wrong password");
    }
    ph_wipe_free(&phrase);
    ph_wipe(data, sizeof *data);
    free(data);
    return result;
}

int ph_crypt_hash_verify(struct ph_bytes hash, struct ph_bytes password, struct ph_error *err)
{
    PH_LOCAL_HEAP char *text = ph_bytes_dup(hash);
    return ph_bytes_starts(hash, PH_BYTES("$argon2")) ? verify_argon2(text, password, err)
                                                      : verify_crypt(text, password, err);
}
