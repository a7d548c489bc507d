/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hash functions for base/map.h, base/hash_index.h and base/cache.h. The values are for tables in memory: never store them.
 *
 * Use ph_hash_keyed where a peer can fill a table with keys of its choice. The others are faster, but their collisions can be
 * computed. Threads: any.
 */
#ifndef PH_BASE_HASH_H
#define PH_BASE_HASH_H

#include "base/uuid.h"

/* Reports whether ITEM, an item of a table, has KEY. */
typedef bool ph_has_key(const void *item, const void *key);

/* A secret; fill it with ph_rand_fill. */
struct ph_hash_key {
    uint8_t bytes[16];
};

/* Hashes BYTES with SipHash-2-4. */
uint32_t ph_hash_keyed(const struct ph_hash_key *key, struct ph_bytes bytes);

/* Hashes the concatenation of FIRST and SECOND with FNV-1a. */
static inline uint32_t ph_hash_pair(struct ph_bytes first, struct ph_bytes second)
{
    const uint64_t prime = UINT64_C(0x100000001B3);
    uint64_t hash = UINT64_C(0xCBF29CE484222325);
    for (size_t i = 0; i < first.len; i++) {
        hash = (hash ^ first.ptr[i]) * prime;
    }
    for (size_t i = 0; i < second.len; i++) {
        hash = (hash ^ second.ptr[i]) * prime;
    }
    return (uint32_t)(hash ^ (hash >> 32));
}

static inline uint32_t ph_hash_bytes(struct ph_bytes bytes)
{
    return ph_hash_pair(bytes, (struct ph_bytes){NULL, 0});
}

/* Mixes ID into 64 bits, of which the upper half is well distributed. */
static inline uint64_t ph_hash_uuid_wide(const struct ph_uuid *id)
{
    uint64_t halves[2];
    memcpy(halves, id->b, sizeof halves);
    return (halves[0] ^ (halves[1] * UINT64_C(0x9E3779B97F4A7C15))) * UINT64_C(0xD6E8FEB86659FD93);
}

static inline uint32_t ph_hash_uuid(const struct ph_uuid *id)
{
    return (uint32_t)(ph_hash_uuid_wide(id) >> 32);
}

/* Takes the first four bytes of a key that is already the output of a hash function. */
static inline uint32_t ph_hash_digest(const uint8_t *digest)
{
    uint32_t hash;
    memcpy(&hash, digest, sizeof hash);
    return hash;
}

#endif
