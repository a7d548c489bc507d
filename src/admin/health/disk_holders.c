/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/health/disk_holders.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/health/backup_state.h"
#include "base/json.h"
#include "db/restored.h"

static unsigned long long mebibytes(uint64_t bytes)
{
    return (bytes + (1 << 20) - 1) >> 20;
}

static void add(json_t *list, json_t *text, json_t *command)
{
    json_array_append_new(list, json_pack("{s:o, s:o}", "text", text, "command", command));
}

static void add_backups(json_t *list, const char *data_directory, const char *directory, uint64_t recorded)
{
    if (!ph_backup_shares_disk(directory, data_directory)) {
        return;
    }
    const uint64_t found = ph_backup_tree_bytes(directory);
    DIR *listing = opendir(directory);
    const uint64_t bytes = listing != NULL ? found : recorded;
    if (listing != NULL) {
        closedir(listing);
    }
    if (bytes > 0) {
        add(list,
            json_sprintf(
                "the backups in %s hold %llu MiB of the store's file system%s: move them to another disk, "
                "or remove old generations",
                directory, mebibytes(bytes), listing != NULL ? "" : ", as of the last backup"),
            json_sprintf("posthouse backup %s --prune --keep 1", directory));
    }
}

static int is_aside(const struct dirent *entry)
{
    return ph_bytes_starts(ph_bytes_str(entry->d_name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

static void add_replaced_stores(json_t *list, const char *data_directory)
{
    struct dirent **entries = NULL;
    const int count = scandir(data_directory, &entries, is_aside, alphasort);
    for (int i = 0; i < count; i++) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof path, "%s/%s", data_directory, entries[i]->d_name);
        const uint64_t bytes = ph_backup_tree_bytes(path);
        char size[48] = "space";
        if (bytes > 0) {
            (void)snprintf(size, sizeof size, "%llu MiB", mebibytes(bytes));
        }
        add(list,
            json_sprintf("%s holds %s for the store that a restore has replaced: move it to another disk, or "
                         "remove it once you need none of its mail",
                         path, size),
            json_sprintf("du -sh %s", path));
        free(entries[i]);
    }
    free((void *)entries);
}

static void add_links(json_t *list, const char *data_directory)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/segments", data_directory);
    DIR *listing = opendir(path);
    uint64_t bytes = 0;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only this thread has the stream */
    for (const struct dirent *entry = NULL; listing != NULL && (entry = readdir(listing)) != NULL;) {
        struct stat info;
        if (fstatat(dirfd(listing), entry->d_name, &info, 0) == 0 && S_ISREG(info.st_mode) &&
            info.st_nlink > 1) {
            bytes += (uint64_t)info.st_size;
        }
    }
    if (listing != NULL) {
        closedir(listing);
    }
    if (bytes > 0) {
        add(list,
            json_sprintf("%llu MiB of segments have other hard links, such as those of backups, so "
                         "deleting their mail frees nothing: move those backups to another disk",
                         mebibytes(bytes)),
            json_sprintf("find %s -type f -links +1", path));
    }
}

json_t *ph_disk_holders(const char *data_directory, const json_t *state)
{
    const json_t *success = json_object_get(state, "lastSuccess");
    const json_t *failure = json_object_get(state, "lastFailure");
    const char *succeeded = ph_json_text_or_empty(success, "directory");
    const char *failed = ph_json_text_or_empty(failure, "directory");
    const uint64_t recorded = (uint64_t)ph_json_number(success, "diskBytes");
    const uint64_t later = (uint64_t)ph_json_number(failure, "diskBytes");
    const bool is_same = strcmp(succeeded, failed) == 0;
    json_t *list = json_array();
    add_backups(list, data_directory, succeeded, is_same && later > 0 ? later : recorded);
    if (!is_same) {
        add_backups(list, data_directory, failed, later);
    }
    add_replaced_stores(list, data_directory);
    add_links(list, data_directory);
    return list;
}

void ph_disk_holders_log(struct ph_db *db, const char *data_directory, const struct ph_log *log)
{
    json_t *state = NULL;
    json_t *list = ph_disk_holders(
        data_directory,
        ph_backup_state_read(&(struct ph_admin){.db = db}, &state, NULL) == PH_OK ? state : NULL);
    for (size_t i = 0; i < json_array_size(list); i++) {
        struct ph_log_line line;
        ph_log_begin(&line, log, PH_LOG_WARNING, "disk-held");
        ph_log_str(&line, "text", ph_json_text_or_empty(json_array_get(list, i), "text"));
        ph_log_str(&line, "command", ph_json_text_or_empty(json_array_get(list, i), "command"));
        ph_log_end(&line);
    }
    json_decref(list);
    json_decref(state);
}
