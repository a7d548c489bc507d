/* SPDX-License-Identifier: Apache-2.0 */
/* The text ends with a checksum, so that a damaged row is not taken for a wrong key. */
#include "store/key/key_row.h"

#include <stdio.h>

#include <sodium.h>

#include "base/local.h"

static const char CONTEXT[] = "data key";
static const char VERSION[] = "1";

enum {
    FINGERPRINT_DIGITS = PH_KEY_FINGERPRINT_BYTES - 1,
    KEY_DIGITS = 2 * (PH_CIPHER_KEY_BYTES + PH_CIPHER_OVERHEAD),
    SLOT_CHARACTERS = 1 + FINGERPRINT_DIGITS + 1 + KEY_DIGITS,
};

static int fail_damaged(struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID,
                   "the store is encrypted, but its key row is missing or damaged: restore the row "
                   "\"" PH_DB_KEY_SETTING "\" of the table settings (see docs/tasks/encryption.md)");
}

/* ---- Text ---- */

void ph_key_row_format(const struct ph_key_row *row, struct ph_db_key_row *out_stored)
{
    char *text = out_stored->text;
    const size_t size = sizeof out_stored->text;
    _Static_assert(sizeof VERSION + ((size_t)PH_KEY_ROW_KEYS_MAX * SLOT_CHARACTERS) +
                           PH_KEY_FINGERPRINT_BYTES <
                       sizeof out_stored->text,
                   "a full row fits");
    out_stored->is_encrypted = true;
    size_t len = (size_t)snprintf(text, size, "%s", VERSION);
    for (unsigned i = 0; i < row->count; i++) {
        char digits[KEY_DIGITS + 1];
        sodium_bin2hex(digits, sizeof digits, row->slots[i].data_key, sizeof row->slots[i].data_key);
        len += (size_t)snprintf(text + len, size - len, " %s:%s", row->slots[i].fingerprint, digits);
    }
    char checksum[PH_KEY_FINGERPRINT_BYTES];
    ph_key_digest("", ph_bytes_of(text, len), checksum);
    (void)snprintf(text + len, size - len, " %s", checksum);
}

/* TEXT has at least SLOT_CHARACTERS. */
static bool parse_slot(const char *text, struct ph_key_slot *out_slot)
{
    const char *fingerprint = text + 1;
    memcpy(out_slot->fingerprint, fingerprint, FINGERPRINT_DIGITS);
    return strspn(fingerprint, "0123456789abcdef") == FINGERPRINT_DIGITS &&
           sodium_hex2bin(out_slot->data_key, sizeof out_slot->data_key, fingerprint + FINGERPRINT_DIGITS + 1,
                          KEY_DIGITS, NULL, NULL, NULL) == 0;
}

int ph_key_row_parse(const struct ph_db_key_row *stored, struct ph_key_row *out_row, struct ph_error *err)
{
    *out_row = (struct ph_key_row){0};
    if (!stored->is_encrypted) {
        return PH_OK;
    }
    struct ph_key_row row = {0};
    const size_t len = strlen(stored->text);
    size_t at = sizeof VERSION - 1;
    while (row.count < PH_KEY_ROW_KEYS_MAX && at + SLOT_CHARACTERS <= len &&
           parse_slot(stored->text + at, &row.slots[row.count])) {
        row.count++;
        at += SLOT_CHARACTERS;
    }
    /* This checks the version, the separators and the checksum. */
    struct ph_db_key_row expected;
    ph_key_row_format(&row, &expected);
    if (row.count == 0 || strcmp(expected.text, stored->text) != 0) {
        return fail_damaged(err);
    }
    *out_row = row;
    return PH_OK;
}

int ph_key_row_read(struct ph_db *db, struct ph_key_row *out_row, struct ph_error *err)
{
    struct ph_db_key_row stored;
    PH_TRY(ph_db_key_row_get(db, &stored, err));
    return ph_key_row_parse(&stored, out_row, err);
}

/* ---- Keys ---- */

/* Returns ROW->count if it has no such key. */
static unsigned find(const struct ph_key_row *row, const char *fingerprint)
{
    unsigned at = 0;
    while (at < row->count && strcmp(row->slots[at].fingerprint, fingerprint) != 0) {
        at++;
    }
    return at;
}

static void append(struct ph_key_row *row, const struct ph_master_key *key,
                   const uint8_t data_key[PH_CIPHER_KEY_BYTES])
{
    struct ph_key_slot *slot = &row->slots[row->count++];
    PH_LOCAL(ph_cipher_free) struct ph_cipher *cipher = ph_cipher_new(key->bytes, &ph_rand_system);
    memcpy(slot->fingerprint, key->fingerprint, sizeof slot->fingerprint);
    ph_cipher_encrypt(cipher, ph_bytes_str(CONTEXT), ph_bytes_of(data_key, PH_CIPHER_KEY_BYTES),
                      slot->data_key);
}

