/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Disk space: what a restore needs, and what a backup must leave on the store's file system.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"
#include "task/backup/backup-private.h"

/* What must stay free: this share of the file system, but no more than these bytes. */
struct margin {
    unsigned percent;
    uint64_t bytes_max;
};
static const struct margin FOR_MAIL = {5, UINT64_C(1) << 30};

static bool is_same_device(const char *path, const struct stat *other)
{
    struct stat info;
    return stat(path, &info) == 0 && info.st_dev == other->st_dev;
}

bool ph_backup_shares_disk(const char *directory, const char *data_directory)
{
    struct ph_backup_path segments;
    struct stat info;
    return stat(directory, &info) == 0 &&
           (is_same_device(data_directory, &info) ||
            (ph_backup_join(&segments, NULL, data_directory, "segments") == PH_OK &&
             is_same_device(segments.text, &info)));
}

uint64_t ph_backup_tree_bytes(const char *path)
{
    char *root = ph_strdup(path);
    char *roots[] = {root, NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    json_t *seen = json_object();
    uint64_t bytes = 0;
    for (FTSENT *entry = tree == NULL ? NULL : fts_read(tree); entry != NULL; entry = fts_read(tree)) {
        char inode[24] = "";
        if (entry->fts_info == FTS_F && entry->fts_statp->st_nlink > 1) {
            (void)snprintf(inode, sizeof inode, "%llx", (unsigned long long)entry->fts_statp->st_ino);
        }
        if (entry->fts_info == FTS_F && json_object_get(seen, inode) == NULL) {
            bytes += (uint64_t)entry->fts_statp->st_blocks * 512U;
        }
        if (inode[0] != '\0') {
            json_object_set_new(seen, inode, json_true());
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    json_decref(seen);
    free(root);
    return bytes;
}

/* Returns how many bytes DIRECTORY can take without using MARGIN. */
static uint64_t usable_bytes(const char *directory, struct margin margin)
{
    struct statvfs info;
    if (statvfs(directory, &info) != 0 || info.f_blocks == 0) {
        return UINT64_MAX;
    }
    const uint64_t share = (uint64_t)info.f_blocks * info.f_frsize / 100 * margin.percent;
    const uint64_t kept = share < margin.bytes_max ? share : margin.bytes_max;
    const uint64_t left = (uint64_t)info.f_bavail * info.f_frsize;
    return left > kept ? left - kept : 0;
}

int ph_backup_check_space(const struct ph_backup_options *options, uint64_t bytes, struct ph_error *err)
{
    const uint64_t usable = ph_backup_shares_disk(options->directory, options->data_directory)
                                ? usable_bytes(options->directory, FOR_MAIL)
                                : UINT64_MAX;
    return bytes < usable
               ? PH_OK
               : ph_fail(
                     err, PH_EFULL,
                     "%.70s is on the store's file system, which can spare %llu MiB, but the backup needs %llu "
                     "MiB more: use another disk, or remove generations with --prune --keep NUMBER",
                     options->directory, (unsigned long long)(usable >> 20),
                     (unsigned long long)(bytes >> 20) + 1);
}

int ph_backup_take_file(const struct ph_backup_options *options, struct ph_backup_owner owner,
                        const char *source, const char *target, uint64_t remaining_bytes, bool is_segment,
                        struct ph_backup_file *out_file, struct ph_error *err)
{
    struct stat info = {0};
    const int fd = ph_backup_owner_open(owner, source);
    if (fd < 0 && (errno == EINVAL || errno == ELOOP)) {
        return ph_fail(err, PH_EINVALID, "%.180s is not a regular file: remove it",
                       ph_backup_path_end(source));
    }
    int result = fd >= 0 && fstat(fd, &info) == 0 ? PH_OK
                                                  : ph_fail_errno(err, ph_error_class_of_errno(errno), errno,
                                                                  "%.180s", ph_backup_path_end(source));
    /* A clone shares the bad blocks of its source, so one that cannot be read is replaced with a copy. */
    if (result == PH_OK && !(ph_backup_clone(fd, target) &&
                             ph_backup_digest(target, options->bytes_per_second, out_file, NULL) == PH_OK)) {
        (void)unlink(target);
        const uint64_t size = (uint64_t)info.st_size;
        result = ph_backup_check_space(options, size > remaining_bytes ? size : remaining_bytes, err);
        result = result == PH_OK ? ph_backup_copy_from(fd, source, target, options->bytes_per_second,
                                                       is_segment, out_file, err)
                                 : result;
    }
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

/* ---- A restore ---- */

/* For directories, the write-ahead log and the first new segment. */
enum { RESTORE_SLACK_BYTES = 2 << 20, BLOCK_BYTES = 4096 };

static uint64_t bytes_below(const char *directory, const char *name)
{
    struct ph_backup_path path;
    return ph_backup_join(&path, NULL, directory, name) == PH_OK ? ph_backup_tree_bytes(path.text) : 0;
}

/* Estimates from the sizes of its files what the store in TARGET has gained since the generation. */
struct growth {
    uint64_t bytes;
    uint64_t open_bytes; /* of the last two segments, which may be open */
};

static int has_segment_name(const struct dirent *entry)
{
    return strstr(entry->d_name, ".seg") != NULL;
}

static uint64_t gain_of(const json_t *sizes, const char *name, uint64_t bytes)
{
    const uint64_t saved = (uint64_t)ph_json_number(sizes, name);
    return bytes > saved ? bytes - saved : 0;
}

static struct growth measure_growth(const char *target, const json_t *sizes)
{
    struct growth growth = {gain_of(sizes, PH_BACKUP_DATABASE, bytes_below(target, PH_BACKUP_DATABASE))};
    struct ph_backup_path path;
    struct dirent **entries = NULL;
    const int count = ph_backup_join(&path, NULL, target, "segments") == PH_OK
                          ? scandir(path.text, &entries, has_segment_name, alphasort)
                          : 0;
    for (int i = 0; i < count; i++) {
        if (ph_backup_join(&path, NULL, "segments", entries[i]->d_name) == PH_OK) {
            const uint64_t bytes = bytes_below(target, path.text);
            growth.bytes += gain_of(sizes, path.text, bytes);
            growth.open_bytes += i + 2 >= count ? bytes : 0;
        }
        free(entries[i]);
    }
    free((void *)entries);
    return growth;
}

static int require_space(const char *directory, uint64_t bytes, const char *remedy, struct ph_error *err)
{
    const uint64_t usable = usable_bytes(directory, (struct margin){0});
    return bytes <= usable
               ? PH_OK
               : ph_fail(err, PH_EFULL,
                         "the restore needs %llu MiB in %.90s, which has %llu MiB free; nothing was changed: "
                         "add space, or %s",
                         (unsigned long long)(bytes >> 20) + 1, directory, (unsigned long long)(usable >> 20),
                         remedy);
}

/* Returns the bytes of the files that a restore copies, and adds each size to SIZES. */
static uint64_t measure_generation(const json_t *manifest, bool is_store_only, json_t *sizes)
{
    uint64_t bytes = 0;
    const json_t *entry = NULL;
    for (size_t i = 0; (entry = ph_backup_manifest_entry(manifest, i)) != NULL; i++) {
        const char *as = ph_backup_text(entry, "as");
        const uint64_t size = ph_backup_restored_bytes(entry);
        json_object_set_new(sizes, as, json_integer((json_int_t)size));
        bytes += is_store_only && ph_backup_is_history(as) ? 0 : size + BLOCK_BYTES;
    }
    return bytes;
}

/* Returns the bytes that ph_backup_unpack cannot borrow. */
static uint64_t measure_unshared(const json_t *manifest)
{
    const json_t *files = json_object_get(manifest, "files");
    uint64_t bytes = RESTORE_SLACK_BYTES;
    for (size_t i = 0; i < json_array_size(files); i++) {
        const json_t *entry = json_array_get(files, i);
        bytes += ph_backup_is_shared(ph_backup_text(entry, "path")) ? 0 : ph_backup_restored_bytes(entry);
    }
    return bytes;
}

int ph_backup_check_restore(const char *directory, const char *generation, const char *target,
                            const struct ph_restore_needs *needs, struct ph_error *err)
{
    PH_LOCAL_HEAP char *copy = ph_strdup(target);
    char *existing = copy;
    struct stat info;
    while (stat(existing, &info) != 0 && errno == ENOENT && strcmp(existing, ".") != 0) {
        existing = dirname(existing);
    }
    if (faccessat(AT_FDCWD, existing, W_OK, AT_EACCESS) != 0) {
        return ph_fail_errno(err, PH_EDENIED, errno, "cannot restore into %.180s", existing);
    }
    json_auto_t *manifest = NULL;
    json_auto_t *sizes = json_object();
    PH_TRY(ph_backup_read_manifest(directory, generation, &manifest, err));
    uint64_t bytes = RESTORE_SLACK_BYTES + measure_generation(manifest, needs->is_store_only, sizes);
    const struct growth growth = measure_growth(target, sizes);
    if (ph_backup_check_target(target, NULL) == PH_OK) { /* it first removes what an interrupted run left */
        const uint64_t freed = bytes_below(target, "segments") + bytes_below(target, "history") +
                               bytes_below(target, PH_BACKUP_MARK) + bytes_below(target, PH_BACKUP_DATABASE);
        bytes -= freed < bytes ? freed : bytes;
    } else {
        bytes += bytes_below(target, "history") + (needs->keeps_mail ? growth.bytes : 0);
    }
    if (needs->temporary != NULL) {
        const uint64_t copied = RESTORE_SLACK_BYTES + growth.open_bytes +
                                (needs->reads_generation ? measure_unshared(manifest) : 0) +
                                bytes_below(target, PH_BACKUP_DATABASE) +
                                bytes_below(target, PH_BACKUP_DATABASE "-wal");
        PH_TRY(require_space(needs->temporary, copied, "set TMPDIR to another disk", err));
        bytes += is_same_device(needs->temporary, &info) ? copied : 0;
    }
    return require_space(existing, bytes, "restore to another disk with --to", err);
}
