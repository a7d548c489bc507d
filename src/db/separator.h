/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The hierarchy separator that was recorded when the store was created. It never changes. A store without a record has '.'.
 */
#ifndef PH_DB_SEPARATOR_H
#define PH_DB_SEPARATOR_H

#include "db/db.h"

/* The name of the record in the table `settings`, in both engines. Only '/' is recorded. */
#define PH_DB_SEPARATOR_SETTING "mailbox_separator"

/* Returns '.' or '/'. */
char ph_db_separator(const struct ph_db *db);

#endif