static int fail_other_key(const struct ph_key_row *row, const struct ph_master_key *key, const char *owner,
                          const char *setting, struct ph_error *err)
{
    char wanted[PH_KEY_ROW_KEYS_MAX * (PH_KEY_FINGERPRINT_BYTES + sizeof " or ")] = "";
    size_t len = 0;
    for (unsigned i = 0; i < row->count; i++) {
        len += (size_t)snprintf(wanted + len, sizeof wanted - len, "%s%s", i == 0 ? "" : " or ",
                                row->slots[i].fingerprint);
    }
    if (key == NULL) {
        return ph_fail(err, PH_EINVALID, "%s is encrypted with the key %s: name its file with %s", owner,
                       wanted, setting);
    }
    if (key->failure.code != PH_OK) {
        return ph_fail(err, PH_EINVALID, "%s is encrypted with the key %s: %s", owner, wanted,
                       key->failure.text);
    }
    return ph_fail(err, PH_EINVALID,
                   "%s is encrypted with the key %s, but %.90s holds the key %s: name the right file with %s",
                   owner, wanted, key->path, key->fingerprint, setting);
}

static int decrypt(const struct ph_key_row *row, const struct ph_master_key *key, const char *owner,
                   const char *setting, uint8_t out_data_key[PH_CIPHER_KEY_BYTES], struct ph_error *err)
{
    const unsigned at = key == NULL ? row->count : find(row, key->fingerprint);
    if (at == row->count) {
        return fail_other_key(row, key, owner, setting, err);
    }
    struct ph_cipher *cipher = ph_cipher_new(key->bytes, &ph_rand_system);
    const struct ph_bytes value = ph_bytes_of(row->slots[at].data_key, sizeof row->slots[at].data_key);
    const int result = ph_cipher_decrypt(cipher, ph_bytes_str(CONTEXT), value, out_data_key, NULL);
    ph_cipher_free(&cipher);
    return result == PH_OK ? PH_OK : fail_damaged(err);
}

int ph_key_row_create(const struct ph_master_key *key, struct ph_key_row *out_row, struct ph_error *err)
{
    uint8_t data_key[PH_CIPHER_KEY_BYTES];
    *out_row = (struct ph_key_row){0};
    const int result = ph_master_key_check(key, err);
    if (result == PH_OK) {
        ph_rand_fill(&ph_rand_system, data_key, sizeof data_key);
        append(out_row, key, data_key);
        explicit_bzero(data_key, sizeof data_key);
    }
    return result;
}

int ph_key_row_open(const struct ph_key_row *row, const struct ph_master_key *key, const char *owner,
                    const char *setting, struct ph_cipher **out_cipher, struct ph_error *err)
{
    uint8_t data_key[PH_CIPHER_KEY_BYTES];
    const int result = row->count == 0 ? PH_OK : decrypt(row, key, owner, setting, data_key, err);
    *out_cipher = row->count > 0 && result == PH_OK ? ph_cipher_new(data_key, &ph_rand_system) : NULL;
    explicit_bzero(data_key, sizeof data_key);
    return result;
}

/* Another server may have retired the key with which this process was started. */
static int check_current(const struct ph_key_row *row, const struct ph_master_key *current,
                         struct ph_error *err)
{
    return find(row, current->fingerprint) < row->count
               ? PH_OK
               : ph_fail(err, PH_EINVALID,
                         "this server uses the retired key %s: restart it with a current key",
                         current->fingerprint);
}

int ph_key_row_add(struct ph_key_row *row, const struct ph_master_key *current,
                   const struct ph_master_key *added, struct ph_error *err)
{
    int result = ph_master_key_check(added, err);
    result = result == PH_OK ? check_current(row, current, err) : result;
    if (result != PH_OK || find(row, added->fingerprint) < row->count) {
        return result;
    }
    if (row->count == PH_KEY_ROW_KEYS_MAX) {
        return ph_fail(err, PH_EINVALID,
                       "the store already has %d keys: remove one with `posthouse key retire`",
                       PH_KEY_ROW_KEYS_MAX);
    }
    uint8_t data_key[PH_CIPHER_KEY_BYTES];
    result = decrypt(row, current, "the store", "store.encryption_key_file", data_key, err);
    if (result == PH_OK) {
        append(row, added, data_key);
    }
    explicit_bzero(data_key, sizeof data_key);
    return result;
}

int ph_key_row_remove(struct ph_key_row *row, const struct ph_master_key *current, const char *fingerprint,
                      struct ph_error *err)
{
    const unsigned at = find(row, fingerprint);
    if (at == row->count) {
        return ph_fail(err, PH_ENOTFOUND,
                       "the store has no key with that fingerprint: see `posthouse key list`");
    }
    if (strcmp(fingerprint, current->fingerprint) == 0) {
        return ph_fail(
            err, PH_EINVALID,
            "the key %s is in use: first set store.encryption_key_file to another key of the store, "
            "and restart every server",
            fingerprint);
    }
    PH_TRY(check_current(row, current, err));
    row->count--;
    memmove(&row->slots[at], &row->slots[at + 1], (row->count - at) * sizeof row->slots[0]);
    return PH_OK;
}
