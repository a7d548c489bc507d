/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/rights.h"

#include "account/address.h"
#include "account/domain_tenure.h"
#include "account/ids.h"
#include "admin/core/declaration.h"
#include "auth/credential/tokens.h"
#include "base/local.h"

int ph_admin_check_scopes(const struct ph_grant *grant, const char *operation, struct ph_error *err)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    return grant == NULL || (declaration != NULL && (declaration->scopes & grant->scopes) != 0)
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "the token's scopes do not allow this request");
}

enum ph_rule_author ph_op_author(const struct ph_admin_request *request)
{
    if (ph_grant_is_limited(request->grant)) {
        return PH_AUTHOR_CUSTOMER;
    }
    const bool is_user =
        request->actor != NULL && ph_bytes_starts(ph_bytes_str(request->actor), PH_BYTES("user:"));
    return is_user ? PH_AUTHOR_USER : PH_AUTHOR_SITE;
}

enum ph_rule_author ph_op_recorded_author(const struct ph_admin_request *request, enum ph_rule_author author)
{
    const char *given = json_string_value(json_object_get(request->arguments, "author"));
    return given != NULL && ph_op_author(request) == PH_AUTHOR_SITE ? ph_author_parse(ph_bytes_str(given))
                                                                    : author;
}

bool ph_op_covers(const struct ph_admin_request *request, struct ph_bytes name)
{
    return ph_grant_covers(request->grant, name);
}

bool ph_grant_covers_text(const struct ph_grant *grant, struct ph_bytes text)
{
    return ph_grant_covers_at(grant, NULL, text, 0);
}

/* Without ACCOUNTS, the time does not matter. */
bool ph_grant_covers_at(const struct ph_grant *grant, struct ph_accounts *accounts, struct ph_bytes text,
                        uint64_t at_us)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes domain = {0};
    if (!ph_grant_is_limited(grant)) {
        return true;
    }
    return ph_bytes_find(text, 0) == text.len &&
           ph_domain_canonical(ph_grant_domain_of(text), &arena, &domain, NULL) == PH_OK &&
           ph_grant_covers(grant, domain) &&
           (accounts == NULL || at_us >= ph_domain_tenure_start_us(accounts, domain));
}

bool ph_grant_covers_user_at(const struct ph_grant *grant, struct ph_accounts *accounts,
                             struct ph_bytes address, struct ph_id user, uint64_t at_us)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name = {0};
    if (ph_grant_is_limited(grant) && ph_address_canonical(address, &arena, &name, NULL) == PH_OK) {
        const struct ph_address_row row = ph_address_row(ph_accounts_states(accounts), name);
        const bool has_left = !ph_id_eq(row.id, ph_id_is_set(user) ? user : ph_id_stored(name));
        at_us = has_left && row.since_us < at_us ? row.since_us : at_us;
    }
    return ph_grant_covers_at(grant, accounts, address, at_us);
}

bool ph_grant_is_foreign(const struct ph_grant *grant, struct ph_accounts *accounts, struct ph_bytes text)
{
    struct ph_error ignored = {0};
    return !ph_grant_covers_text(grant, text) &&
           ph_domain_check(accounts, ph_grant_domain_of(text), &ignored) != PH_ENOTFOUND;
}

bool ph_grant_covers_all(const struct ph_grant *grant, struct ph_bytes domains)
{
    bool is_covered = domains.len > 0 || !ph_grant_is_limited(grant);
    while (is_covered && domains.len > 0) {
        is_covered = ph_grant_covers(grant, ph_bytes_next_word(&domains));
    }
    return is_covered;
}

bool ph_grant_includes(const struct ph_grant *grant, const struct ph_grant *other)
{
    const unsigned implied =
        (grant->scopes & PH_TOKEN_ALL) == PH_TOKEN_ALL ? PH_TOKEN_HELPDESK | PH_TOKEN_COMPLIANCE : 0;
    const unsigned unusable = ph_grant_is_limited(other) ? PH_TOKEN_ROLES : 0; /* it needs all domains */
    return (other->scopes & ~(grant->scopes | implied | unusable)) == 0 &&
           ph_grant_covers_all(grant, other->domains);
}
