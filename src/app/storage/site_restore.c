/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a site's files. Root does this with paths from a directory that the server could write to, so each path is walked
 * one component at a time without following links, and no file becomes executable.
 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/storage/site_files-private.h"
#include "auth/auth.h"
#include "base/local.h"
#include "base/mem.h"

enum { FILE_MODE_MASK = 0666, DIRECTORY_MODE_MASK = 0755 };

struct pass {
    const json_t *site;
    const struct ph_site_restore_options *options;
    const char *root; /* "" for the system's */
    bool is_writing;
    bool is_reporting;
    struct ph_error *err;
};

struct attributes {
    mode_t mode;
    uid_t uid; /* -1: unchanged, like gid */
    gid_t gid;
};

static int fail_path(const struct pass *pass, const char *path)
{
    const int code = errno == ENOSPC || errno == EDQUOT ? PH_EFULL : PH_EDENIED;
    return ph_fail_errno(pass->err, code, errno, "cannot restore %.80s%.100s", pass->root, path);
}

static bool decode(const json_t *entry, struct ph_buf *out)
{
    const json_t *content = json_object_get(entry, "content");
    return json_is_string(content) &&
           ph_base64_decode(ph_bytes_str(json_string_value(content)), out) == PH_OK && !out->has_overflowed;
}

static bool is_config(const json_t *entry)
{
    const char *key = json_string_value(json_object_get(entry, "key"));
    return key != NULL && key[0] == '\0';
}

bool ph_site_files_config(const json_t *site, struct ph_buf *out)
{
    const json_t *files = json_object_get(site, "files");
    for (size_t i = 0; i < json_array_size(files); i++) {
        if (is_config(json_array_get(files, i))) {
            return decode(json_array_get(files, i), out);
        }
    }
    return false;
}

void ph_site_files_set_config(json_t *site, struct ph_bytes content)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf text = PH_BUF(SIZE_MAX);
    const json_t *files = json_object_get(site, "files");
    ph_base64_encode(content, &text);
    for (size_t i = 0; i < json_array_size(files); i++) {
        if (is_config(json_array_get(files, i))) {
            json_object_set_new(json_array_get(files, i), "content", json_string(ph_buf_cstr(&text)));
        }
    }
}

/* ---- Owners and modes ---- */

/* Reads the attributes of ENTRY, which may be NULL for a directory. Below a root, files belong to the caller. */
static int read_attributes(const struct pass *pass, const json_t *entry, const char *path,
                           struct attributes *out)
{
    const json_t *owner = json_object_get(entry, "owner");
    const json_t *group = json_object_get(entry, "group");
    out->mode =
        entry == NULL ? DIRECTORY_MODE_MASK : (mode_t)json_integer_value(json_object_get(entry, "mode"));
    out->uid = (uid_t)-1;
    out->gid = (gid_t)-1;
    if (geteuid() != 0 || pass->options->root != NULL) {
        return PH_OK;
    }
    char space[PH_SITE_ACCOUNT_BYTES];
    struct passwd user_entry;
    struct group group_entry;
    struct passwd *found_user = NULL;
    struct group *found_group = NULL;
    if (json_is_string(owner)) {
        (void)getpwnam_r(json_string_value(owner), &user_entry, space, sizeof space, &found_user);
    }
    if (json_is_string(group)) {
        (void)getgrnam_r(json_string_value(group), &group_entry, space, sizeof space, &found_group);
    }
    const bool lacks_user = json_is_string(owner) && found_user == NULL;
    if (lacks_user || (json_is_string(group) && found_group == NULL)) {
        return ph_fail(pass->err, PH_EDENIED,
                       "%.120s belongs to the %s %.32s, which this machine lacks: create it", path,
                       lacks_user ? "user" : "group", json_string_value(lacks_user ? owner : group));
    }
    out->uid = found_user != NULL ? found_user->pw_uid : (uid_t)json_integer_value(owner);
    out->gid = found_group != NULL ? found_group->gr_gid : (gid_t)json_integer_value(group);
    return PH_OK;
}

/* ---- Directories ---- */

