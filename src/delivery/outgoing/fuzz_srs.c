/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any bytes, as a recipient and as a sender. What is rewritten can be reversed, and a valid address comes back unchanged.
 */
#include <stdlib.h>

#include "account/accounts.h"
#include "delivery/outgoing/srs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { DAY = 20000 };

static bool is_same_address(struct ph_bytes sender, struct ph_bytes reversed, struct ph_arena *arena)
{
    if (ph_address_canonical(sender, arena, &sender, NULL) != PH_OK || ph_srs_is_address(sender)) {
        return true;
    }
    return ph_address_canonical(reversed, arena, &reversed, NULL) != PH_OK || ph_bytes_eq(sender, reversed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct ph_srs_key key = {{1}};
    const struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_arena arena;
    struct ph_bytes rewritten;
    struct ph_bytes reversed;
    ph_arena_init(&arena, 0);
    (void)!ph_srs_reverse(&key, DAY, input, &arena, &reversed, NULL);
    if (ph_srs_forward(&key, DAY, input, PH_BYTES("our.example"), &arena, &rewritten) &&
        (!ph_srs_is_address(rewritten) ||
         ph_srs_reverse(&key, DAY, rewritten, &arena, &reversed, NULL) != PH_OK ||
         !is_same_address(input, reversed, &arena))) {
        abort();
    }
    ph_arena_fini(&arena);
    return 0;
}
