/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/encryption.h"

#include "app/storage/cassandra.h"
#include "app/storage/layers.h"
#include "base/local.h"
#include "db/sqlite/sqlite.h"
#include "store/account/secret.h"
#include "upgrade/values.h"

int ph_app_encryption_prepare(const struct ph_config *config, struct ph_db_key_row *out_row,
                              struct ph_error *err)
{
    struct ph_key_row row;
    *out_row = (struct ph_db_key_row){0};
    if (config->master_key == NULL) {
        return PH_OK;
    }
    PH_TRY(ph_key_row_create(config->master_key, &row, err));
    ph_key_row_format(&row, out_row);
    return PH_OK;
}

static int open_row(const struct ph_config *config, const struct ph_key_row *row,
                    struct ph_cipher **out_cipher, struct ph_error *err)
{
    if (config->is_side_store) {
        return ph_key_row_open(row, config->master_key, "the backup or copy", PH_APP_KEY_OPTION, out_cipher,
                               err);
    }
    if (row->count == 0 && config->master_key != NULL) {
        return ph_fail(err, PH_EINVALID,
                       PH_APP_KEY_SETTING " is set, but the store was created without encryption: remove the "
                                          "setting, or convert the store with `posthouse store migrate`");
    }
    return ph_key_row_open(row, config->master_key, "the store", PH_APP_KEY_SETTING, out_cipher, err);
}

/* A row from another store, or snapshots of another keyspace, would make all mail look damaged. Every store has this secret. */
static int check_data_key(struct ph_db *db, struct ph_error *err)
{
    uint8_t secret[PH_STORE_FIRST_SECRET_BYTES];
    const int result =
        ph_store_secret_get(db, &ph_rand_system, PH_STORE_FIRST_SECRET, secret, sizeof secret, err);
    explicit_bzero(secret, sizeof secret);
    return result != PH_ECORRUPT
               ? result
               : ph_fail(err, PH_EINVALID,
                         "the store's data does not match its key row: the row \"" PH_DB_KEY_SETTING
                         "\" of the table settings is from another store, or the table secret is damaged");
}

int ph_app_encryption_open(const struct ph_config *config, struct ph_db *db, const struct ph_upgrade *upgrade,
                           struct ph_cipher **out_cipher, struct ph_error *err)
{
    struct ph_key_row row;
    *out_cipher = NULL;
    PH_TRY(ph_key_row_read(db, &row, err));
    PH_TRY(open_row(config, &row, out_cipher, err));
    if (*out_cipher == NULL) {
        return PH_OK;
    }
    ph_db_set_cipher(db, *out_cipher);
    PH_TRY(upgrade != NULL && upgrade->origin.has_unbound_values
               ? ph_upgrade_bind_values(db, upgrade->report, err)
               : PH_OK);
    return check_data_key(db, err);
}

int ph_app_encryption_check_row(const struct ph_config *config, const struct ph_key_row *row,
                                struct ph_error *err)
{
    PH_LOCAL(ph_cipher_free) struct ph_cipher *cipher = NULL;
    return open_row(config, row, &cipher, err);
}

static int read_stored(const struct ph_config *config, struct ph_db_key_row *out_stored, struct ph_error *err)
{
    if (config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
        return ph_app_cassandra_key_row(config, out_stored, err);
    }
    return ph_layers_require_store(config, err) == PH_OK
               ? ph_sqlite_key_row(config->root->data_dir, out_stored, err)
               : PH_ENOTFOUND;
}

int ph_app_encryption_check(const struct ph_config *config, struct ph_key_row *out_row, struct ph_error *err)
{
    struct ph_db_key_row stored = {0};
    *out_row = (struct ph_key_row){0};
    PH_TRY(read_stored(config, &stored, err));
    PH_TRY(ph_key_row_parse(&stored, out_row, err));
    return ph_app_encryption_check_row(config, out_row, err);
}
