/* SPDX-License-Identifier: Apache-2.0 */
/* Parses arbitrary bytes as an .emlx file, and fills their placeholders. A message whose parts are all missing must not change. */
#include <stdlib.h>

#include "migrate/format/emlx.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum ph_emlx_content read_part(void *ctx, const char *section, struct ph_buf *out)
{
    ph_buf_str(out, section);
    return *(const enum ph_emlx_content *)ctx;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_emlx emlx;
    if (ph_emlx_parse(ph_bytes_of(data, size), &emlx, NULL) != PH_OK) {
        emlx.message = ph_bytes_of(data, size);
    }
    for (enum ph_emlx_content found = PH_EMLX_MISSING; found <= PH_EMLX_ENCODED; found++) {
        struct ph_buf out = PH_BUF(size + 4096);
        (void)ph_emlx_complete(emlx.message, &(struct ph_emlx_parts){read_part, &found}, &out);
        if (found == PH_EMLX_MISSING && !ph_bytes_eq(ph_buf_view(&out), emlx.message)) {
            abort();
        }
        ph_buf_fini(&out);
    }
    return 0;
}
