/* SPDX-License-Identifier: Apache-2.0 */
/* Notes removed mappings and rules in account/withdrawn.h, under the names that `dump` writes. */
#ifndef PH_ADMIN_ACCOUNT_WITHDRAWN_H
#define PH_ADMIN_ACCOUNT_WITHDRAWN_H

#include "account/withdrawn.h"
#include "admin/account/rule_types.h"

/* MAPPING may have any spelling. */
int ph_withdrawn_note_mapping(const struct ph_admin *admin, const struct ph_mapping *mapping,
                              struct ph_error *err) PH_MUST_USE;
int ph_withdrawn_note_rule(const struct ph_rule_job *job, enum ph_account_state kind,
                           const struct ph_rule *rule) PH_MUST_USE;

#endif
