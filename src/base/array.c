/* SPDX-License-Identifier: Apache-2.0 */
#include "base/array.h"

#include <stdint.h>

#include "base/mem.h"

enum { CAPACITY_MIN = 4 };

void *ph_array_grow(void *items, size_t *capacity, size_t wanted, size_t item_size)
{
    if (wanted <= *capacity) {
        return items;
    }
    /* This limit keeps the doubled size in bytes from overflowing. */
    if (wanted > SIZE_MAX / 2 / item_size) {
        ph_out_of_memory();
    }
    size_t doubled = *capacity == 0 ? CAPACITY_MIN : *capacity * 2;
    *capacity = wanted > doubled ? wanted : doubled;
    return ph_realloc(items, *capacity * item_size);
}
