/* SPDX-License-Identifier: Apache-2.0 */
/* The first message of OAUTHBEARER and XOAUTH2. A token is always a part of the message, without a separator. */
#include <stdlib.h>

#include "auth/sasl/sasl_bearer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct ph_bytes message, const struct ph_sasl_bearer *bearer)
{
    const struct ph_bytes token = bearer->token;
    if (bearer->user.len > message.len ||
        (token.len > 0 && (token.ptr < message.ptr || token.ptr + token.len > message.ptr + message.len ||
                           ph_bytes_find(token, 1) < token.len))) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes message = ph_bytes_of(data, size);
    struct ph_sasl_bearer bearer;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    if (ph_sasl_oauthbearer_parse(message, &arena, &bearer, NULL) == PH_OK) {
        check(message, &bearer);
    }
    if (ph_sasl_xoauth2_parse(message, &arena, &bearer, NULL) == PH_OK) {
        check(message, &bearer);
    }
    ph_arena_fini(&arena);
    return 0;
}
