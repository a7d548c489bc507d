/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renames users. Only the table of addresses changes (account/ids.h), so a rename that fails has either happened or not, and can be
 * repeated. Repeating a finished rename changes nothing.
 * Threads: any. Blocking: the store; in a cluster also a few seconds, until the other servers know.
 */
#ifndef PH_ADMIN_USER_RENAME_H
#define PH_ADMIN_USER_RENAME_H

#include "admin/core/operations.h"

/* FROM and TO are canonical, and are looked up in the store only. With KEEPS_OLD_ADDRESS, FROM becomes an alias of TO.
 * Uses the db, accounts, auth, mailboxes and clock of ADMIN. PH_ENOTFOUND: FROM, or the domain of TO, does not exist.
 * PH_ECONFLICT: TO is in use, or the rename is finished and FROM is not as KEEPS_OLD_ADDRESS says.
 * PH_EBUSY: another command has one of the names, or FROM is not settled. */
int ph_user_rename(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                   bool keeps_old_address, struct ph_error *err) PH_MUST_USE;
/* Checks both names as ph_user_rename does, and changes nothing. */
int ph_user_rename_check(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                         bool keeps_old_address, struct ph_error *err) PH_MUST_USE;

struct ph_user_renaming {
    struct ph_bytes from;
    struct ph_bytes to;
    bool is_exact; /* a finished rename is refused as by ph_user_rename, not skipped */
};
/* Renames COUNT users in order, and waits once for the other servers. It stops at the first failure, and *OUT_DONE is the number of
 * those that are renamed. */
int ph_users_rename(const struct ph_admin *admin, const struct ph_user_renaming *users, size_t count,
                    bool keeps_old_addresses, size_t *out_done, struct ph_error *err) PH_MUST_USE;

#endif
