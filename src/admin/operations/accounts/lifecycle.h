/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on an existing user: attributes, suspension, rename, and the credentials besides the password. */
#ifndef PH_ADMIN_OPERATIONS_LIFECYCLE_H
#define PH_ADMIN_OPERATIONS_LIFECYCLE_H

#include "admin/account/account_data.h"
#include "admin/operations/functions.h"

ph_operation_run ph_op_user_show, ph_op_user_set, ph_op_user_suspend, ph_op_user_resume, ph_op_user_rename,
    ph_op_user_revoke_tokens, ph_op_user_locate;
/* departure.c */
ph_operation_run ph_op_user_remove, ph_op_user_leave, ph_op_user_lockdown;
/* Returns smtp.postmaster, or without it postmaster@ at USER's domain, if USER alone gets that mail. Otherwise returns NULL. */
const char *ph_op_postmaster_address(struct ph_operation *op, struct ph_bytes user);
/* Warns if ADDRESS, which that function returned before a rename, does not lead to USER, the new name. */
void ph_op_warn_of_lost_postmaster(struct ph_operation *op, const char *address, struct ph_bytes user);

/* A dry run if the argument "dry-run" is given. */
struct ph_account_job ph_op_account_job(struct ph_operation *op, struct ph_bytes user);
/* Holds USER's mail in STATE as ph_op_queue_hold_user does, and notes in the result how much it was. */
int ph_op_hold_mail(struct ph_operation *op, struct ph_bytes user, const char *state) PH_MUST_USE;

/* Runs ADD, which inserts USER, under a claim on the name (admin/account/user_adding.h). */
int ph_op_adding(struct ph_operation *op, struct ph_bytes user, bool allows_unclaimed,
                 int (*add)(struct ph_operation *op, struct ph_bytes user, void *ctx), void *ctx) PH_MUST_USE;

/* Like ph_op_user, but returns PH_EBUSY for a user who is being renamed or removed. */
int ph_op_settled_user(struct ph_operation *op, struct ph_bytes *out_user) PH_MUST_USE;

/* Like ph_user_check, whose lookup in the directory can rename the account and give its name to another entry. Then it returns
 * PH_ECONFLICT with the new name, because the administrator may mean either. */
int ph_op_check_same_user(struct ph_operation *op, struct ph_bytes user) PH_MUST_USE;
/* Warns of each existing account that had the address of USER earlier. */
void ph_op_warn_of_earlier_holders(struct ph_operation *op, struct ph_bytes user);

/* Completes `user passwd`: revokes USER's tokens and app passwords if "revoke-tokens" is given, or lists those that remain. */
int ph_op_after_new_password(struct ph_operation *op, struct ph_bytes user) PH_MUST_USE;

/* Calls ph_account_claim_settings for the caller. */
int ph_op_claim_settings(struct ph_operation *op, struct ph_bytes user, int kind, json_t *wanted) PH_MUST_USE;
/* Suspends USER. A caller with limited domains can later resume them only if the site has not suspended them too. */
int ph_op_suspend(struct ph_operation *op, struct ph_bytes user) PH_MUST_USE;
/* PH_EDENIED: the site has suspended USER, and the caller does not act for the site. */
int ph_op_check_site_suspension(struct ph_operation *op, struct ph_bytes user) PH_MUST_USE;

#endif
