/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/grant.h"

struct ph_bytes ph_grant_domain_of(struct ph_bytes name)
{
    size_t start = name.len;
    while (start > 0 && name.ptr[start - 1] != '@') {
        start--;
    }
    return ph_bytes_from(name, start);
}

bool ph_grant_covers(const struct ph_grant *grant, struct ph_bytes name)
{
    return !ph_grant_is_limited(grant) || (!ph_bytes_eq(name, PH_BYTES("all")) &&
                                           ph_bytes_has_word(grant->domains, ph_grant_domain_of(name)));
}
