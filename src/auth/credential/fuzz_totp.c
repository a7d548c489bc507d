/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a secret and a code. Only a well-formed secret matches a code. */
#include <stdlib.h>

#include "auth/credential/totp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    const struct ph_bytes secret = ph_bytes_from(input, PH_TOTP_DIGITS);
    if (ph_totp_match(secret, ph_bytes_first(input, PH_TOTP_DIGITS), 1234567890) != 0 &&
        !ph_totp_is_secret(secret)) {
        abort();
    }
    return 0;
}
