/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The row of the table `settings` that holds an encrypted store's data key. store/key/key_row.h defines its text.
 *
 * It is written when the store is created. The store is also marked as encrypted, so a lost row does not make
 * it look unencrypted. Passes do not copy `settings`.
 *
 * On Cassandra a change is agreed by consensus in every profile, and is on a quorum of every datacenter when the call returns.
 * Threads: any. Blocking.
 */
#ifndef PH_DB_KEY_ROW_H
#define PH_DB_KEY_ROW_H

#include "base/error.h"

#define PH_DB_KEY_SETTING "data_key"

struct ph_db;

struct ph_db_key_row {
    bool is_encrypted;
    char text[1024]; /* empty if the row is missing; cut if it is too long */
};

int ph_db_key_row_get(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err) PH_MUST_USE;

/* Durable and atomic. PH_EBUSY: the row is no longer BEFORE, and was left alone. */
int ph_db_key_row_replace(struct ph_db *db, const char *before, const char *after,
                          struct ph_error *err) PH_MUST_USE;

#endif
