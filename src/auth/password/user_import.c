/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/password/user_import.h"

#include <sodium.h>

#include "account/ids.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/james_password.h"
#include "auth/password/password.h"
#include "base/local.h"
#include "base/utf8.h"

#define JAMES_PREFIX "{JAMES}"

static const char *base64(struct ph_bytes bytes, struct ph_arena *arena)
{
    const size_t size = sodium_base64_encoded_len(bytes.len, sodium_base64_VARIANT_ORIGINAL);
    return sodium_bin2base64(ph_arena_alloc(arena, size), size, bytes.ptr, bytes.len,
                             sodium_base64_VARIANT_ORIGINAL);
}

/* James's hashes contain line ends, so the text has them in base64 once more. */
static int parse_james(struct ph_bytes text, struct ph_arena *arena, struct ph_user_row *row,
                       struct ph_error *err)
{
    row->alg = ph_bytes_first(text, ph_bytes_find(text, '$'));
    const struct ph_bytes encoded = ph_bytes_from(text, row->alg.len + 1);
    uint8_t *hash = ph_arena_alloc(arena, encoded.len + 1);
    size_t len = 0;
    if (encoded.len == 0 || !ph_james_password_knows(row->alg) ||
        sodium_base642bin(hash, encoded.len, (const char *)encoded.ptr, encoded.len, NULL, &len, NULL,
                          sodium_base64_VARIANT_ORIGINAL) != 0 ||
        !ph_utf8_is_ascii(ph_bytes_of(hash, len))) {
        return ph_fail(err, PH_EINVALID, "the {JAMES} value is malformed, or its algorithm is not supported");
    }
    row->password = ph_bytes_of(hash, len);
    return PH_OK;
}

static int check_plain(const struct ph_accounts *accounts, struct ph_bytes password, struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf prepared = PH_BUF(PH_PASSWORD_MAX);
    const int result = ph_accounts_options(accounts)->is_shared_with_james
                           ? ph_james_password_check_new(password, err)
                           : ph_password_prepare(password, PH_SASLPREP_STORED, &prepared, err);
    return result == PH_OK ? PH_OK : ph_fail(err, result, "the password cannot be used: %s", err->text);
}

static void put_scram(const struct ph_scram_keys *keys, struct ph_arena *arena, struct ph_user_row *row)
{
    row->has_scram = true;
    row->scram_iterations = keys->iterations;
    row->scram_salt = ph_arena_bytes(arena, ph_bytes_of(keys->salt, keys->salt_len));
    row->scram_stored_key = ph_arena_bytes(arena, ph_bytes_of(keys->stored_key, sizeof keys->stored_key));
    row->scram_server_key = ph_arena_bytes(arena, ph_bytes_of(keys->server_key, sizeof keys->server_key));
}

static int put_native(const struct ph_foreign_hash *hash, struct ph_bytes scram, struct ph_arena *arena,
                      struct ph_user_row *row, struct ph_error *err)
{
    struct ph_foreign_hash keys;
    PH_TRY(ph_foreign_hash_parse(scram, PH_BYTES("SCRAM-SHA-256"), arena, &keys, err));
    if (!keys.has_scram) {
        return ph_fail(err, PH_EINVALID, "the scram column does not hold SCRAM-SHA-256 keys");
    }
    put_scram(&keys.scram, arena, row);
    row->alg = ph_bytes_str(ph_password_alg);
    row->password = ph_bytes_from(hash->value, ph_bytes_find(hash->value, '$'));
    return PH_OK;
}

int ph_credential_parse(const struct ph_accounts *accounts, const struct ph_credential_text *text,
                        struct ph_arena *arena, struct ph_user_row *row, struct ph_bytes *out_plain,
                        struct ph_error *err)
{
    *out_plain = (struct ph_bytes){0};
    if (ph_bytes_starts(text->password, PH_BYTES(JAMES_PREFIX))) {
        return parse_james(ph_bytes_from(text->password, strlen(JAMES_PREFIX)), arena, row, err);
    }
    struct ph_foreign_hash hash;
    PH_TRY(ph_foreign_hash_parse(text->password, text->scheme, arena, &hash, err));
    if (hash.is_plain) {
        *out_plain = hash.value;
        return check_plain(accounts, hash.value, err);
    }
    if (ph_accounts_options(accounts)->is_shared_with_james) {
        return ph_fail(err, PH_EINVALID,
                       "James cannot verify this hash: a keyspace shared with James needs plain passwords");
    }
    if (hash.is_native && text->scram.len > 0) {
        return put_native(&hash, text->scram, arena, row, err);
    }
    if (hash.has_scram) {
        put_scram(&hash.scram, arena, row);
    }
    row->alg = ph_bytes_str(ph_foreign_hash_alg);
    row->password = hash.value;
    return PH_OK;
}

struct ph_credential_text ph_credential_format(const struct ph_user_row *row, struct ph_arena *arena)
{
    struct ph_credential_text text = {.password = PH_BYTES(PH_FOREIGN_HASH_NONE)};
    if (row->password.len == 0) {
        return text;
    }
    if (ph_bytes_eq(row->alg, ph_bytes_str(ph_foreign_hash_alg))) {
        text.password = row->password;
    } else if (ph_bytes_eq(row->alg, ph_bytes_str(ph_password_alg))) {
        text.password =
            ph_bytes_str(ph_arena_printf(arena, "{ARGON2ID}%s", ph_arena_strdup(arena, row->password)));
        if (row->has_scram) {
            text.scram = ph_bytes_str(
                ph_arena_printf(arena, "{SCRAM-SHA-256}%u,%s,%s,%s", (unsigned)row->scram_iterations,
                                base64(row->scram_salt, arena), base64(row->scram_stored_key, arena),
                                base64(row->scram_server_key, arena)));
        }
    } else if (ph_james_password_knows(row->alg)) {
        text.password = ph_bytes_str(ph_arena_printf(
            arena, JAMES_PREFIX "%s$%s", ph_arena_strdup(arena, row->alg), base64(row->password, arena)));
    }
    return text;
}

/* Returns the hash without a scheme prefix that only repeats what the hash itself says. */
static struct ph_bytes bare_hash(struct ph_bytes hash)
{
    const size_t end = ph_bytes_find(hash, '}');
    return end + 1 < hash.len && hash.ptr[end + 1] == '$' ? ph_bytes_from(hash, end + 1) : hash;
}

bool ph_credential_matches(struct ph_accounts *accounts, const struct ph_user_row *stored,
                           const struct ph_user_row *row, struct ph_bytes plain)
{
    if (plain.len == 0) {
        return ph_bytes_eq(bare_hash(stored->password), bare_hash(row->password));
    }
    PH_LOCAL(ph_buf_wipe) struct ph_buf prepared = PH_BUF(PH_PASSWORD_MAX);
    if (ph_bytes_eq(stored->alg, ph_bytes_str(ph_password_alg)) &&
        ph_password_prepare(plain, PH_SASLPREP_QUERY, &prepared, NULL) == PH_OK) {
        plain = ph_buf_view(&prepared);
    }
    const int result =
        ph_password_verify(stored->alg, stored->password, ph_user_name(accounts, stored->id), plain, NULL);
    return result == PH_OK;
}
