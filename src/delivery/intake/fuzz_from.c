/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any bytes as a header. The From check has a bounded number of lookups, and normalized text has only CRLF line endings and no long line.
 */
#include <stdlib.h>

#include "delivery/intake/from.h"
#include "mime/newline.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LOOKUPS_MAX = 2 * 64 }; /* a header with a long line is checked again after folding */

static int count(struct ph_bytes address, void *ctx)
{
    unsigned *lookups = ctx;
    if (++*lookups > LOOKUPS_MAX || ph_bytes_find(address, '@') == address.len) {
        abort();
    }
    return PH_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    unsigned lookups = 0;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    (void)ph_from_domain(input, &arena);
    (void)!ph_from_check(input, &(struct ph_from_rules){count, count, &lookups}, &arena);
    ph_arena_fini(&arena);

    struct ph_buf normalized = PH_BUF(ph_line_normalize_room(size));
    struct ph_line_normalizer normalizer = {.folds = true};
    struct ph_line_scan before = {0};
    struct ph_line_scan after = {0};
    ph_line_normalize(&normalizer, ph_bytes_first(input, size / 2), false, &normalized);
    ph_line_normalize(&normalizer, ph_bytes_from(input, size / 2), true, &normalized);
    ph_line_scan_feed(&before, ph_bytes_first(input, size / 2));
    ph_line_scan_feed(&before, ph_bytes_from(input, size / 2));
    ph_line_scan_feed(&after, ph_buf_view(&normalized));
    if (!ph_line_scan_is_normal(&after) || after.has_long_line ||
        (ph_line_scan_is_normal(&before) && !before.has_long_line) !=
            ph_bytes_eq(input, ph_buf_view(&normalized))) {
        abort();
    }
    ph_buf_fini(&normalized);
    return 0;
}
