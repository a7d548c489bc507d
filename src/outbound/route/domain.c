/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/route/domain.h"
#include "base/local.h"
#include "base/text/idna.h"

#include <stdlib.h>

enum { UTF8_DOMAIN_MAX = 1024 };

static bool copy_lowercase(struct ph_bytes text, char out[PH_HOST_NAME_MAX])
{
    if (text.len > 0 && text.ptr[text.len - 1] == '.') {
        text.len--;
    }
    if (!ph_host_name_is_valid(text)) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        out[i] = ph_ascii_lower((char)text.ptr[i]);
    }
    out[text.len] = '\0';
    return true;
}

bool ph_domain_to_ascii(struct ph_bytes text, char out[PH_HOST_NAME_MAX])
{
    out[0] = '\0';
    if (copy_lowercase(text, out)) {
        return true;
    }
    if (text.len == 0 || text.len > UTF8_DOMAIN_MAX || ph_bytes_find(text, 0) < text.len) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    return ph_idna_to_ascii(text, &arena, &text, NULL) == PH_OK && copy_lowercase(text, out);
}

bool ph_domain_pattern_parse(struct ph_bytes text, struct ph_domain_pattern *out_pattern)
{
    *out_pattern = (struct ph_domain_pattern){0};
    if (ph_bytes_eq(text, PH_BYTES("*"))) {
        return true;
    }
    if (ph_bytes_starts(text, PH_BYTES("@")) || ph_bytes_starts(text, PH_BYTES("*."))) {
        text = ph_bytes_from(text, 1);
    }
    out_pattern->is_subdomains = ph_bytes_starts(text, PH_BYTES("."));
    return ph_domain_to_ascii(ph_bytes_from(text, out_pattern->is_subdomains ? 1 : 0), out_pattern->domain);
}

bool ph_domain_pattern_matches(const struct ph_domain_pattern *pattern, const char *domain)
{
    if (!pattern->is_subdomains) {
        return pattern->domain[0] == '\0' || strcmp(pattern->domain, domain) == 0;
    }
    const size_t len = strlen(domain);
    const size_t suffix_len = strlen(pattern->domain);
    return len > suffix_len && domain[len - suffix_len - 1] == '.' &&
           strcmp(domain + len - suffix_len, pattern->domain) == 0;
}

bool ph_domain_pattern_covers(const struct ph_domain_pattern *wide, const struct ph_domain_pattern *narrow)
{
    if (narrow->domain[0] != '\0' && strcmp(wide->domain, narrow->domain) == 0) {
        return wide->is_subdomains == narrow->is_subdomains;
    }
    return ph_domain_pattern_matches(wide, narrow->domain);
}
