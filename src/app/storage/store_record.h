/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file in which a site records the identity of its SQLite store (store.check_identity). It is outside data_dir, so that it
 * remains when the volume is not mounted. An empty or missing file admits any store.
 *
 * Threads: one at a time. Blocking: yes.
 */
#ifndef PH_APP_STORAGE_STORE_RECORD_H
#define PH_APP_STORAGE_STORE_RECORD_H

#include <sys/types.h>

#include "db/db.h"

struct ph_store_record;

/* Opens or creates the record of the configuration file CONFIG_PATH. Root gives it to OWNER. The sandbox would forbid both. */
int ph_store_record_open(const char *config_path, uid_t owner, struct ph_store_record **out_record,
                         struct ph_error *err) PH_MUST_USE;
void ph_store_record_close(struct ph_store_record **record);

/* Returns PH_EUNAVAILABLE if RECORD names another store than DB. A NULL DB is a missing store. RECORD may be NULL. */
int ph_store_record_check(const struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err) PH_MUST_USE;
/* Records DB durably, unless RECORD names a store already. */
int ph_store_record_write(struct ph_store_record *record, struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* Empties the record, for a command that replaces the site's store. If that fails, the server's error names the file. */
void ph_store_record_forget(const char *config_path);

#endif
