/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file in which a site records the identity and the age of its SQLite store. It is outside data_dir, so
 * that it remains when the volume is not mounted. An empty or missing file admits any store.
 *
 * Threads: one at a time. Blocking: yes.
 */
#ifndef PH_APP_STORAGE_STORE_RECORD_H
#define PH_APP_STORAGE_STORE_RECORD_H

#include <sys/types.h>

#include "db/db.h"

struct ph_config;
struct ph_store_record;

/* Opens or creates the record of the configuration file CONFIG_PATH. Root gives it to OWNER. The sandbox would forbid both. */
int ph_store_record_open(const char *config_path, uid_t owner, struct ph_store_record **out_record,
                         struct ph_error *err) PH_MUST_USE;
/* Opens the record for a command. Returns NULL if there is none, or if the command names another data_dir than the server's. */
struct ph_store_record *ph_store_record_find(const struct ph_config *config);
void ph_store_record_close(struct ph_store_record **record);

/* Reports whether RECORD, which may be NULL, names the store whose IDENTITY a backup has (task/backup/backup.h). */
bool ph_store_record_names(const struct ph_store_record *record, const char *identity);
/* Reports whether DB is an older copy of RECORD's store. RECORD may be NULL. */
bool ph_store_record_is_ahead(const struct ph_store_record *record, struct ph_db *db);
/* For a process that has found no server in DATA_DIR. Returns PH_EUNAVAILABLE if one is running. RECORD may be NULL. */
int ph_store_record_check_unused(const struct ph_store_record *record, const char *data_dir,
                                 struct ph_error *err) PH_MUST_USE;
/* The same, and also if DB is not RECORD's store, or an older copy. A NULL DB is a missing store. */
int ph_store_record_check(const struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err) PH_MUST_USE;
/* The same for a store that cannot be opened yet, of which only its PH_RESTORED_SITE_MARK is known. 0 is no mark. */
int ph_store_record_check_mark(const struct ph_store_record *record, uint64_t mark, const char *data_dir,
                               struct ph_error *err) PH_MUST_USE;
/* Records the present state of DB durably, with one commit. A server's RECORD then shows that it is running, until it is closed.
 * That of a command is updated only if it names DB's identity. */
int ph_store_record_write(struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err) PH_MUST_USE;

/* The same for a command that has made DB the site's store. */
int ph_store_record_replace(struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                            struct ph_error *err) PH_MUST_USE;

/* Lets an existing record admit any store, but not a missing one. It is for a command that replaces the site's store in DATA_DIR. If
 * that fails, the server's error names the file. */
void ph_store_record_forget(const char *config_path, const char *data_dir);

#endif
