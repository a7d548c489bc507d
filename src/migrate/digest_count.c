/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/digest_count.h"

enum { FIRST_ENTRIES = 512 };

struct ph_digest_entry {
    uint8_t digest[PH_DIGEST_BYTES];
    unsigned count;
};

unsigned ph_digest_count_add(struct ph_digest_count *counts, const uint8_t digest[PH_DIGEST_BYTES])
{
    const uint32_t hash = ph_hash_digest(digest);
    struct ph_hash_probe probe = ph_hash_index_probe(&counts->index, hash);
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        struct ph_digest_entry *known = &counts->entries.items[*at];
        if (memcmp(known->digest, digest, PH_DIGEST_BYTES) == 0) {
            return ++known->count;
        }
    }
    ph_array_reserve(&counts->entries, FIRST_ENTRIES);
    ph_hash_index_reserve(&counts->index, FIRST_ENTRIES);
    struct ph_digest_entry entry = {.count = 1};
    memcpy(entry.digest, digest, PH_DIGEST_BYTES);
    ph_hash_index_add(&counts->index, hash, (uint32_t)counts->entries.count);
    ph_array_push(&counts->entries, entry);
    return 1;
}

void ph_digest_count_fini(struct ph_digest_count *counts)
{
    ph_array_fini(&counts->entries);
    ph_hash_index_fini(&counts->index);
}
