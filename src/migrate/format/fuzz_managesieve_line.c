/* SPDX-License-Identifier: Apache-2.0 */
/* Parses arbitrary bytes as a ManageSieve response line. The parts must not be longer than the line. */
#include <stdlib.h>

#include "migrate/format/managesieve_line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_buf string = PH_BUF(1024);
    const struct ph_managesieve_line line = ph_managesieve_line_parse(ph_bytes_of(data, size), &string);
    if (line.kind != PH_MANAGESIEVE_LINE_INVALID && string.len + line.rest.len > size) {
        abort();
    }
    ph_buf_fini(&string);
    return 0;
}
