/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encrypts the columns of db/encrypted_columns.h when an engine binds a statement, and decrypts them when a row is read. The layers
 * above see only plaintext, in plans too. Null stays null, and an empty value is encrypted like any other.
 *
 * For the db layer only. Threads: any. Nothing blocks.
 */
#ifndef PH_DB_ENCRYPTED_VALUES_H
#define PH_DB_ENCRYPTED_VALUES_H

#include "db/db-private.h"
#include "db/encrypted_columns.h"

/* ---- Writing ---- */

/* Returns false unless parameter NUMBER (from 1) of STMT must be encrypted. The stored form lives in ARENA. DB has a cipher. */
bool ph_encrypt_param(const struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned number,
                      struct ph_arena *arena, struct ph_value *out_stored);

/* ---- Reading ---- */

/* Returns NULL if READ returns nothing encrypted. */
struct ph_decrypted_row *ph_decrypted_row_new(const struct ph_db_read *read);
/* NULL inside is allowed. */
void ph_decrypted_row_free(struct ph_decrypted_row **row);

/* The next two need ROWS->decrypted. */

/* Decrypts the current row. PH_ECORRUPT: a value fails its authentication. */
int ph_decrypted_row_fill(struct ph_rows *rows, struct ph_error *err) PH_MUST_USE;
/* Like ph_row_bytes. */
bool ph_decrypted_row_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value);

#endif
