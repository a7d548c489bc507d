/* SPDX-License-Identifier: Apache-2.0 */
/* Checks arbitrary bytes for Exchange's substitute, and computes their content digest, which must not depend on the pieces. */
#include <stdlib.h>

#include "migrate/format/exchange_substitute.h"
#include "migrate/merge/digest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct ph_content_hash digest_of(struct ph_bytes message, size_t piece_len)
{
    struct ph_content_hasher hasher;
    ph_content_hasher_begin(&hasher);
    for (; message.len > 0; message = ph_bytes_from(message, piece_len)) {
        ph_content_hasher_write(&hasher, ph_bytes_first(message, piece_len));
    }
    return ph_content_hasher_end(&hasher);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes message = ph_bytes_of(data, size);
    const struct ph_content_hash whole = digest_of(message, size);
    const struct ph_content_hash pieces = digest_of(message, 7);
    struct ph_bytes subject;
    if (whole.is_takeout != pieces.is_takeout ||
        memcmp(whole.sha256, pieces.sha256, sizeof whole.sha256) != 0 ||
        (ph_exchange_is_substitute(message, &subject) && ph_bytes_find_crlf(subject) < subject.len)) {
        abort();
    }
    return 0;
}
