/* SPDX-License-Identifier: Apache-2.0 */
/* Notes removed and replaced rules in account/withdrawn.h, under the names that `dump` writes. */
#ifndef PH_ADMIN_ACCOUNT_WITHDRAWN_H
#define PH_ADMIN_ACCOUNT_WITHDRAWN_H

#include "account/withdrawn.h"
#include "admin/account/rule_types.h"

/* The value in the note of a poster who was gone already, and only kept the group closed. */
#define PH_POSTER_REMOVED "removed"

/* Notes what RULE replaces or removes, and then calls ph_rule_make. Every command that changes a rule uses it. */
int ph_rule_change(const struct ph_rule_job *job, enum ph_account_state kind,
                   const struct ph_rule *rule) PH_MUST_USE;

#endif
