/* SPDX-License-Identifier: Apache-2.0 */
/* Passwords as Apache James left them in its table: ALGORITHM, HASH and the password, divided by NULs. Whatever the row says, there is an answer. */
#include <stdlib.h>

#include "auth/password/james_password.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct ph_bytes next_part(struct ph_bytes *rest)
{
    struct ph_bytes part = ph_bytes_first(*rest, ph_bytes_find(*rest, '\0'));
    *rest = ph_bytes_from(*rest, part.len + 1);
    return part;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes rest = ph_bytes_of(data, size);
    struct ph_bytes algorithm = next_part(&rest);
    struct ph_bytes hash = next_part(&rest);
    struct ph_error err = {0};
    /* So many iterations take what they take. */
    for (size_t i = 0, digits = 0; i < algorithm.len; i++) {
        digits = algorithm.ptr[i] >= '0' && algorithm.ptr[i] <= '9' ? digits + 1 : 0;
        if (digits > 3) {
            return 0;
        }
    }
    int result = ph_james_password_verify(algorithm, hash, PH_BYTES("user@example.org"), rest, &err);
    if ((result == PH_ENOTFOUND) == ph_james_password_knows(algorithm)) {
        abort();
    }
    return 0;
}
