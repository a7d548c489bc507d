/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The hash is base 32, because servers may change the case of an address. SRS1 has no field for a time, so ours is the start
 * of its hash field, which other forwarders do not interpret.
 */
#include "delivery/outgoing/srs.h"

#include <openssl/hmac.h>
#include <stdlib.h>

#include "account/accounts.h"
#include "account/address.h"
#include "base/mem.h"

enum { TAG_LEN = 4, HASH_LEN = 8, STAMP_LEN = 2, BASE = 32, STAMP_DAYS = BASE * BASE };

static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

#define TEXT(bytes) (int)(bytes).len, (const char *)(bytes).ptr

void ph_srs_digest(const struct ph_srs_key *key, struct ph_bytes text, struct ph_arena *arena,
                   char out_digest[PH_SRS_DIGEST_LEN + 1])
{
    uint8_t *lower = ph_arena_alloc(arena, text.len + 1);
    uint8_t mac[EVP_MAX_MD_SIZE];
    for (size_t i = 0; i < text.len; i++) {
        lower[i] = (uint8_t)ph_ascii_lower((char)text.ptr[i]);
    }
    if (HMAC(EVP_sha256(), key->bytes, sizeof key->bytes, lower, text.len, mac, NULL) == NULL) {
        ph_out_of_memory();
    }
    for (size_t i = 0; i < PH_SRS_DIGEST_LEN; i++) {
        out_digest[i] = DIGITS[mac[i] % BASE];
    }
    out_digest[PH_SRS_DIGEST_LEN] = '\0';
}

static const char *hash_of(const struct ph_srs_key *key, int version, struct ph_bytes stamp,
                           struct ph_bytes payload, struct ph_arena *arena)
{
    char digest[PH_SRS_DIGEST_LEN + 1];
    const char *text = ph_arena_printf(arena, "srs%d=%.*s=%.*s", version, TEXT(stamp), TEXT(payload));
    ph_srs_digest(key, ph_bytes_str(text), arena, digest);
    return ph_arena_strdup(arena, ph_bytes_of(digest, HASH_LEN));
}

/* Returns 0 or 1 for an unquoted SRS local part, and -1 for any other. */
static int version_of(struct ph_bytes local)
{
    if (local.len <= TAG_LEN || !ph_bytes_istarts(local, PH_BYTES("SRS"))) {
        return -1;
    }
    const uint8_t digit = local.ptr[TAG_LEN - 1];
    const uint8_t separator = local.ptr[TAG_LEN];
    const bool has_separator = separator == '=' || separator == '+' || separator == '-';
    return has_separator && (digit == '0' || digit == '1') ? digit - '0' : -1;
}

bool ph_srs_is_address(struct ph_bytes address)
{
    return version_of(ph_bytes_from(address, ph_bytes_starts(address, PH_BYTES("\"")) ? 1 : 0)) >= 0;
}

/* Splits ADDRESS and removes the quoting of its local part. */
static bool parse(struct ph_bytes address, struct ph_arena *arena, struct ph_bytes *out_local,
                  struct ph_bytes *out_domain)
{
    struct ph_bytes local;
    for (size_t i = 0; i < address.len; i++) {
        if (address.ptr[i] < ' ' || address.ptr[i] == 0x7F) {
            return false;
        }
    }
    if (!ph_address_split(address, &local, out_domain) || local.len == 0 || out_domain->len == 0) {
        return false;
    }
    *out_local = local;
    return local.ptr[0] != '"' || ph_local_part_unquote(local, arena, out_local);
}

static struct ph_bytes join(struct ph_bytes local, struct ph_bytes domain, struct ph_arena *arena)
{
    local = ph_local_part_quote(local, arena);
    return ph_bytes_str(ph_arena_printf(arena, "%.*s@%.*s", TEXT(local), TEXT(domain)));
}

/* Takes the text before the next "=" off *REST. */
static struct ph_bytes take_field(struct ph_bytes *rest)
{
    const struct ph_bytes field = ph_bytes_first(*rest, ph_bytes_find(*rest, '='));
    *rest = ph_bytes_from(*rest, field.len + 1);
    return field;
}

