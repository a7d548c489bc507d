/* SPDX-License-Identifier: Apache-2.0 */
/* The directory that a restore writes to: whether it is free, and moving an existing store out of the way. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/local.h"
#include "db/restored.h"
#include "task/backup/backup-private.h"

static int fail_path(struct ph_error *err, const char *path)
{
    return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", path);
}

static int is_content(const struct dirent *entry)
{
    const char *name = entry->d_name;
    return strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0 &&
           !ph_bytes_starts(ph_bytes_str(name), PH_BYTES(PH_ISSUED_FILE)) &&
           !ph_bytes_starts(ph_bytes_str(name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

int ph_backup_check_target(const char *target, struct ph_error *err)
{
    struct dirent **entries = NULL;
    const int count = scandir(target, &entries, is_content, NULL);
    if (count < 0) {
        return errno == ENOENT ? PH_OK : fail_path(err, target);
    }
    bool is_unfinished = false;
    bool has_other = false;
    const bool is_empty =
        count == 0 || (count == 1 && strcmp(entries[0]->d_name, PH_RESTORED_UNFINISHED) == 0);
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        const bool is_mark = strcmp(name, PH_BACKUP_MARK) == 0;
        is_unfinished = is_unfinished || is_mark;
        has_other = has_other || !(is_mark || strcmp(name, PH_RESTORED_UNFINISHED) == 0 ||
                                   strcmp(name, PH_BACKUP_DATABASE) == 0 || strcmp(name, "segments") == 0 ||
                                   strcmp(name, "history") == 0);
        free(entries[i]);
    }
    free((void *)entries);
    return is_empty || (is_unfinished && !has_other)
               ? PH_OK
               : ph_fail(err, PH_ECONFLICT, "%.180s is not empty", target);
}

/* The directory gets its NAME last, so that an interrupted move continues into it and never splits the store. */
static int move_all(const char *target, int fd, const char *name, struct ph_error *err)
{
    struct dirent **entries = NULL;
    const int aside = (mkdirat(fd, PH_RESTORED_MOVING, 0700) == 0 || errno == EEXIST) && fsync(fd) == 0
                          ? openat(fd, PH_RESTORED_MOVING, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
                          : -1;
    const int count = aside < 0 ? -1 : scandirat(fd, ".", &entries, is_content, alphasort);
    int result = count < 0 ? fail_path(err, target) : PH_OK;
    for (int i = 0; i < count; i++) {
        const char *entry = entries[i]->d_name;
        if (result == PH_OK && strcmp(entry, PH_RESTORED_MOVING) != 0 &&
            renameat(fd, entry, aside, entry) != 0) {
            result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno,
                                   "cannot move %.100s/%.40s into %s", target, entry, PH_RESTORED_MOVING);
        }
        free(entries[i]);
    }
    free((void *)entries);
    if (result == PH_OK && (fsync(aside) != 0 || fsync(fd) != 0 ||
                            renameat(fd, PH_RESTORED_MOVING, fd, name) != 0 || fsync(fd) != 0)) {
        result = fail_path(err, target);
    }
    if (aside >= 0) {
        close(aside);
    }
    return result;
}

