/* SPDX-License-Identifier: Apache-2.0 */
/* The input as a token, which no key has signed, and as an introspection response. */
#include <stdlib.h>

#include "directory/jwt.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_claims(const json_t *claims)
{
    static const char *const audiences[] = {"mail"};
    static const struct ph_claim_rules rules = {
        "https://id.example.org", audiences, 1, "email", "email", true};
    struct ph_bytes name;
    if (ph_claims_check_id_token(rules.issuer, "pages", "nonce", claims, 1000, NULL) == PH_OK &&
        ph_claim_text(claims, "sub").len == 0) {
        abort();
    }
    if (ph_claims_check(&rules, claims, true, 1000, NULL) == PH_OK && ph_claims_expiry(claims) > 1000 &&
        ph_claims_user(&rules, claims, &name, NULL) == PH_OK && name.len == 0) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_jwt jwt;
    if (ph_jwt_parse(ph_bytes_of(data, size), &jwt, NULL) == PH_OK) {
        /* A shared secret, and a point that is not on the curve. */
        json_t *keys = json_pack("[{s:s, s:s}, {s:s, s:s, s:s, s:s}]", "kty", "oct", "k", "c2VjcmV0", "kty",
                                 "EC", "crv", "P-256", "x", "axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY",
                                 "y", "axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY");
        if (ph_jwt_is_signed_by(&jwt, keys)) {
            abort();
        }
        json_decref(keys);
        check_claims(jwt.claims);
    }
    ph_jwt_fini(&jwt);
    json_t *response = size == 0 ? NULL : json_loadb((const char *)data, size, 0, NULL);
    check_claims(response);
    json_decref(response);
    return 0;
}
