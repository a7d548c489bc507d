/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/forward_author.h"

#include "account/mapping/planned.h"
#include "delivery/policy/rules.h"

static bool describe(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                     struct ph_authored *out)
{
    struct ph_mapping forward;
    if (mapping->type != PH_MAPPING_FORWARD ||
        ph_mapping_canonical(mapping, arena, &forward, NULL) != PH_OK) {
        return false;
    }
    *out = (struct ph_authored){ph_term_account(ph_user_id(accounts, forward.source), arena),
                                ph_record_kind(PH_RECORD_FORWARDS)->name,
                                ph_term_account(ph_user_id(accounts, forward.target), arena),
                                PH_BYTES(PH_RULE_YES), PH_AUTHOR_SITE};
    return true;
}

int ph_forward_note_author(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           enum ph_rule_author author, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_authored forward;
    return describe(accounts, mapping, arena, &forward)
               ? ph_author_set(accounts, &forward, author == PH_AUTHOR_USER ? author : PH_AUTHOR_SITE,
                               PH_BYTES(""), err)
               : PH_OK;
}

bool ph_forward_is_by_user(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           struct ph_arena *arena)
{
    struct ph_authored forward;
    return describe(accounts, mapping, arena, &forward) &&
           ph_author_get(accounts, &forward, arena) == PH_AUTHOR_USER;
}
