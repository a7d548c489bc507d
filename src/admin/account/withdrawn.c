/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/withdrawn.h"

#include "account/epoch.h"
#include "account/mapping/planned.h"
#include "account/mapping/references.h"
#include "account/records.h"
#include "base/local.h"

int ph_withdrawn_note_mapping(const struct ph_admin *admin, const struct ph_mapping *mapping,
                              struct ph_error *err)
{
    return ph_withdrawn_note_mapping_at(admin, mapping, 0, err);
}

int ph_withdrawn_note_mapping_at(const struct ph_admin *admin, const struct ph_mapping *mapping,
                                 uint64_t at_us, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mapping canonical;
    if (ph_mapping_canonical(mapping, &arena, &canonical, NULL) != PH_OK) {
        return PH_OK; /* no file can name it */
    }
    const struct ph_granted granted = {ph_kind_of_mapping(mapping->type), canonical.source, canonical.target,
                                       at_us};
    return ph_withdrawn_note(admin->accounts, &granted, err);
}

static int match_target(const struct ph_mapping *held, struct ph_bytes item, void *ctx)
{
    (void)item;
    return ph_bytes_eq(held->target, *(const struct ph_bytes *)ctx) ? 1 : PH_OK;
}

int ph_forward_find_lockdown(const struct ph_admin *admin, const struct ph_mapping *mapping,
                             uint64_t withdrawn_us, uint64_t *out_epoch, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mapping forward;
    *out_epoch = 0;
    if (mapping->type != PH_MAPPING_FORWARD ||
        ph_mapping_canonical(mapping, &arena, &forward, NULL) != PH_OK) {
        return PH_OK;
    }
    const struct ph_id user = ph_user_id(admin->accounts, forward.source);
    const uint64_t epoch = ph_epoch_of(ph_accounts_states(admin->accounts), user);
    const int found = withdrawn_us > 0 && withdrawn_us <= epoch
                          ? 1
                          : ph_forwards_list_held(admin->accounts, user, match_target, &forward.target, err);
    *out_epoch = found == 1 ? epoch : 0;
    return found == 1 ? PH_OK : found;
}

int ph_withdrawn_note_rule(const struct ph_rule_job *job, enum ph_account_state kind,
                           const struct ph_rule *rule)
{
    const struct ph_granted granted = {(int)kind, ph_rule_name_of(job, rule->subject),
                                       ph_rule_name_of(job, rule->key)};
    return ph_withdrawn_note(job->admin->accounts, &granted, job->err);
}
