/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/message_ids.h"

/* Folds and blanks inside are no part of an id. */
static bool counts(uint8_t c)
{
    return c > ' ' && c != '"';
}

size_t ph_message_ids(struct ph_bytes value, struct ph_arena *arena, struct ph_bytes *out_ids, size_t max)
{
    size_t count = 0;
    while (count < max) {
        value = ph_bytes_from(value, ph_bytes_find(value, '<'));
        size_t end = ph_bytes_find(value, '>');
        if (end >= value.len) {
            break;
        }
        struct ph_bytes id = ph_bytes_first(value, end + 1);
        value = ph_bytes_from(value, end + 1);
        size_t len = 0;
        for (size_t i = 0; i < id.len; i++) {
            len += counts(id.ptr[i]) ? 1 : 0;
        }
        if (len <= 2) {
            continue;
        }
        uint8_t *clean = ph_arena_alloc(arena, len);
        out_ids[count++] = ph_bytes_of(clean, len);
        for (size_t i = 0; i < id.len; i++) {
            if (counts(id.ptr[i])) {
                *clean++ = id.ptr[i];
            }
        }
    }
    return count;
}
