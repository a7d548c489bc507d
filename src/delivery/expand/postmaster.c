/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/postmaster.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "delivery/intake/intake.h"

struct survey {
    struct ph_arena *arena;
    struct ph_bytes first;
    size_t count;
};

static int count_domain(struct ph_bytes domain, void *ctx)
{
    struct survey *survey = ctx;
    survey->first = survey->count++ == 0 ? ph_arena_bytes(survey->arena, domain) : survey->first;
    return PH_OK;
}

int ph_site_domain(const struct ph_deliveries *deliveries, struct ph_arena *arena,
                   struct ph_bytes *out_domain, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    struct ph_accounts *accounts = options->accounts;
    struct ph_bytes rest = {0};
    if (ph_domain_canonical(ph_bytes_str(options->hostname), arena, &rest, NULL) != PH_OK) {
        rest = PH_BYTES("");
    }
    for (; rest.len > 0; rest = ph_bytes_from(rest, ph_bytes_find(rest, '.') + 1)) {
        struct ph_error cause = {0};
        const int found = ph_domain_check(accounts, rest, &cause);
        if (found != PH_ENOTFOUND && found != PH_EINVALID) {
            *out_domain = rest;
            return found == PH_OK ? PH_OK : ph_fail(err, found, "%s", cause.text);
        }
    }
    if (options->postmaster != NULL && ph_domain_canonical(ph_domain_of(ph_bytes_str(options->postmaster)),
                                                           arena, out_domain, NULL) == PH_OK) {
        return PH_OK;
    }
    struct survey survey = {.arena = arena};
    const int result = ph_domain_list(accounts, count_domain, &survey, err);
    *out_domain = survey.first;
    return result != PH_OK || (survey.count == 1 && !ph_domain_is_isolated(accounts, survey.first))
               ? result
               : ph_fail(
                     err, PH_ENOTFOUND,
                     "the site has no postmaster, because its host name is in no local domain: set smtp.postmaster");
}
