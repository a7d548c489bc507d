/* SPDX-License-Identifier: Apache-2.0 */
/* Imported password hashes. The stored form of an accepted hash must parse to itself. */
#include <stdlib.h>

#include "auth/password/foreign_hash.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    struct ph_foreign_hash first;
    struct ph_foreign_hash second;
    struct ph_error err = {0};
    ph_arena_init(&arena, 0);
    const int result =
        ph_foreign_hash_parse(ph_bytes_of(data, size), PH_BYTES("CRYPT"), &arena, &first, &err);
    if (result == PH_OK && !first.is_plain && size < 2048 &&
        (ph_foreign_hash_parse(first.value, PH_BYTES("PLAIN"), &arena, &second, &err) != PH_OK ||
         !ph_bytes_eq(first.value, second.value))) {
        abort();
    }
    ph_arena_fini(&arena);
    return 0;
}
