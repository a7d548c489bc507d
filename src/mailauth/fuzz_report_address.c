/* SPDX-License-Identifier: Apache-2.0 */
/* The address from a rua URI is safe in a header field and an envelope, and is at the host that gets verified. */
#include <stdlib.h>

#include "mailauth/report_destination.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    struct ph_report_address parsed;
    ph_arena_init(&arena, 0);
    if (ph_report_address_parse(ph_bytes_of(data, size), &arena, &parsed)) {
        for (const char *at = parsed.address; *at != '\0'; at++) {
            check(*at > ' ' && *at <= '~' && strchr("<>,;:\"\\%!", *at) == NULL);
        }
        const char *separator = strchr(parsed.address, '@');
        check(separator != NULL && strcmp(separator + 1, parsed.host) == 0);
    }
    ph_arena_fini(&arena);
    return 0;
}
