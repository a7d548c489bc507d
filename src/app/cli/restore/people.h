/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the people in the present store whose accounts a site restore cannot keep. Each function returns PH_ECONFLICT for the first
 * one, and skips what cannot be read. Threads: one. Blocking. */
#ifndef PH_APP_CLI_RESTORE_PEOPLE_H
#define PH_APP_CLI_RESTORE_PEOPLE_H

#include "admin/core/operations.h"

/* For a store of another site: a user who has mail. */
int ph_restore_refuse_mail(const struct ph_admin *present, struct ph_error *err) PH_MUST_USE;
/* For a store that does not continue BACKUP: a user whose id or address the backup has given to another person since the two parted. */
int ph_restore_refuse_namesakes(const struct ph_admin *present, const struct ph_admin *backup,
                                struct ph_error *err) PH_MUST_USE;

#endif
