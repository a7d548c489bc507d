/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a DNS blocklist with a filter: it is accepted, or refused with a message. */
#include "mailauth/dnsbl.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *list = ph_bytes_dup(ph_bytes_of(data, size));
    struct ph_error err = {0};
    if (ph_dnsbl_validate(list, &err) != PH_OK && err.text[0] == '\0') {
        abort();
    }
    free(list);
    return 0;
}
