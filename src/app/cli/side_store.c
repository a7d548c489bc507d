/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/side_store.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "app/storage/layers.h"
#include "app/storage/upgrade.h"
#include "base/local.h"
#include "base/mem.h"

static int check_exists(const struct ph_config *config, struct ph_error *err)
{
    PH_LOCAL_HEAP char *database = ph_layers_path(config, "posthouse.db");
    struct stat info;
    if (stat(database, &info) != 0) {
        return ph_fail_errno(err, errno == ENOENT ? PH_ENOTFOUND : PH_EUNAVAILABLE, errno,
                             "cannot open %.180s", database);
    } else if (info.st_size == 0) {
        return ph_fail(err, PH_ECORRUPT, "%.180s is empty", database); /* SQLite would start a new store */
    }
    return PH_OK;
}

struct ph_master_key *ph_side_store_key(const struct ph_config *config)
{
    return config->side_key != NULL ? config->side_key : config->master_key;
}

static int open_store(struct ph_side_store *store, const struct ph_config *config, const char *directory,
                      char separator, const struct ph_upgrade_report *report, struct ph_error *err)
{
    *store = (struct ph_side_store){.root = *config->root, .config.root = &store->root};
    store->config.master_key = ph_side_store_key(config);
    store->config.is_side_store = true;
    struct ph_config_root *root = &store->root;
    root->data_dir = ph_strdup(directory);
    root->store.engine = PH_CONFIG_ENGINE_SQLITE;
    root->store.content = PH_CONFIG_CONTENT_DATABASE;
    root->store.reserve_bytes = 0;
    root->store.text_index = false;
    root->mailboxes.separator = separator == '/' ? PH_CONFIG_SEPARATOR_SLASH : PH_CONFIG_SEPARATOR_DOT;
    root->mailboxes.defaults_count = 0;
    root->ldap.urls_count = 0; /* the present directory would rename the store's accounts */
    root->outbound.mode = PH_CONFIG_OUTBOUND_OFF;
    root->pop3.james_uidls = false;
    root->vault.days = 0;
    root->history.days = 0;
    root->audit.days = 0;
    root->log.level = PH_CONFIG_LOG_ERROR;
    int result = separator == '\0' ? check_exists(&store->config, err) : PH_OK;
    result = result == PH_OK ? ph_app_upgrade_copy(&store->config, report, err) : result;
    result = result == PH_OK ? ph_channel_open_store(&store->config, &store->channel, err) : result;
    if (result != PH_OK) {
        ph_side_store_close(store);
    }
    return result;
}

int ph_side_store_open(struct ph_side_store *store, const struct ph_config *config, const char *directory,
                       char separator, struct ph_error *err)
{
    return open_store(store, config, directory, separator, NULL, err);
}

int ph_side_store_open_reporting(struct ph_side_store *store, const struct ph_config *config,
                                 const char *directory, const struct ph_upgrade_report *report,
                                 struct ph_error *err)
{
    return open_store(store, config, directory, '\0', report, err);
}

void ph_side_store_close(struct ph_side_store *store)
{
    ph_channel_close(&store->channel);
    free(store->root.data_dir);
    store->root.data_dir = NULL;
}

int ph_side_store_make_temporary(char **out_path, struct ph_error *err)
{
    char path[PATH_MAX];
    const char *temporary =
        getenv("TMPDIR"); /* NOLINT(concurrency-mt-unsafe): nothing sets the environment */
    temporary = temporary == NULL || temporary[0] == '\0' ? "/var/tmp" : temporary;
    (void)snprintf(path, sizeof path, "%s/posthouse-restore-XXXXXX", temporary);
    if (mkdtemp(path) == NULL) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot create a directory in %.140s (set TMPDIR)",
                             temporary);
    }
    *out_path = ph_strdup(path);
    return PH_OK;
}

static int remove_entry(const char *path, const struct stat *info, int type, struct FTW *walk)
{
    (void)info;
    (void)type;
    (void)walk;
    return remove(path);
}

int ph_side_store_remove(const char *directory, struct ph_error *err)
{
    enum { OPEN_DIRECTORIES_MAX = 16 };
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): without FTW_CHDIR it changes no state of the process */
    if (nftw(directory, remove_entry, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS) != 0 && errno != ENOENT) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot remove %.180s", directory);
    }
    return PH_OK;
}