/* Replaces *FD with its subdirectory NAME, whose whole path is PATH. A missing one is created, or sets *FD to -1 in a dry run. */
static int enter(const struct pass *pass, int *fd, const char *path, const char *name)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    struct stat info;
    struct attributes attributes = {0};
    const bool exists = *fd >= 0 && fstatat(*fd, name, &info, AT_SYMLINK_NOFOLLOW) == 0;
    if (exists && S_ISLNK(info.st_mode)) {
        return ph_fail(pass->err, PH_EDENIED,
                       "%.80s%.100s is a symbolic link, which a restore does not follow", pass->root, path);
    }
    if (!exists && *fd >= 0 && (errno != ENOENT || faccessat(*fd, ".", W_OK, AT_EACCESS) != 0)) {
        return fail_path(pass, path);
    }
    const json_t *entry = json_object_get(json_object_get(pass->site, "directories"), path);
    int result = exists ? PH_OK : read_attributes(pass, entry, path, &attributes);
    int inner = -1;
    if (exists) {
        inner = openat(*fd, name, flags | O_PATH);
        result = inner < 0 ? fail_path(pass, path) : PH_OK;
    } else if (result == PH_OK && pass->is_writing) {
        inner = mkdirat(*fd, name, 0700) == 0 ? openat(*fd, name, flags) : -1;
        if (inner < 0 || fchown(inner, attributes.uid, attributes.gid) != 0 ||
            fchmod(inner, (attributes.mode & DIRECTORY_MODE_MASK) | S_IRWXU) != 0 || fsync(inner) != 0) {
            result = fail_path(pass, path);
        }
    }
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = inner;
    return result;
}

/* Opens the directory that the first LEN bytes of PATH name. The caller closes *OUT_FD unless it is -1. */
static int walk(const struct pass *pass, const char *path, size_t len, int *out_fd)
{
    *out_fd = open(pass->root[0] == '\0' ? "/" : pass->root, O_PATH | O_DIRECTORY | O_CLOEXEC);
    PH_TRY(*out_fd < 0 && (pass->is_writing || errno != ENOENT) ? fail_path(pass, "") : PH_OK);
    for (size_t at = 0; at < len;) {
        const size_t end = at + 1 + strcspn(path + at + 1, "/");
        PH_LOCAL_HEAP char *part = ph_bytes_dup(ph_bytes_of(path, end));
        PH_TRY(enter(pass, out_fd, part, part + at + 1));
        at = end;
    }
    return PH_OK;
}

/* ---- Files ---- */

/* Reports whether PATH is a link to a non-empty file. Another program, such as certbot, maintains that file. */
static bool is_working_link(const char *path, const struct stat *info)
{
    struct stat target;
    return S_ISLNK(info->st_mode) && stat(path, &target) == 0 && S_ISREG(target.st_mode) &&
           target.st_size > 0;
}

/* The configuration replaces even a working link, because it names the data directory that the store returns to. */
static enum ph_site_file_outcome outcome_for(const struct pass *pass, const json_t *entry, const char *whole,
                                             struct ph_bytes content)
{
    struct stat info;
    if (lstat(whole, &info) != 0) {
        return errno == EACCES ? PH_SITE_FILE_KEPT : PH_SITE_FILE_WRITTEN;
    }
    struct ph_buf present = PH_BUF(PH_SITE_FILE_BYTES_MAX);
    const bool is_same =
        ph_site_read_file(whole, &present) == 0 && ph_bytes_eq(ph_buf_view(&present), content);
    ph_buf_wipe(&present);
    if (is_same) {
        return PH_SITE_FILE_SAME;
    }
    if (!is_config(entry) && is_working_link(whole, &info)) {
        return PH_SITE_FILE_KEPT;
    }
    return pass->options->replaces && (S_ISREG(info.st_mode) || S_ISLNK(info.st_mode)) ? PH_SITE_FILE_REPLACED
                                                                                       : PH_SITE_FILE_KEPT;
}

/* Renames NAME to NAME.before-restore, with a number if that exists too. */
static bool keep_previous(int directory, const char *name)
{
    char kept[NAME_MAX + 32];
    struct stat info;
    (void)snprintf(kept, sizeof kept, "%s.before-restore", name);
    for (unsigned number = 2; fstatat(directory, kept, &info, AT_SYMLINK_NOFOLLOW) == 0; number++) {
        (void)snprintf(kept, sizeof kept, "%s.before-restore.%u", name, number);
    }
    return renameat(directory, name, directory, kept) == 0;
}

