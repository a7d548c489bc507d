/* SPDX-License-Identifier: Apache-2.0 */
/* Notes removed mappings and rules in account/withdrawn.h, under the names that `dump` writes. */
#ifndef PH_ADMIN_ACCOUNT_WITHDRAWN_H
#define PH_ADMIN_ACCOUNT_WITHDRAWN_H

#include "account/withdrawn.h"
#include "admin/account/rule_types.h"

/* MAPPING may have any spelling. */
int ph_withdrawn_note_mapping(const struct ph_admin *admin, const struct ph_mapping *mapping,
                              struct ph_error *err) PH_MUST_USE;
/* The same for the Unix time AT_US, or for now if that is 0. */
int ph_withdrawn_note_mapping_at(const struct ph_admin *admin, const struct ph_mapping *mapping,
                                 uint64_t at_us, struct ph_error *err) PH_MUST_USE;
/* Finds the epoch (account/epoch.h) that holds the forward MAPPING, or by whose start it was removed. *OUT_EPOCH is 0 if there is none.
 * WITHDRAWN_US is the time in its note, or 0. */
int ph_forward_find_lockdown(const struct ph_admin *admin, const struct ph_mapping *mapping,
                             uint64_t withdrawn_us, uint64_t *out_epoch, struct ph_error *err) PH_MUST_USE;
int ph_withdrawn_note_rule(const struct ph_rule_job *job, enum ph_account_state kind,
                           const struct ph_rule *rule) PH_MUST_USE;

#endif
