/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renames a user, with everything that is stored under the name.
 *
 * While it runs, both names refuse logins and deliveries with a temporary error. That also holds after a crash or a failure, until
 * the same rename is repeated. Repeating a finished rename changes nothing.
 * Threads: any. Blocking: the store; in a cluster also a few seconds, until the other nodes have seen each phase.
 */
#ifndef PH_ADMIN_USER_RENAME_H
#define PH_ADMIN_USER_RENAME_H

#include "admin/core/operations.h"

/* FROM and TO are canonical, and are looked up in the store only. With KEEPS_OLD_ADDRESS, FROM becomes an alias of TO.
 * Uses the db, accounts, auth, mailboxes and clock of ADMIN. PH_ENOTFOUND: FROM, or the domain of TO, does not exist.
 * PH_ECONFLICT: TO is in use. PH_EBUSY: one of the names is part of another rename. */
int ph_user_rename(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                   bool keeps_old_address, struct ph_error *err) PH_MUST_USE;
/* Checks both names as ph_user_rename does, and changes nothing. */
int ph_user_rename_check(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                         struct ph_error *err) PH_MUST_USE;

#endif
