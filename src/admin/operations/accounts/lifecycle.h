/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on an existing user: attributes, suspension, rename, and the credentials besides the password. */
#ifndef PH_ADMIN_OPERATIONS_LIFECYCLE_H
#define PH_ADMIN_OPERATIONS_LIFECYCLE_H

#include "admin/account/account_data.h"
#include "admin/operations/functions.h"

ph_operation_run ph_op_user_show, ph_op_user_set, ph_op_user_suspend, ph_op_user_resume, ph_op_user_rename,
    ph_op_user_revoke_tokens;
/* user_remove.c, user_leave.c, user_lockdown.c */
ph_operation_run ph_op_user_remove, ph_op_user_leave, ph_op_user_lockdown, ph_op_user_review;
/* departure.c. Without smtp.postmaster, returns postmaster@ at USER's domain if USER alone gets that mail. Otherwise returns NULL. */
const char *ph_op_postmaster_address(struct ph_operation *op, struct ph_id user);
/* Warns if ADDRESS, which that function returned before a rename, no longer leads to USER. */
void ph_op_warn_of_lost_postmaster(struct ph_operation *op, const char *address, struct ph_id user);

/* A dry run if the argument "dry-run" is given. */
struct ph_account_job ph_op_account_job(struct ph_operation *op, struct ph_id user);
/* Holds USER's mail in STATE as ph_op_queue_hold_user does, and notes in the result how much it was. */
int ph_op_hold_mail(struct ph_operation *op, struct ph_id user, const char *state) PH_MUST_USE;

/* Runs ADD, which inserts the user of ADDRESS, under a claim on that name (admin/account/user_adding.h). */
int ph_op_adding(struct ph_operation *op, struct ph_bytes address, bool allows_unclaimed,
                 int (*add)(struct ph_operation *op, struct ph_bytes address, void *ctx),
                 void *ctx) PH_MUST_USE;
/* Like ph_op_user, but returns PH_EBUSY for a user who is being removed. */
int ph_op_settled_user(struct ph_operation *op, struct ph_id *out_user) PH_MUST_USE;

/* Warns of each existing account that had the address of USER earlier. */
void ph_op_warn_of_earlier_holders(struct ph_operation *op, struct ph_id user);

/* Completes `user passwd`: revokes and lists USER's tokens and app passwords, unless users change a password that they know. */
int ph_op_after_new_password(struct ph_operation *op, struct ph_id user) PH_MUST_USE;

/* Calls ph_account_claim_settings for the caller. */
int ph_op_claim_settings(struct ph_operation *op, struct ph_id user, int kind, json_t *wanted) PH_MUST_USE;
/* Suspends USER. A caller with limited domains can later resume them only if the site has not suspended them too. */
int ph_op_suspend(struct ph_operation *op, struct ph_id user) PH_MUST_USE;
/* PH_EDENIED: the site has suspended USER, and the caller does not act for the site. */
int ph_op_check_site_suspension(struct ph_operation *op, struct ph_id user) PH_MUST_USE;

#endif