/* Returns "first-forwarder=rest" for an SRS1 address of LOCAL@DOMAIN, or nothing if that is no SRS address. */
static struct ph_bytes chained_payload(struct ph_bytes local, struct ph_bytes domain, struct ph_arena *arena)
{
    const int version = version_of(local);
    if (version == 0) {
        const struct ph_bytes rest = ph_bytes_from(local, TAG_LEN);
        return ph_bytes_str(ph_arena_printf(arena, "%.*s=%.*s", TEXT(domain), TEXT(rest)));
    }
    struct ph_bytes payload = ph_bytes_from(local, TAG_LEN + 1);
    (void)take_field(&payload);
    struct ph_bytes rest = payload;
    const bool is_complete = take_field(&rest).len > 0 && rest.len > 0;
    return version == 1 && is_complete ? payload : (struct ph_bytes){0};
}

bool ph_srs_forward(const struct ph_srs_key *key, unsigned day, struct ph_bytes sender,
                    struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_address)
{
    struct ph_bytes local;
    struct ph_bytes host;
    if (!parse(sender, arena, &local, &host) || local.len == 0 || ph_bytes_find(host, '=') < host.len) {
        return false;
    }
    const char stamp[] = {DIGITS[day / BASE % BASE], DIGITS[day % BASE], '\0'};
    struct ph_bytes payload = chained_payload(local, host, arena);
    const char *rewritten;
    if (payload.len > 0) {
        rewritten = ph_arena_printf(arena, "SRS1=%s%s=%.*s", stamp,
                                    hash_of(key, 1, ph_bytes_str(stamp), payload, arena), TEXT(payload));
    } else {
        payload = ph_bytes_str(ph_arena_printf(arena, "%.*s=%.*s", TEXT(host), TEXT(local)));
        rewritten =
            ph_arena_printf(arena, "SRS0=%s=%s=%.*s", hash_of(key, 0, ph_bytes_str(stamp), payload, arena),
                            stamp, TEXT(payload));
    }
    *out_address = join(ph_bytes_str(rewritten), domain, arena);
    return out_address->len - domain.len - 1 <= PH_SRS_LOCAL_MAX;
}

/* STAMP has passed the hash check, so it consists of digits. It may be a day ahead, because clocks differ. */
static bool is_fresh(struct ph_bytes stamp, unsigned day)
{
    unsigned made = 0;
    for (size_t i = 0; i < stamp.len; i++) {
        const char c = ph_ascii_lower((char)stamp.ptr[i]);
        made = made * BASE + (unsigned)(c >= 'a' ? c - 'a' : c - '2' + ('z' - 'a' + 1));
    }
    return (day + 1 - made) % STAMP_DAYS <= PH_SRS_DAYS + 1;
}

static bool is_hash(struct ph_bytes given, const char *expected)
{
    uint8_t difference = 0;
    for (size_t i = 0; i < given.len && i < HASH_LEN; i++) {
        difference |= (uint8_t)(ph_ascii_lower((char)given.ptr[i]) ^ ph_ascii_lower(expected[i]));
    }
    return given.len == HASH_LEN && difference == 0;
}

int ph_srs_reverse(const struct ph_srs_key *key, unsigned day, struct ph_bytes address,
                   struct ph_arena *arena, struct ph_bytes *out_address, struct ph_error *err)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    const int version = parse(address, arena, &local, &domain) ? version_of(local) : -1;
    if (version < 0) {
        return ph_fail(err, PH_ENOTFOUND, "the SRS address is malformed");
    }
    struct ph_bytes payload = ph_bytes_from(local, TAG_LEN + 1);
    struct ph_bytes hash = take_field(&payload);
    const struct ph_bytes stamp = version == 0 ? take_field(&payload) : ph_bytes_first(hash, STAMP_LEN);
    hash = ph_bytes_from(hash, version == 0 ? 0 : STAMP_LEN);
    if (stamp.len != STAMP_LEN || payload.len == 0 ||
        !is_hash(hash, hash_of(key, version, stamp, payload, arena))) {
        return ph_fail(err, PH_ENOTFOUND, "the SRS address was not created by this server");
    }
    if (!is_fresh(stamp, day)) {
        return ph_fail(err, PH_ENOTFOUND, "the SRS address is more than %d days old", PH_SRS_DAYS);
    }
    const struct ph_bytes host = take_field(&payload);
    local = version == 0 ? payload : ph_bytes_str(ph_arena_printf(arena, "SRS0%.*s", TEXT(payload)));
    *out_address = join(local, host, arena);
    return PH_OK;
}
