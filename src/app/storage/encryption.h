/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether the configured master key and a store belong together. A store is encrypted if it was created with a key.
 *
 * PH_EINVALID: the key is wrong or missing, the store is not encrypted, or its key row is damaged. Threads: one. Blocking.
 */
#ifndef PH_APP_STORAGE_ENCRYPTION_H
#define PH_APP_STORAGE_ENCRYPTION_H

#include "app/config/config.h"
#include "db/encryption.h"
#include "store/key/key_row.h"
#include "upgrade/upgrade.h"

#define PH_APP_KEY_SETTING "store.encryption_key_file"
#define PH_APP_KEY_OPTION "--encryption-key"

/* Makes the key row that the store gets if it is created now. Without a key, OUT_ROW->is_encrypted is false. */
int ph_app_encryption_prepare(const struct ph_config *config, struct ph_db_key_row *out_row,
                              struct ph_error *err) PH_MUST_USE;

/* Gives DB its cipher, which the caller frees after closing DB. *OUT_CIPHER is NULL if the store is not encrypted.
 * UPGRADE may be NULL. If its origin has unbound values, they are converted first (upgrade/values.h). */
int ph_app_encryption_open(const struct ph_config *config, struct ph_db *db, const struct ph_upgrade *upgrade,
                           struct ph_cipher **out_cipher, struct ph_error *err) PH_MUST_USE;

/* Checks that CONFIG would open a store with ROW. */
int ph_app_encryption_check_row(const struct ph_config *config, const struct ph_key_row *row,
                                struct ph_error *err) PH_MUST_USE;

/* The same for the configured store, which is not opened and may be in use. PH_ENOTFOUND: it has not been created. */
int ph_app_encryption_check(const struct ph_config *config, struct ph_key_row *out_row,
                            struct ph_error *err) PH_MUST_USE;

#endif
