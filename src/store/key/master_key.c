/* SPDX-License-Identifier: Apache-2.0 */
#include "store/key/master_key.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <sodium.h>

#include "base/mem.h"
#include "base/text/small_file.h"

static const char LABEL[] = "POSTHOUSE-MASTER-KEY-1:";

void ph_key_digest(const char *label, struct ph_bytes data, char out_text[PH_KEY_FINGERPRINT_BYTES])
{
    crypto_hash_sha256_state state;
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256_init(&state);
    crypto_hash_sha256_update(&state, (const uint8_t *)label, strlen(label));
    crypto_hash_sha256_update(&state, data.ptr, data.len);
    crypto_hash_sha256_final(&state, digest);
    sodium_bin2hex(out_text, PH_KEY_FINGERPRINT_BYTES, digest, PH_KEY_FINGERPRINT_BYTES / 2);
}

static struct ph_master_key *key_new(const char *path)
{
    struct ph_master_key *key = ph_zalloc(sizeof *key);
    key->path = ph_strdup(path);
    return key;
}

static void set_fingerprint(struct ph_master_key *key)
{
    ph_key_digest("posthouse master key", ph_bytes_of(key->bytes, sizeof key->bytes), key->fingerprint);
}

struct ph_master_key *ph_master_key_parse(const char *path, struct ph_bytes text)
{
    struct ph_master_key *key = key_new(path);
    const struct ph_bytes label = ph_bytes_str(LABEL);
    struct ph_bytes line = ph_bytes_first(text, ph_bytes_find(text, '\n'));
    line = ph_bytes_starts(line, label) ? ph_bytes_from(line, label.len) : line;
    size_t len = 0;
    if (line.len > 0 &&
        sodium_hex2bin(key->bytes, sizeof key->bytes, (const char *)line.ptr, line.len, " \t\r", &len,
                       NULL) == 0 &&
        len == sizeof key->bytes) {
        set_fingerprint(key);
    } else {
        explicit_bzero(key->bytes, sizeof key->bytes);
        (void)ph_fail(&key->failure, PH_EINVALID,
                      "%.120s is not a key file: expected the output of `posthouse key generate`, or 64 "
                      "hexadecimal digits",
                      path);
    }
    return key;
}

struct ph_master_key *ph_master_key_generate(const char *path)
{
    struct ph_master_key *key = key_new(path);
    ph_rand_fill(&ph_rand_system, key->bytes, sizeof key->bytes);
    set_fingerprint(key);
    return key;
}

struct ph_master_key *ph_master_key_read(const char *path)
{
    char credential[PATH_MAX];
    const char *directory = secure_getenv("CREDENTIALS_DIRECTORY");
    const char *slash = strrchr(path, '/');
    if (directory != NULL) {
        (void)snprintf(credential, sizeof credential, "%s/%s", directory, slash == NULL ? path : slash + 1);
        path = access(credential, F_OK) == 0 ? credential : path;
    }
    char text[PH_MASTER_KEY_TEXT_BYTES] = "";
    struct ph_error failure = {0};
    const int result =
        ph_secret_file_read("cannot read the encryption key", path, text, sizeof text, &failure);
    struct ph_master_key *key =
        result == PH_OK ? ph_master_key_parse(path, ph_bytes_str(text)) : key_new(path);
    if (result != PH_OK) {
        key->failure = failure;
    }
    explicit_bzero(text, sizeof text);
    return key;
}

void ph_master_key_free(struct ph_master_key **key)
{
    if (*key != NULL) {
        free((*key)->path);
        explicit_bzero(*key, sizeof **key);
        free(*key);
        *key = NULL;
    }
}

int ph_master_key_check(const struct ph_master_key *key, struct ph_error *err)
{
    return key->failure.code == PH_OK ? PH_OK : ph_fail(err, PH_EINVALID, "%s", key->failure.text);
}

void ph_master_key_format(const struct ph_master_key *key, char out_text[PH_MASTER_KEY_TEXT_BYTES])
{
    char digits[(2 * sizeof key->bytes) + 1];
    sodium_bin2hex(digits, sizeof digits, key->bytes, sizeof key->bytes);
    (void)snprintf(out_text, PH_MASTER_KEY_TEXT_BYTES, "%s%s\n", LABEL, digits);
    explicit_bzero(digits, sizeof digits);
}

bool ph_master_key_is_in(const struct ph_master_key *key, struct ph_bytes content)
{
    struct ph_master_key *found = ph_master_key_parse("", content);
    const bool is_same =
        key != NULL && found->failure.code == PH_OK && strcmp(found->fingerprint, key->fingerprint) == 0;
    ph_master_key_free(&found);
    return is_same || (content.len > 0 && memmem(content.ptr, content.len, LABEL, sizeof LABEL - 1) != NULL);
}
