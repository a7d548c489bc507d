/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/key.h"

#include <errno.h>
#include <sys/stat.h>

#include "app/setup/key_file.h"
#include "base/local.h"
#include "task/backup/backup.h"
#include "upgrade/config.h"

struct ph_config *ph_restore_present_config(const struct ph_cli_call *call)
{
    PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config file = {0};
    if (ph_upgrade_config_read(ph_cli_config_path(call), false, &file, &(struct ph_error){0}) != PH_OK) {
        return NULL;
    }
    const struct ph_config_source source = {ph_cli_config_path(call), call->overrides, call->override_count,
                                            ph_buf_view(&file.text)};
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    struct ph_config *config = NULL;
    if (ph_config_load(&source, &config, &problems, &(struct ph_error){0}) == PH_OK) {
        ph_config_read_keys(config, NULL);
    }
    return config;
}

static struct ph_master_key *read_key(const struct ph_cli_call *call)
{
    if (ph_cli_has(call, PH_CLI_ENCRYPTION_KEY)) {
        return ph_master_key_read(call->values[PH_CLI_ENCRYPTION_KEY]);
    }
    PH_LOCAL(ph_config_free) struct ph_config *config = ph_restore_present_config(call);
    struct ph_master_key *key = NULL;
    if (config != NULL && config->root->store.encryption_key_file[0] != '\0') {
        key = ph_master_key_read(config->root->store.encryption_key_file);
    }
    return key;
}

int ph_restore_key_init(struct ph_restore_key *key, const struct ph_cli_call *call, const char *generation,
                        struct ph_error *err)
{
    *key = (struct ph_restore_key){0};
    PH_TRY(ph_backup_read_key_row(call->words[0], generation, &key->row, err));
    if (key->row.count == 0) {
        return PH_OK;
    }
    key->master = read_key(call);
    return ph_key_row_open(&key->row, key->master, "the backup", PH_APP_KEY_OPTION, &key->cipher, err);
}

void ph_restore_key_fini(struct ph_restore_key *key)
{
    ph_master_key_free(&key->master);
    ph_cipher_free(&key->cipher);
}

bool ph_restore_key_is_wanted(const struct ph_restore_key *key, const struct ph_config *config)
{
    struct stat info;
    /* A key that was read although its file is missing is a systemd credential. */
    return key->master != NULL && config->master_key != NULL && config->master_key->failure.code != PH_OK &&
           lstat(config->root->store.encryption_key_file, &info) != 0 && errno == ENOENT;
}

int ph_restore_key_install(const struct ph_restore_key *key, struct ph_config *config, struct ph_error *err)
{
    const int result = ph_key_file_install(config->root->store.encryption_key_file, key->master, err);
    ph_config_read_keys(config, NULL);
    return result;
}