/* Sets errno if it fails. */
static bool write_file(int directory, const char *name, struct ph_bytes content,
                       const struct attributes *attributes, bool replaces)
{
    static const char part[] = ".posthouse-restore";
    (void)unlinkat(directory, part, 0);
    const int fd = openat(directory, part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    const int listing = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    errno = ENOSPC; /* for a short write */
    const bool is_written = write(fd, content.ptr, content.len) == (ssize_t)content.len &&
                            fchown(fd, attributes->uid, attributes->gid) == 0 &&
                            fchmod(fd, attributes->mode & FILE_MODE_MASK) == 0 && fsync(fd) == 0 &&
                            (!replaces || keep_previous(directory, name)) &&
                            renameat(directory, part, directory, name) == 0 && fsync(listing) == 0;
    const int errnum = errno;
    (void)unlinkat(directory, part, 0);
    close(fd);
    if (listing >= 0) {
        close(listing);
    }
    errno = errnum;
    return is_written;
}

static int place(const struct pass *pass, const json_t *entry, const char *path, struct ph_bytes content,
                 bool replaces)
{
    const char *name = strrchr(path, '/') + 1;
    struct attributes attributes = {0};
    int directory = -1;
    int result = read_attributes(pass, entry, path, &attributes);
    result = result == PH_OK ? walk(pass, path, (size_t)(name - 1 - path), &directory) : result;
    if (result == PH_OK && directory >= 0 &&
        !(pass->is_writing ? write_file(directory, name, content, &attributes, replaces)
                           : faccessat(directory, ".", W_OK, AT_EACCESS) == 0)) {
        result = fail_path(pass, path);
    }
    if (directory >= 0) {
        close(directory);
    }
    return result;
}

/* The operator has chosen PATH, so links above it are resolved. The caller frees the result. */
static char *resolve_parent(const char *path)
{
    char *plain = ph_site_plain_path(path);
    char *slash = strrchr(plain, '/');
    if (slash == NULL || slash == plain) {
        return plain;
    }
    *slash = '\0';
    char *parent = realpath(plain, NULL);
    char whole[2 * PATH_MAX];
    (void)snprintf(whole, sizeof whole, "%s/%s", parent == NULL ? plain : parent, slash + 1);
    free(parent);
    free(plain);
    return ph_strdup(whole);
}

static int restore_file(const struct pass *pass, const json_t *entry, size_t index)
{
    const struct ph_site_restore_options *options = pass->options;
    PH_LOCAL_HEAP char *chosen =
        is_config(entry) && options->config_path != NULL ? resolve_parent(options->config_path) : NULL;
    const char *path = chosen != NULL ? chosen : json_string_value(json_object_get(entry, "path"));
    PH_LOCAL(ph_buf_wipe) struct ph_buf content = PH_BUF(PH_SITE_FILE_BYTES_MAX);
    if (path == NULL || !ph_site_is_plain_path(path) || !json_is_integer(json_object_get(entry, "mode")) ||
        !decode(entry, &content)) {
        return ph_fail(pass->err, PH_ECORRUPT, "site.json: file %zu has an invalid path, mode or content",
                       index + 1);
    } else {
        char whole[2 * PATH_MAX];
        (void)snprintf(whole, sizeof whole, "%s%s", pass->root, path);
        const enum ph_site_file_outcome outcome = outcome_for(pass, entry, whole, ph_buf_view(&content));
        if (outcome == PH_SITE_FILE_WRITTEN || outcome == PH_SITE_FILE_REPLACED) {
            PH_TRY(place(pass, entry, path, ph_buf_view(&content), outcome == PH_SITE_FILE_REPLACED));
        }
        if (pass->is_reporting && options->report != NULL) {
            options->report(options->ctx, whole, outcome);
        }
    }
    return PH_OK;
}

/* Creates a directory that the configuration names, because it may have no files. */
static int restore_directory(const struct pass *pass, const char *path)
{
    if (!ph_site_is_plain_path(path)) {
        return ph_fail(pass->err, PH_ECORRUPT, "site.json: a directory has an invalid path");
    }
    int fd = -1;
    const int result =
        pass->options->root == NULL && access(path, F_OK) == 0 ? PH_OK : walk(pass, path, strlen(path), &fd);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

static int run(const struct pass *pass)
{
    const json_t *files = json_object_get(pass->site, "files");
    int result =
        json_is_array(files) ? PH_OK : ph_fail(pass->err, PH_ECORRUPT, "site.json has no list of files");
    for (size_t i = 0; i < json_array_size(files) && result == PH_OK; i++) {
        const json_t *entry = json_array_get(files, i);
        result = pass->options->skips_config && is_config(entry) ? PH_OK : restore_file(pass, entry, i);
    }
    json_t *directories = json_object_get(pass->site, "directories");
    const char *path = NULL;
    const json_t *entry = NULL;
    json_object_foreach(directories, path, entry)
    {
        if (result == PH_OK && json_object_get(entry, "key") != NULL) {
            result = restore_directory(pass, path);
        }
    }
    return result;
}

int ph_site_files_restore(const json_t *site, const struct ph_site_restore_options *options,
                          struct ph_error *err)
{
    struct pass pass = {
        .site = site, .options = options, .root = options->root == NULL ? "" : options->root, .err = err};
    PH_TRY(run(&pass));
    pass.is_writing = !options->is_dry_run;
    pass.is_reporting = true;
    return run(&pass);
}
