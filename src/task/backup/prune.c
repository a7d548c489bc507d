/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removing old generations, and the locks of a backup directory.
 *
 * A generation loses its name, durably, before any of its files is removed, and shared files go last. A kill therefore leaves
 * only complete generations, and the next run removes the rest.
 *
 * Before a generation is removed, the files that take over its mail are read: those of the oldest complete generation that stays,
 * unless both share them. So every message keeps a verified copy, at the cost of one generation's new files.
 *
 * Writers lock the file "lock". Readers take a shared lock on the directory "generations", which also works on a read-only
 * medium and during a backup. Pruning needs both locks.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/local.h"
#include "base/path_error.h"
#include "task/backup/backup-private.h"

static int fail_path(struct ph_error *err, const char *path)
{
    return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", path);
}

/* ---- Locks ---- */

int ph_backup_lock(const char *directory, int *out_fd, struct ph_error *err)
{
    struct ph_backup_path path;
    const int result = ph_backup_join(&path, err, directory, "lock");
    if (result != PH_OK) {
        return result;
    }
    *out_fd = open(path.text, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (*out_fd < 0 || flock(*out_fd, LOCK_EX | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? ph_fail(err, PH_EBUSY, "another backup to %.180s is running", directory)
                                    : ph_fail_path(err, ph_error_class_of_errno(errno), errno,
                                                   PH_PATH_WRITE_REQUESTED, path.text, "%.180s", path.text);
    }
    return PH_OK;
}

static int open_generations(const char *directory)
{
    struct ph_backup_path path;
    return ph_backup_join(&path, NULL, directory, "generations") == PH_OK
               ? open(path.text, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
               : -1;
}

int ph_backup_hold(const char *directory)
{
    const int fd = open_generations(directory);
    if (fd >= 0) {
        /* Where locks do not work, pruning fails instead. */
        (void)flock(fd, LOCK_SH);
    }
    return fd;
}

void ph_backup_unhold(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

/* ---- Pruning ---- */

struct pruning {
    const char *directory;
    json_t *names;  /* oldest first */
    size_t present; /* how many of them are not in the future */
    size_t expired;
    json_t *used; /* the set of paths that remaining generations need */
    json_t *heir; /* the manifest of the oldest complete generation that stays */
    bool has_rotted;
    struct ph_error *err;
};

static const char *name_at(const struct pruning *p, size_t index)
{
    return json_string_value(json_array_get(p->names, index));
}

static int take_name(const char *generation, void *ctx)
{
    struct pruning *p = ctx;
    json_array_append_new(p->names, json_string(generation));
    p->present += ph_backup_is_future(generation) ? 0 : 1;
    return 0;
}

/* Notes what the generation at INDEX, which stays, needs. */
static int note_used(struct pruning *p, size_t index)
{
    const char *generation = name_at(p, index);
    const bool is_newest = index + 1 == p->present;
    json_t *manifest = NULL;
    struct ph_error reason = {0};
    if (ph_backup_read_manifest(p->directory, generation, &manifest, &reason) != PH_OK) {
        return ph_fail(p->err, PH_ECORRUPT, "%s", reason.text);
    }
    const bool lacks_some = json_array_size(json_object_get(manifest, "missing")) > 0;
    const bool has_damage = json_array_size(json_object_get(manifest, "damaged")) > 0;
    int result = PH_OK;
    if (is_newest && (lacks_some || has_damage)) {
        result = ph_fail(p->err, PH_ECORRUPT, "generation %s %s that older ones may hold", generation,
                         lacks_some ? "lacks segments or messages" : "has damaged copies of messages");
    } else if (is_newest && ph_json_text(manifest, "doubt") != NULL) {
        result = ph_fail(p->err, PH_ECONFLICT, "generation %s may lack mail that older ones hold: %s",
                         generation, ph_json_text(manifest, "doubt"));
    }
    const json_t *entry = NULL;
    for (size_t i = 0; result == PH_OK && (entry = ph_backup_manifest_entry(manifest, i)) != NULL; i++) {
        const char *path = ph_backup_text(entry, "path");
        json_object_set_new(p->used, path, json_true());
        if (is_newest && !ph_backup_is_present(p->directory, entry)) {
            result = ph_fail(p->err, PH_ECORRUPT, "generation %s needs %s, which is missing or truncated",
                             generation, path);
        }
    }
    if (p->heir == NULL && !lacks_some && !has_damage) {
        p->heir = json_incref(manifest);
    }
    json_decref(manifest);
    return result;
}

/* Returns for each path how many of the expired generations list it. */
static json_t *count_expired_paths(const struct pruning *p)
{
    json_t *counts = json_object();
    for (size_t i = 0; i < p->expired; i++) {
        json_auto_t *manifest = NULL;
        const json_t *entry = NULL;
        (void)!ph_backup_read_manifest(p->directory, name_at(p, i), &manifest, NULL);
        for (size_t k = 0; (entry = ph_backup_manifest_entry(manifest, k)) != NULL; k++) {
            const char *path = ph_backup_text(entry, "path");
            json_object_set_new(counts, path, json_integer(ph_json_number(counts, path) + 1));
        }
    }
    return counts;
}

static int verify_heir(struct pruning *p, uint64_t bytes_per_second)
{
    json_auto_t *counts = count_expired_paths(p);
    const json_t *files = json_object_get(p->heir, "files");
    for (size_t i = 0; i < json_array_size(files); i++) {
        const json_t *entry = json_array_get(files, i);
        const char *listed = ph_backup_text(entry, "path");
        struct ph_backup_path path;
        struct ph_backup_file found = {0};
        if ((size_t)ph_json_number(counts, listed) < p->expired &&
            (ph_backup_join(&path, NULL, p->directory, listed) != PH_OK ||
             ph_backup_digest(path.text, bytes_per_second, &found, NULL) != PH_OK ||
             !ph_backup_is_same(entry, &found))) {
            p->has_rotted = true;
            return ph_fail(p->err, PH_ECORRUPT,
                           "%s is damaged or missing, and an older generation may have the last good copy: "
                           "remove that file, and back up again",
                           listed);
        }
    }
    return PH_OK;
}

static uint64_t gap_before_us(const struct pruning *p, size_t index)
{
    return ph_backup_time_us(name_at(p, index)) - ph_backup_time_us(name_at(p, index - 1));
}

/* Generations that were made under a wrong date must not displace the others. The sign of that is an unusual gap. */
static int check_dates(const struct pruning *p, const char *made)
{
    enum { GAP_DAYS_MIN = 10, GAP_FACTOR = 4, WAIT_DAYS = 7 };
    const uint64_t day_us = UINT64_C(86400000000);
    if (p->present == 0 || strcmp(name_at(p, p->present - 1), made) != 0) {
        return ph_fail(p->err, PH_ECONFLICT, "another generation is dated later than %s: check the clock",
                       made);
    }
    uint64_t usual_us = 0;
    for (size_t i = 1; i < p->present && p->expired > 0; i++) {
        const uint64_t gap_us = gap_before_us(p, i);
        if (gap_us > GAP_DAYS_MIN * day_us && gap_us / GAP_FACTOR > usual_us &&
            ph_backup_time_us(made) - ph_backup_time_us(name_at(p, i)) < WAIT_DAYS * day_us) {
            return ph_fail(p->err, PH_ECONFLICT,
                           "generation %s is dated %llu days after the one before: check the clock. If it is "
                           "right, use --prune, or wait %d days",
                           name_at(p, i), (unsigned long long)(gap_us / day_us), WAIT_DAYS);
        }
        usual_us = gap_us > usual_us ? gap_us : usual_us;
    }
    return PH_OK;
}

/* Removes the first COUNT of NAMES, and what an interrupted run left. */
static int remove_generations(const char *directory, int generations_fd, const json_t *names, size_t count,
                              uint64_t *removed, struct ph_error *err)
{
    struct ph_backup_path old;
    PH_TRY(ph_backup_join(&old, err, directory, "generations", "old"));
    PH_TRY(ph_backup_remove_tree(old.text, err));
    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (renameat(generations_fd, name, generations_fd, "old") != 0 || fsync(generations_fd) != 0) {
            return fail_path(err, old.text);
        }
        ++*removed;
        PH_TRY(ph_backup_remove_tree(old.text, err));
    }
    return PH_OK;
}

static int remove_unused(const char *directory, const char *folder, const json_t *used, struct ph_error *err)
{
    struct ph_backup_path path;
    int result = ph_backup_join(&path, err, directory, folder);
    DIR *listing = result == PH_OK ? opendir(path.text) : NULL;
    if (listing == NULL) {
        return result != PH_OK || errno == ENOENT ? result : fail_path(err, path.text);
    }
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only this thread has the stream */
    for (const struct dirent *entry = NULL; result == PH_OK && (entry = readdir(listing)) != NULL;) {
        result = ph_backup_join(&path, err, folder, entry->d_name);
        if (result == PH_OK && ph_backup_is_shared(path.text) && json_object_get(used, path.text) == NULL &&
            unlinkat(dirfd(listing), entry->d_name, 0) != 0) {
            result = fail_path(err, path.text);
        }
    }
    closedir(listing);
    return result;
}

/* MADE is the generation that the caller has just made, or NULL. */
static int prune(struct pruning *p, unsigned keep, const char *made, uint64_t bytes_per_second,
                 uint64_t *out_removed)
{
    const char *directory = p->directory;
    const int fd = open_generations(directory);
    int result = PH_OK;
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        result = errno == EWOULDBLOCK
                     ? ph_fail(p->err, PH_EBUSY, "a restore or a verification is reading %.180s", directory)
                     : fail_path(p->err, directory);
    }
    p->names = json_array();
    p->used = json_object();
    result = result == PH_OK ? ph_backup_list(directory, take_name, p, p->err) : result;
    p->expired = p->present > keep ? p->present - keep : 0;
    result = result == PH_OK && made != NULL ? check_dates(p, made) : result;
    for (size_t i = p->expired; i < json_array_size(p->names) && result == PH_OK; i++) {
        result = note_used(p, i);
    }
    result = result == PH_OK ? verify_heir(p, bytes_per_second) : result;
    if (result == PH_OK) {
        result = remove_generations(directory, fd, p->names, p->expired, out_removed, p->err);
    }
    result = result == PH_OK ? remove_unused(directory, "segments", p->used, p->err) : result;
    result = result == PH_OK ? remove_unused(directory, "files", p->used, p->err) : result;
    ph_backup_unhold(fd);
    json_decref(p->heir);
    json_decref(p->used);
    json_decref(p->names);
    return result;
}

void ph_backup_prune_after(const struct ph_backup_options *options, struct ph_backup_counts *counts)
{
    struct ph_error reason = {0};
    struct pruning p = {.directory = options->directory, .err = &reason};
    if (prune(&p, options->keep, counts->generation, options->bytes_per_second, &counts->removed) != PH_OK) {
        (void)snprintf(counts->not_pruned, sizeof counts->not_pruned, "%s", reason.text);
    }
    counts->has_rotted = p.has_rotted;
}

int ph_backup_prune(const char *directory, unsigned keep, uint64_t *out_removed, struct ph_error *err)
{
    char newest[PH_BACKUP_NAME_BYTES];
    struct pruning p = {.directory = directory, .err = err};
    int fd = -1;
    *out_removed = 0;
    int result = keep == 0 ? ph_fail(err, PH_EINVALID, "at least one generation must be kept")
                           : ph_backup_newest(directory, newest, err);
    result = result == PH_OK ? ph_backup_lock(directory, &fd, err) : result;
    result = result == PH_OK ? prune(&p, keep, NULL, 0, out_removed) : result;
    if (fd >= 0) {
        close(fd);
    }
    return result;
}
