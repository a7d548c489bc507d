/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/credential/totp.h"

#include <openssl/hmac.h>
#include <sodium.h>

#include "base/mem.h"

enum { KEY_BYTES = PH_TOTP_SECRET_CHARS * 5 / 8, SHA1_BYTES = 20, MODULUS = 1000000 };
static const char ALPHABET[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

void ph_totp_random(char *out_text, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        out_text[i] = ALPHABET[randombytes_uniform(sizeof ALPHABET - 1)];
    }
    out_text[count] = '\0';
}

static bool decode(struct ph_bytes secret, uint8_t out_key[KEY_BYTES])
{
    unsigned bits = 0;
    unsigned count = 0;
    if (secret.len != PH_TOTP_SECRET_CHARS) {
        return false;
    }
    for (size_t i = 0; i < secret.len; i++) {
        const size_t value = ph_bytes_find(ph_bytes_str(ALPHABET), secret.ptr[i]);
        if (value == sizeof ALPHABET - 1) {
            return false;
        }
        bits = (bits & 0xFF) << 5 | (unsigned)value;
        count += 5;
        if (count >= 8) {
            count -= 8;
            *out_key++ = (uint8_t)(bits >> count);
        }
    }
    return true;
}

bool ph_totp_is_secret(struct ph_bytes text)
{
    uint8_t key[KEY_BYTES];
    const bool is_valid = decode(text, key);
    ph_wipe(key, sizeof key);
    return is_valid;
}

/* RFC 4226 section 5.3. A failure of OpenSSL gives a number that no code has. */
static uint32_t code_of(const uint8_t key[KEY_BYTES], uint64_t step)
{
    uint8_t counter[8];
    uint8_t mac[EVP_MAX_MD_SIZE];
    for (size_t i = 0; i < sizeof counter; i++) {
        counter[i] = (uint8_t)(step >> (56 - (8 * i)));
    }
    if (HMAC(EVP_sha1(), key, KEY_BYTES, counter, sizeof counter, mac, NULL) == NULL) {
        return MODULUS;
    }
    const uint8_t *at = mac + (mac[SHA1_BYTES - 1] & 0x0F);
    return ((uint32_t)(at[0] & 0x7F) << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3]) % MODULUS;
}

uint64_t ph_totp_match(struct ph_bytes secret, struct ph_bytes code, uint64_t unix_s)
{
    const uint64_t now = unix_s / PH_TOTP_STEP_SECONDS;
    uint8_t key[KEY_BYTES];
    uint64_t number = 0;
    uint64_t found = 0;
    if (code.len == PH_TOTP_DIGITS && ph_bytes_to_u64(code, &number) && decode(secret, key)) {
        for (uint64_t step = now > 0 ? now - 1 : 0; step <= now + 1; step++) {
            found = code_of(key, step) == number ? step : found;
        }
    }
    ph_wipe(key, sizeof key);
    return found;
}
