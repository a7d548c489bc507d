/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/withdrawn.h"

#include "account/mapping/planned.h"
#include "account/records.h"
#include "base/local.h"

int ph_withdrawn_note_mapping(const struct ph_admin *admin, const struct ph_mapping *mapping,
                              struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mapping canonical;
    if (ph_mapping_canonical(mapping, &arena, &canonical, NULL) != PH_OK) {
        return PH_OK; /* no file can name it */
    }
    const struct ph_granted granted = {ph_kind_of_mapping(mapping->type), canonical.source, canonical.target};
    return ph_withdrawn_note(admin->accounts, &granted, err);
}

int ph_withdrawn_note_rule(const struct ph_rule_job *job, enum ph_account_state kind,
                           const struct ph_rule *rule)
{
    const struct ph_granted granted = {(int)kind, ph_rule_name_of(job, rule->subject),
                                       ph_rule_name_of(job, rule->key)};
    return ph_withdrawn_note(job->admin->accounts, &granted, job->err);
}
