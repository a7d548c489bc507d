/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from the files in data_dir whether a SQLite store may be opened or created. */
#include "app/storage/layers_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/storage/store_record.h"
#include "base/local.h"
#include "base/path_error.h"
#include "db/format.h"
#include "db/restored.h"
#include "db/sqlite/sqlite.h"

static int refuse_unfinished_restore(const struct ph_config *config, struct ph_error *err)
{
    static const char *const marks[] = {"restoring", PH_RESTORED_MOVING, PH_RESTORED_UNFINISHED};
    const size_t count = config->is_side_store ? 2 : 3; /* the restore itself opens the store to finish it */
    bool is_unfinished = false;
    for (size_t i = 0; i < count; i++) {
        char *mark = ph_layers_path(config, marks[i]);
        is_unfinished = is_unfinished || access(mark, F_OK) == 0;
        free(mark);
    }
    return is_unfinished ? ph_fail(err, PH_EUNAVAILABLE,
                                   "%.180s: a restore was interrupted; run posthouse restore again",
                                   config->root->data_dir)
                         : PH_OK;
}

int ph_layers_require_store(const struct ph_config *config, struct ph_error *err)
{
    if (config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
        return PH_OK;
    }
    const int result = refuse_unfinished_restore(config, err);
    if (result != PH_OK) {
        return result;
    }
    /* SQLite takes an empty file for a new database. Opening the store reports the other errors of stat. */
    struct stat info;
    char *path = ph_layers_path(config, "posthouse.db");
    const bool is_found = stat(path, &info) == 0;
    const bool is_absent = is_found ? info.st_size == 0 : errno == ENOENT;
    free(path);
    if (!is_absent) {
        return PH_OK;
    }
    const char *directory = config->root->data_dir;
    const char *cause = is_found ? "posthouse.db is empty" : "posthouse.db is missing";
    return ph_fail(
        err, PH_EUNAVAILABLE,
        "there is no store in %.130s: %s; check data_dir and its mount, or start a new site's server",
        directory, access(directory, F_OK) == 0 ? cause : "the directory is missing");
}

static bool has_data(const struct ph_config *config, const char *name)
{
    PH_LOCAL_HEAP char *path = ph_layers_path(config, name);
    struct stat info;
    return stat(path, &info) == 0 ? info.st_size > 0 : errno != ENOENT;
}

static bool has_segments(const struct ph_config *config)
{
    PH_LOCAL_HEAP char *path = ph_layers_path(config, "segments");
    DIR *directory = opendir(path);
    bool is_found = false;
    if (directory != NULL) {
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is private */
        for (const struct dirent *entry; !is_found && (entry = readdir(directory)) != NULL;) {
            is_found = strstr(entry->d_name, ".seg") != NULL;
        }
        closedir(directory);
    }
    return is_found;
}

int ph_layers_refuse_partial_store(const struct ph_config *config, struct ph_error *err)
{
    /* The database is examined last, because another process may be creating the store. */
    if ((has_data(config, "segment-mark") || has_data(config, "posthouse.db-wal") || has_segments(config)) &&
        !has_data(config, "posthouse.db")) {
        return ph_fail(
            err, PH_EUNAVAILABLE,
            "%.90s has files of a store, but posthouse.db is missing or empty: put it back, or run "
            "`posthouse restore --force`; for a new site, move those files away",
            config->root->data_dir);
    }
    return PH_OK;
}

int ph_layers_check_files(const struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config *config = layers->config;
    PH_TRY(refuse_unfinished_restore(config, err));
    PH_TRY(config->is_side_store ? PH_OK : ph_layers_refuse_partial_store(config, err));
    return has_data(config, "posthouse.db")
               ? PH_OK
               : ph_store_record_check(layers->record, NULL, config->root->data_dir, err);
}

/* ---- The machines of a cluster ---- */

static const char *marker_path(const struct ph_config *config, struct ph_arena *arena)
{
    return ph_arena_printf(arena, "%s/format-%d", config->root->data_dir, PH_DB_FORMAT);
}

static bool is_old_machine(const struct ph_config *config)
{
    PH_LOCAL_ARENA(arena);
    const char *directory = config->root->data_dir;
    /* Every opening makes the spool, after the marker. A site that has moved from SQLite may have left its store here. */
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA &&
           access(ph_arena_printf(&arena, "%s/spool", directory), F_OK) == 0 &&
           access(marker_path(config, &arena), F_OK) != 0 &&
           (!has_data(config, "posthouse.db") || ph_sqlite_check_format(directory, NULL) != PH_OK);
}

int ph_layers_check_machine(const struct ph_config *config, struct ph_error *err)
{
    return is_old_machine(config)
               ? ph_fail(
                     err, PH_EINVALID,
                     "the configuration of this machine has not been converted to format %d: " PH_DB_UPGRADE_ADVICE,
                     PH_DB_FORMAT)
               : PH_OK;
}

int ph_layers_mark_machine(const struct ph_config *config, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *path = marker_path(config, &arena);
    if (access(path, F_OK) == 0) {
        return PH_OK;
    }
    const int directory = open(config->root->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int fd = directory < 0 ? -1 : open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    const bool is_made = fd >= 0 && close(fd) == 0 && fsync(directory) == 0;
    const int cause = errno;
    if (directory >= 0) {
        close(directory);
    }
    return is_made ? PH_OK
                   : ph_fail_path(err, ph_error_class_of_errno(cause), cause, PH_PATH_WRITE, path, "%.200s",
                                  path);
}
