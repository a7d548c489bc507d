/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzz target: write-ahead logs. */
#include <stdint.h>
#include <string.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/sqlite/log_damage.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    PH_LOCAL_HEAP char *copy = ph_alloc(size + 1);
    FILE *log = size == 0 ? NULL : fmemopen(memcpy(copy, data, size), size, "r");
    if (log != NULL) {
        (void)ph_log_has_lost_commit(log);
        (void)fclose(log);
    }
    return 0;
}
