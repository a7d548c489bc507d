/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes the policy rules of a user, group or domain that is gone. Those of an id that has ended apply to nobody, except in a
 * keyspace shared with James, where a later holder of the address would inherit them.
 * None of these functions opens a group that exists: its last poster is replaced by one that matches nobody.
 *
 * Names are canonical. Results are in the job's arena. Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_RULE_CLEANUP_H
#define PH_ADMIN_RULE_CLEANUP_H

#include "admin/account/rule_types.h"

/* Lists the rules of KIND whose PART is TERM. Does not block. */
struct ph_rule *ph_rules_with(const struct ph_rule_job *job, enum ph_account_state kind,
                              enum ph_rule_part part, struct ph_bytes term);
/* Removes RULES, because what their PART names is gone. */
int ph_rules_drop(const struct ph_rule_job *job, enum ph_account_state kind, enum ph_rule_part part,
                  const struct ph_rule *rules) PH_MUST_USE;

/* Both set *OUT_WARNING to what the administrator should know, or to NULL. */

/* Call it when the group or alias ADDRESS has lost a target. It does nothing unless that was the last one. */
int ph_rules_forget_group(const struct ph_rule_job *job, struct ph_bytes address,
                          const char **out_warning) PH_MUST_USE;
int ph_rules_forget_domain(const struct ph_rule_job *job, struct ph_bytes domain,
                           const char **out_warning) PH_MUST_USE;

#endif
