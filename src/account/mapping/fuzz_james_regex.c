/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any bytes as the rule of a regex mapping. The result is never longer than an address may be.
 */
#include <stdlib.h>

#include "account/address.h"
#include "account/mapping/james_regex.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    struct ph_bytes rewritten;
    ph_arena_init(&arena, 0);
    if (ph_james_regex_apply(ph_bytes_of(data, size), PH_BYTES("ann-12@example.org"), &arena, &rewritten,
                             NULL) == PH_OK &&
        rewritten.len > PH_ENVELOPE_ADDRESS_MAX) {
        abort();
    }
    ph_arena_fini(&arena);
    return 0;
}
