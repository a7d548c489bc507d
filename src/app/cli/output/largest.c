/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/largest.h"

#include "base/json.h"

size_t ph_largest_count(const struct ph_cli_call *call)
{
    const char *text = call->values[PH_CLI_LARGEST];
    uint64_t count = 0;
    return text != NULL && ph_bytes_to_u64(ph_bytes_str(text), &count) && count <= PH_LARGEST_MAX
               ? (size_t)count
               : 0;
}

static long long size_of(const json_t *item)
{
    return ph_json_number(item, "bytes");
}

void ph_largest_add(json_t *largest, size_t count, json_t *item)
{
    const long long size = size_of(item);
    size_t low = 0;
    for (size_t high = json_array_size(largest); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (size_of(json_array_get(largest, middle)) >= size) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    json_array_insert(largest, low, item);
    json_array_remove(largest, count); /* does nothing while there is room */
}
