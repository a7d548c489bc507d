/* SPDX-License-Identifier: Apache-2.0 */
/* What `user remove`, `user leave` and `user lockdown` share. Their result lists what was removed. Blocking: the store. */
#ifndef PH_ADMIN_OPERATIONS_DEPARTURE_PRIVATE_H
#define PH_ADMIN_OPERATIONS_DEPARTURE_PRIVATE_H

#include "admin/operations/accounts/lifecycle.h"

/* Finds the argument "user" as ph_op_find_same_user does. */
int ph_departure_find_user(struct ph_operation *op, struct ph_id *out_user) PH_MUST_USE;
/* The command line prints NOTICE above the lists. */
void ph_departure_put_notice(struct ph_operation *op, const char *notice);
/* These refuse to end the mail of a user whom the site depends on. */
int ph_departure_check_postmaster(struct ph_operation *op, struct ph_id user) PH_MUST_USE;
int ph_departure_check_journal(struct ph_operation *op, struct ph_id user) PH_MUST_USE;
/* Opens the account of USER if it is closed. That ends their forward, and the memberships and forwards that delivery was skipping. */
int ph_departure_reopen(struct ph_operation *op, struct ph_id user) PH_MUST_USE;
/* Suspends USER, removes what ends with EVENT, and holds their queued mail that is in HELD_STATE. */
int ph_departure_end_access(struct ph_operation *op, struct ph_id user, enum ph_account_event event,
                            const char *held_state) PH_MUST_USE;

/* The forward of USER has been removed. If they have left, no mailbox takes the mail instead. */
void ph_departure_warn_of_lost_forward(struct ph_operation *op, struct ph_id user);

#endif
