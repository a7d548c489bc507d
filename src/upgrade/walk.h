/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the mailboxes and the users of a store for the steps. EACH may use the store. Its argument lives during the call, and a
 * result other than PH_OK ends the list and is returned.
 */
#ifndef PH_UPGRADE_WALK_H
#define PH_UPGRADE_WALK_H

#include "mailbox/mailbox.h"

/* The mailboxes of one owner are adjacent, and have no UIDVALIDITY here. Those of mailbox/hidden.h are included. */
int ph_upgrade_each_mailbox(struct ph_db *db, int (*each)(const struct ph_mailbox *mailbox, void *ctx),
                            void *ctx, struct ph_error *err) PH_MUST_USE;
/* Lists each id that owns a mailbox. */
int ph_upgrade_each_owner(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                          struct ph_error *err) PH_MUST_USE;
/* Lists the users, and then the owners of mailboxes who have no user row, such as Apache James's users from LDAP. */
int ph_upgrade_each_user(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;

#endif
