/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Updates the import records of a folder that now comes from another origin. Two origins are the same folder if they have the same
 * UIDVALIDITY.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MIGRATE_IMPORT_RELINK_H
#define PH_MIGRATE_IMPORT_RELINK_H

#include "migrate/import_sweep.h"

/* Removes the records and notes of the folder, because an export of the mailbox has replaced it. The records of other sources stay,
 * so that their messages are not imported again, but become PH_IMPORTED_DETACHED. */
int ph_import_relink_exported(const struct ph_import_link *link, uint32_t uid_validity,
                              struct ph_error *err) PH_MUST_USE;

struct ph_import_switch {
    uint32_t uid_validity;
    uint64_t uid_next;
    bool is_forced;
    bool is_dry;
};

/* Makes the folder's origin on an IMAP server an alias (import_sweep.h) if the folder is now read from its Maildir, and the reverse.
 * PH_EINVALID: mail without an arrival has left the mailbox and may return, and the switch is not forced. */
int ph_import_relink_switched(const struct ph_import_link *link, struct ph_import_switch how,
                              struct ph_error *err) PH_MUST_USE;

#endif
