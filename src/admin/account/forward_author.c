/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/forward_author.h"

#include "account/mapping/holders.h"
#include "account/mapping/planned.h"
#include "base/local.h"
#include "delivery/policy/rules.h"

/* The key is the reference that the forward holds. PH_ENOTFOUND: MAPPING is no valid forward. */
static int describe(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                    struct ph_authored *out, struct ph_error *err)
{
    struct ph_mapping forward;
    struct ph_bytes reference = {0};
    if (mapping->type != PH_MAPPING_FORWARD ||
        ph_mapping_canonical(mapping, arena, &forward, NULL) != PH_OK) {
        return PH_ENOTFOUND;
    }
    if (ph_id_is_set(mapping->target_id)) {
        reference =
            ph_reference_of(accounts, forward.target, ph_user_name(accounts, mapping->target_id), arena);
    } else {
        PH_TRY(ph_reference_find(accounts, forward.target, arena, &reference, err));
    }
    *out = (struct ph_authored){ph_term_account(ph_user_id(accounts, forward.source), arena),
                                ph_record_kind(PH_RECORD_FORWARDS)->name,
                                ph_term_account(ph_id_stored(reference), arena), PH_BYTES(PH_RULE_YES),
                                PH_AUTHOR_SITE};
    return PH_OK;
}

int ph_forward_note_author(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           enum ph_rule_author author, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_authored forward;
    const int result = describe(accounts, mapping, arena, &forward, err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    return ph_author_set(accounts, &forward, author == PH_AUTHOR_USER ? author : PH_AUTHOR_SITE, PH_BYTES(""),
                         err);
}

bool ph_forward_is_by_user(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           struct ph_arena *arena)
{
    struct ph_authored forward;
    return describe(accounts, mapping, arena, &forward, &(struct ph_error){0}) == PH_OK &&
           ph_author_get(accounts, &forward, arena) == PH_AUTHOR_USER;
}
