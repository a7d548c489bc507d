/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash.h"

#include <sodium.h>

_Static_assert(sizeof(struct ph_hash_key) == crypto_shorthash_KEYBYTES, "SipHash has a key of 128 bits");

uint32_t ph_hash_keyed(const struct ph_hash_key *key, struct ph_bytes bytes)
{
    uint8_t digest[crypto_shorthash_BYTES];
    crypto_shorthash(digest, bytes.ptr, bytes.len, key->bytes);
    return ph_hash_digest(digest);
}