/* Refuses a mount point among the entries, because the move would stop there at every attempt. */
static int check_movable(const char *target, int fd, struct ph_error *err)
{
    struct dirent **entries = NULL;
    const int count = scandirat(fd, ".", &entries, is_content, alphasort);
    int result = count < 0 ? fail_path(err, target) : PH_OK;
    for (int i = 0; i < count; i++) {
        struct statx info;
        if (result == PH_OK && statx(fd, entries[i]->d_name, AT_SYMLINK_NOFOLLOW, 0, &info) == 0 &&
            (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
            result = ph_fail(err, PH_ECONFLICT,
                             "%.80s/%.20s is a mount point and cannot be moved aside: restore to another "
                             "directory with --to (docs/tasks/disaster-recovery.md)",
                             target, entries[i]->d_name);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return result;
}

/* A second restore within one second takes the name of the next. */
static void choose_aside_name(int fd, char out_name[PH_BACKUP_ASIDE_NAME_BYTES])
{
    time_t when = ph_real_seconds(&ph_clock_system);
    do {
        struct tm parts = {0};
        (void)strftime(out_name, PH_BACKUP_ASIDE_NAME_BYTES, PH_RESTORED_ASIDE_PREFIX "%Y%m%dT%H%M%SZ",
                       gmtime_r(&when, &parts));
        when++;
    } while (faccessat(fd, out_name, F_OK, 0) == 0);
}

int ph_backup_set_aside(const char *target, bool is_dry_run, char out_name[PH_BACKUP_ASIDE_NAME_BYTES],
                        struct ph_error *err)
{
    const int fd = open(target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return fail_path(err, target);
    }
    choose_aside_name(fd, out_name);
    const int lock = openat(fd, "lock", O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    int result = PH_OK;
    if (faccessat(fd, PH_BACKUP_DATABASE, F_OK, 0) != 0 && faccessat(fd, "segments", F_OK, 0) != 0 &&
        faccessat(fd, PH_RESTORED_MOVING, F_OK, 0) != 0) {
        result =
            ph_fail(err, PH_ECONFLICT, "%.160s is not empty, and holds no store: empty it first", target);
    } else if (lock < 0 ? errno != ENOENT : flock(lock, LOCK_EX | LOCK_NB) != 0) {
        result = errno == EWOULDBLOCK
                     ? ph_fail(err, PH_EBUSY, "the store in %.160s is in use: stop the server first", target)
                     : fail_path(err, target);
    } else {
        result = check_movable(target, fd, err);
    }
    if (result == PH_OK && !is_dry_run) {
        result = move_all(target, fd, out_name, err);
    }
    if (lock >= 0) {
        close(lock);
    }
    close(fd);
    return result;
}

/* ---- Going back ---- */

int ph_backup_clear_target(const char *target, struct ph_error *err)
{
    /* The mark goes last: no server opens the database while it exists. */
    static const char *const names[] = {PH_BACKUP_DATABASE, "segments", "history", PH_BACKUP_MARK};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct ph_backup_path path;
        PH_TRY(ph_backup_join(&path, err, target, names[i]));
        PH_TRY(ph_backup_remove_tree(path.text, err));
    }
    return PH_OK;
}

static int move_out(const char *from, const char *target, struct ph_error *err)
{
    struct dirent **entries = NULL;
    const int count = scandir(from, &entries, is_content, alphasort);
    int result = count < 0 ? fail_path(err, from) : PH_OK;
    for (int i = 0; i < count; i++) {
        struct ph_backup_path old;
        struct ph_backup_path new;
        result = result == PH_OK ? ph_backup_join(&old, err, from, entries[i]->d_name) : result;
        result = result == PH_OK ? ph_backup_join(&new, err, target, entries[i]->d_name) : result;
        if (result == PH_OK && rename(old.text, new.text) != 0) {
            result = fail_path(err, old.text);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return result;
}

/* Passes through the states of ph_backup_set_aside in reverse, so that a restore can continue after an interruption. */
int ph_backup_put_back(const char *target, const char *name, struct ph_error *err)
{
    struct ph_backup_path aside;
    struct ph_backup_path moving;
    PH_TRY(ph_backup_join(&aside, err, target, name));
    PH_TRY(ph_backup_join(&moving, err, target, PH_RESTORED_MOVING));
    PH_TRY(ph_backup_check_target(target, err));
    PH_TRY(ph_backup_clear_target(target, err));
    PH_TRY(ph_backup_mark_finished(target, err));
    PH_TRY(rename(aside.text, moving.text) == 0 ? PH_OK : fail_path(err, aside.text));
    PH_TRY(ph_backup_sync_directory(target, err));
    PH_TRY(move_out(moving.text, target, err));
    PH_TRY(ph_backup_sync_directory(target, err));
    PH_TRY(rmdir(moving.text) == 0 ? PH_OK : fail_path(err, moving.text));
    return ph_backup_sync_directory(target, err);
}

/* ---- The mark of an unfinished restore ---- */

static int is_aside(const struct dirent *entry)
{
    return ph_bytes_starts(ph_bytes_str(entry->d_name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

/* Appends the name of the newest replaced store, after a space. The mark has it, so that a store which the operator has moved
 * back is never taken for the unfinished one. */
static void put_replaced(const char *target, struct ph_buf *out)
{
    struct dirent **entries = NULL;
    const size_t start = out->len;
    for (int i = scandir(target, &entries, is_aside, alphasort) - 1; i >= 0; i--) {
        struct ph_backup_path path;
        if (out->len == start &&
            ph_backup_join(&path, NULL, target, entries[i]->d_name, PH_BACKUP_DATABASE) == PH_OK &&
            access(path.text, F_OK) == 0) {
            ph_buf_printf(out, " %s", entries[i]->d_name);
        }
        free(entries[i]);
    }
    free((void *)entries);
}

int ph_backup_mark_unfinished(const char *target, const char *generation, struct ph_error *err)
{
    struct ph_backup_path path;
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_str(&text, generation);
    put_replaced(target, &text);
    int result = ph_backup_make_directory(target, err);
    result = result == PH_OK ? ph_backup_join(&path, err, target, PH_RESTORED_UNFINISHED) : result;
    if (result != PH_OK) {
        return result;
    }
    const int fd = unlink(path.text) == 0 || errno == ENOENT
                       ? open(path.text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644)
                       : -1;
    if (fd < 0 || write(fd, text.ptr, text.len) != (ssize_t)text.len || fsync(fd) != 0) {
        result = fail_path(err, path.text);
    }
    if (fd >= 0) {
        close(fd);
    }
    return result == PH_OK ? ph_backup_sync_directory(target, err) : result;
}

bool ph_backup_is_unpacked(const char *target, const char *generation)
{
    char marked[PH_BACKUP_NAME_BYTES + NAME_MAX + 2] = "";
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_str(&text, generation);
    put_replaced(target, &text);
    const int fd = open(target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int mark = fd < 0 ? -1 : openat(fd, PH_RESTORED_UNFINISHED, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    const bool is_unpacked =
        mark >= 0 && read(mark, marked, sizeof marked - 1) > 0 && strcmp(marked, ph_buf_cstr(&text)) == 0 &&
        faccessat(fd, PH_BACKUP_DATABASE, F_OK, 0) == 0 && faccessat(fd, PH_BACKUP_MARK, F_OK, 0) != 0 &&
        faccessat(fd, PH_RESTORED_MOVING, F_OK, 0) != 0;
    if (mark >= 0) {
        close(mark);
    }
    if (fd >= 0) {
        close(fd);
    }
    return is_unpacked;
}

/* The database goes last, so that the next run continues an interrupted removal. */
int ph_backup_discard_unpacked(const char *target, bool *out_is_discarded, struct ph_error *err)
{
    PH_LOCAL_BUF(replaced, SIZE_MAX);
    put_replaced(target, &replaced);
    *out_is_discarded = replaced.len > 0;
    if (!*out_is_discarded) {
        return PH_OK;
    }
    struct dirent **entries = NULL;
    const int count = scandir(target, &entries, is_content, NULL);
    int result = count < 0 ? fail_path(err, target) : PH_OK;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        struct ph_backup_path path;
        if (result == PH_OK && strcmp(name, PH_RESTORED_UNFINISHED) != 0 &&
            strcmp(name, PH_BACKUP_DATABASE) != 0) {
            result = ph_backup_join(&path, err, target, name);
            result = result == PH_OK ? ph_backup_remove_tree(path.text, err) : result;
        }
        free(entries[i]);
    }
    free((void *)entries);
    result = result == PH_OK ? ph_backup_sync_directory(target, err) : result;
    return result == PH_OK ? ph_backup_clear_target(target, err) : result;
}

int ph_backup_mark_finished(const char *target, struct ph_error *err)
{
    struct ph_backup_path path;
    int result = ph_backup_join(&path, err, target, PH_RESTORED_UNFINISHED);
    result = result == PH_OK ? ph_backup_remove_tree(path.text, err) : result;
    return result == PH_OK ? ph_backup_sync_directory(target, err) : result;
}
