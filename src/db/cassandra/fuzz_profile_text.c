/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "db/cassandra/profile_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_cassandra_profile_text text = ph_cassandra_profile_parse(ph_bytes_of(data, size));
    if (text.name.len > size || (text.name.len == size && (text.format != 0 || text.is_encrypted))) {
        abort();
    }
    return 0;
}
