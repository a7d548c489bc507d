/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Links with which users set their own password. The link's token is a web session (auth/credential/web_sessions.h), so it ends with
 * the first change of the password, and with every command that revokes the user's sessions.
 */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_INVITATION_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_INVITATION_H

#include "admin/operations/functions.h"

ph_operation_run ph_op_user_invite;

/* `user add --invite`: calls ADD with a random password, and invites the new user. */
int ph_op_add_invited(struct ph_operation *op,
                      int (*add)(struct ph_operation *op, struct ph_bytes password)) PH_MUST_USE;

/* Returns the `via` of an invitation for USER now. It has the role and the customer, so that a link from before a promotion or a change
 * of the customer is refused. */
struct ph_bytes ph_invitation_via(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena);

#endif
