/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The creation time of an account. Cassandra only.
 */
#ifndef PH_STORE_ACCOUNT_CREATED_H
#define PH_STORE_ACCOUNT_CREATED_H

#include "base/id.h"
#include "db/db.h"

/* Reads the write time of a column that is only written when USER is added; 0 if the row lacks it. PH_ENOTFOUND. */
int ph_store_user_created(struct ph_db *db, struct ph_id user, int64_t *out_us,
                          struct ph_error *err) PH_MUST_USE;

#endif
