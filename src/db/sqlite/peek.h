/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from a database that no process has open, without changing or creating any file. Threads: any. Blocking. */
#ifndef PH_DB_SQLITE_PEEK_H
#define PH_DB_SQLITE_PEEK_H

#include "db/db.h"

/* Calls EACH with the keys that start with PREFIX among the annotations of ID in DIRECTORY/posthouse.db. Keys are never encrypted.
 * A database from before that table has none. */
int ph_sqlite_peek_annotation_keys(const char *directory, const struct ph_uuid *id, const char *prefix,
                                   void (*each)(const char *key, void *ctx), void *ctx,
                                   struct ph_error *err) PH_MUST_USE;

#endif
