/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A block of a mailbox's index, as a damaged disk may give it. What is read of it is written the same way again.
 */
#include <assert.h>

#include "store/mailbox/index_entries.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes rest = ph_bytes_of(data, size);
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    (void)ph_index_entries_decompress(rest, &arena);
    ph_arena_fini(&arena);

    struct ph_buf again = PH_BUF(PH_INDEX_ENTRIES_BYTES_MAX);
    struct ph_message_viewed message;
    while (ph_index_entry_next(&rest, &message)) {
        ph_index_entry_put(&again, &message);
    }
    assert(ph_bytes_eq(ph_buf_view(&again), ph_bytes_of(data, size - rest.len)));
    ph_buf_fini(&again);
    return 0;
}
