/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/withdrawn.h"

#include "account/domain_tenure.h"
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

/* Returns the last Unix time at which TERM had its address, or 0 if it has not ended. */
static uint64_t last_held_us(const struct ph_rule_job *job, struct ph_bytes term)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_id id = ph_term_id(term);
    const uint64_t since_us = ph_id_is_set(id) && ph_id_has_ended(ph_accounts_states(accounts), id)
                                  ? ph_name_held_since_us(accounts, ph_user_name(accounts, id))
                                  : 0;
    return since_us > 0 ? since_us - 1 : 0;
}

/* The rule of a removed account is deleted after its id has ended, but it never was the next holder's. */
int ph_withdrawn_note_rule(const struct ph_rule_job *job, enum ph_account_state kind,
                           const struct ph_rule *rule)
{
    const uint64_t subject_us = last_held_us(job, rule->subject);
    const struct ph_granted granted = {(int)kind, ph_rule_name_of(job, rule->subject),
                                       ph_rule_name_of(job, rule->key),
                                       subject_us > 0 ? subject_us : last_held_us(job, rule->key)};
    return ph_withdrawn_note(job->admin->accounts, &granted, job->err);
}
