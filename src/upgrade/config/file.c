/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The copy and the new file are each written under one temporary name, synced and renamed, the copy first. After a kill or a failed
 * write, each name therefore has a whole text, and the next run reuses the temporary name.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/local.h"
#include "base/text/small_file.h"
#include "base/write_all.h"
#include "upgrade/config.h"

enum { COPIES_MAX = 1000, ATTRIBUTE_MAX_BYTES = 4096 };

struct target {
    char path[PATH_MAX]; /* without symbolic links */
    char directory[PATH_MAX];
    struct stat info;
};

static int fail(struct ph_error *err, const char *action, const char *path)
{
    return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot %s %.160s", action, path);
}

static int find_target(const char *path, struct target *out_target, struct ph_error *err)
{
    char *real = out_target->path;
    if (realpath(path, real) == NULL || stat(real, &out_target->info) != 0) {
        return fail(err, "find", path);
    }
    (void)snprintf(out_target->directory, PATH_MAX, "%.*s", (int)(strrchr(real, '/') - real) + 1, real);
    return PH_OK;
}

static const char *obstacle_of(const struct target *target)
{
    struct statx more = {0};
    (void)statx(AT_FDCWD, target->path, 0, 0, &more);
    if (!S_ISREG(target->info.st_mode)) {
        return "not a regular file";
    }
    if ((more.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
        return "a mount point";
    }
    if ((more.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)) != 0) {
        return "immutable";
    }
    if (faccessat(AT_FDCWD, target->directory, W_OK, AT_EACCESS) != 0) {
        return "in a read-only directory";
    }
    const gid_t group = target->info.st_gid;
    const bool is_owner =
        target->info.st_uid == geteuid() && (group == getegid() || group_member(group) != 0);
    return geteuid() == 0 || is_owner ? NULL : "owned by another user or group";
}

int ph_upgrade_config_check_writable(const struct ph_upgrade_config *config, struct ph_error *err)
{
    if (!config->differs) {
        return PH_OK;
    }
    struct target target = {0};
    PH_TRY(find_target(config->path, &target, err));
    const char *obstacle = obstacle_of(&target);
    return obstacle == NULL
               ? PH_OK
               : ph_fail(err, PH_EDENIED,
                         "cannot replace %.80s, which is %s: install the text that `posthouse schema upgrade "
                         "--dry-run` prints, with its comments, and try again",
                         config->path, obstacle);
}

/* Also removes an ACL that the new file has inherited from its directory. */
static bool copy_access(const struct target *target, int fd)
{
    static const char acl[] = "system.posix_acl_access";
    static const char label[] = "security.selinux";
    char value[ATTRIBUTE_MAX_BYTES];
    if (fchown(fd, target->info.st_uid, target->info.st_gid) != 0) {
        return false;
    }
    ssize_t len = getxattr(target->path, label, value, sizeof value);
    if (len > 0) {
        (void)fsetxattr(fd, label, value, (size_t)len, 0); /* a file system may have one label for all */
    }
    len = getxattr(target->path, acl, value, sizeof value);
    if (len <= 0) {
        (void)fremovexattr(fd, acl);
    }
    return (len <= 0 || fsetxattr(fd, acl, value, (size_t)len, 0) == 0) &&
           fchmod(fd, target->info.st_mode & ACCESSPERMS) == 0;
}

static void close_local(const int *fd)
{
    if (*fd >= 0) {
        (void)close(*fd);
    }
}

static int install(const struct target *target, const char *path, struct ph_bytes text,
                   struct ph_arena *arena, struct ph_error *err)
{
    const char *temporary = ph_arena_printf(arena, "%s.upgrading", target->path);
    (void)unlink(temporary);
    PH_LOCAL(close_local) const int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || !ph_write_all(fd, text) || !copy_access(target, fd) || fsync(fd) != 0 ||
        rename(temporary, path) != 0) {
        const int result = fail(err, "write", path);
        (void)unlink(temporary);
        return result;
    }
    PH_LOCAL(close_local) const int directory = open(target->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return directory >= 0 && fsync(directory) == 0 ? PH_OK : fail(err, "sync", target->directory);
}

static bool has_text(const char *path, const struct ph_buf *expected)
{
    const struct ph_small_file file = {.path = path, .max_bytes = expected->len, .form = PH_TEXT_RAW};
    PH_LOCAL_BUF(text, SIZE_MAX);
    return ph_small_file_read(&file, &text, &(struct ph_error){0}) == PH_OK &&
           ph_bytes_eq(ph_buf_view(&text), ph_buf_view(expected));
}

static int keep_copy(const struct target *target, const struct ph_buf *text, struct ph_arena *arena,
                     const char **out_path, struct ph_error *err)
{
    for (unsigned number = 1; number <= COPIES_MAX; number++) {
        *out_path = number == 1 ? ph_arena_printf(arena, "%s.before-upgrade", target->path)
                                : ph_arena_printf(arena, "%s.before-upgrade.%u", target->path, number);
        struct stat info;
        if (lstat(*out_path, &info) != 0) {
            return errno == ENOENT ? install(target, *out_path, ph_buf_view(text), arena, err)
                                   : fail(err, "write", *out_path);
        }
        if (S_ISREG(info.st_mode) && has_text(*out_path, text)) {
            return PH_OK;
        }
    }
    return ph_fail(err, PH_ECONFLICT, "too many copies: remove some of %.160s.before-upgrade.*",
                   target->path);
}

int ph_upgrade_config_write(const struct ph_upgrade_config *config, const struct ph_upgrade_report *report,
                            struct ph_error *err)
{
    if (!config->differs || report->is_dry_run) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct target target = {0};
    const char *copy = NULL;
    PH_TRY(ph_upgrade_config_check_writable(config, err));
    PH_TRY(find_target(config->path, &target, err));
    if (!has_text(target.path, &config->old_text)) {
        return ph_fail(err, PH_ECONFLICT, "%.160s has changed during the upgrade; try again", config->path);
    }
    PH_TRY(keep_copy(&target, &config->old_text, &arena, &copy, err));
    PH_TRY(install(&target, target.path, ph_buf_view(&config->text), &arena, err));
    ph_upgrade_say(report, "converted %s; the old file is %s", config->path, copy);
    return PH_OK;
}
