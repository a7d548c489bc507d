/* SPDX-License-Identifier: Apache-2.0 */
/* How a policy rule binds the authors below its own (account/authors.h). Threads: any. */
#ifndef PH_ADMIN_OPERATIONS_POLICY_BINDING_H
#define PH_ADMIN_OPERATIONS_POLICY_BINDING_H

#include "admin/account/rule_types.h"

/* Checks that CALLER may store RULE, and sets its author. Repeating a rule that binds them leaves its author. Does not block. */
int ph_rule_claim(const struct ph_rule_job *job, const struct ph_rule_type *type, struct ph_rule *rule,
                  enum ph_rule_author caller) PH_MUST_USE;
/* Checks that CALLER may remove the stored RULE. Does not block. */
int ph_rule_check_removal(const struct ph_rule_job *job, const struct ph_rule_type *type,
                          const struct ph_rule *rule, enum ph_rule_author caller) PH_MUST_USE;
/* Checks that USER escapes no restriction by the site if a customer removes them, or gives them NEW_NAME unless that is empty.
 * Either frees the address for a new account. Blocking: the store. */
int ph_rules_check_departure(const struct ph_rule_job *job, struct ph_id user,
                             struct ph_bytes new_name) PH_MUST_USE;
/* Returns a warning if other rules make exceptions to RULE, which the site has just stored, or else NULL. Does not block. */
const char *ph_rule_exceptions(const struct ph_rule_job *job, const struct ph_rule_type *type,
                               const struct ph_rule *rule);

#endif
