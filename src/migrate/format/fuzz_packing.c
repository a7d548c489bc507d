/* SPDX-License-Identifier: Apache-2.0 */
/* Decompresses arbitrary bytes whole and in pieces. Both ways must stop at the budget, and agree if both succeed. */
#include <stdlib.h>

#include "migrate/format/packing.h"

enum { OUTPUT_MAX = 1 << 20 };

/* The first byte is the size of the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int collect(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    struct ph_buf *out = ctx;
    ph_buf_bytes(out, bytes);
    return out->has_overflowed ? ph_fail(err, PH_ELIMIT, "too large") : PH_OK;
}

static bool unpack(enum ph_packing_codec codec, struct ph_bytes input, size_t piece, struct ph_buf *out)
{
    struct ph_unpacker *unpacker = ph_unpacker_new(codec, collect, out);
    int result = PH_OK;
    for (; result == PH_OK && input.len > 0; input = ph_bytes_from(input, piece)) {
        result = ph_unpacker_write(unpacker, ph_bytes_first(input, piece), NULL);
    }
    result = result == PH_OK ? ph_unpacker_finish(unpacker, NULL) : result;
    ph_unpacker_free(&unpacker);
    return result == PH_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_from(ph_bytes_of(data, size), 1);
    const struct ph_packing *packing = ph_packing_of(input);
    if (packing == NULL || packing->codec == PH_PACKING_UNSUPPORTED) {
        return 0;
    }
    struct ph_buf whole = PH_BUF(OUTPUT_MAX);
    struct ph_buf pieces = PH_BUF(OUTPUT_MAX);
    bool is_whole_read = unpack(packing->codec, input, input.len, &whole);
    bool are_pieces_read = unpack(packing->codec, input, (size_t)data[0] + 1, &pieces);
    if (is_whole_read && are_pieces_read && !ph_bytes_eq(ph_buf_view(&whole), ph_buf_view(&pieces))) {
        abort();
    }
    ph_buf_fini(&whole);
    ph_buf_fini(&pieces);
    return 0;
}
