/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as an old configuration file: a refusal has a cause, and converting the result again changes nothing. */
#include <stdlib.h>

#include "base/local.h"
#include "upgrade/config.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config first = {0};
    PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config second = {0};
    struct ph_error err = {0};
    const int result = ph_upgrade_config_convert("file", ph_bytes_of(data, size), true, &first, &err);
    if (result != PH_OK) {
        if (result != PH_EINVALID || err.text[0] == '\0') {
            abort();
        }
        return 0;
    }
    if (ph_upgrade_config_convert("file", ph_buf_view(&first.text), true, &second, &err) != PH_OK ||
        second.differs || first.differs == ph_bytes_eq(ph_buf_view(&first.text), ph_bytes_of(data, size))) {
        abort();
    }
    return 0;
}
