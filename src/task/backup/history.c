/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the history of a replaced store to that of a restored one. A line starts with its time, so two files are merged like sorted lists. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local.h"
#include "task/backup/backup-private.h"

struct lines {
    FILE *file;
    char *text;
    size_t size;
    bool has_line;
};

/* A line without its end was being written. */
static void next_line(struct lines *lines)
{
    const ssize_t len = lines->file == NULL ? -1 : getline(&lines->text, &lines->size, lines->file);
    lines->has_line = len > 0 && lines->text[len - 1] == '\n';
}

static void open_lines(struct lines *lines, const char *path)
{
    const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    lines->file = fd < 0 ? NULL : fdopen(fd, "r");
    next_line(lines);
}

static void close_lines(struct lines *lines)
{
    if (lines->file != NULL) {
        (void)fclose(lines->file);
    }
    free(lines->text);
}

/* Root writes with the rights of the owner of the data directory, whose server must be able to append. */
static struct ph_backup_owner enter_owner(const char *data_dir)
{
    struct stat info;
    const struct ph_backup_owner owner = geteuid() == 0 && stat(data_dir, &info) == 0
                                             ? (struct ph_backup_owner){info.st_uid, info.st_gid}
                                             : (struct ph_backup_owner){0};
    ph_backup_owner_enter(owner);
    return owner;
}

static void leave_owner(const struct ph_backup_owner *owner)
{
    ph_backup_owner_leave(*owner);
}

static int make_directory(const char *data_dir, const char *path, struct ph_error *err)
{
    PH_LOCAL(leave_owner) const struct ph_backup_owner owner = enter_owner(data_dir);
    return ph_backup_make_directory(path, err);
}

static int merge_day(const char *from, const char *data_dir, const char *to, const char *part,
                     struct ph_error *err)
{
    PH_LOCAL(close_lines) struct lines old = {0};
    PH_LOCAL(close_lines) struct lines own = {0};
    open_lines(&old, from);
    if (old.file == NULL) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", from);
    }
    PH_LOCAL(leave_owner) const struct ph_backup_owner owner = enter_owner(data_dir);
    open_lines(&own, to);
    const int fd = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    FILE *out = fd < 0 ? NULL : fdopen(fd, "w");
    while (out != NULL && (old.has_line || own.has_line)) {
        const int order = !own.has_line ? -1 : !old.has_line ? 1 : strcmp(old.text, own.text);
        fputs(order < 0 ? old.text : own.text, out);
        if (order <= 0) {
            next_line(&old);
        }
        if (order >= 0) {
            next_line(&own);
        }
    }
    const bool is_done =
        out != NULL && fflush(out) == 0 && ferror(out) == 0 && fsync(fd) == 0 && rename(part, to) == 0;
    const int result =
        is_done ? PH_OK : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", to);
    if (out != NULL) {
        (void)fclose(out);
    }
    return result == PH_OK && ferror(old.file) != 0
               ? ph_fail(err, PH_ECORRUPT, "%.180s cannot be read completely", from)
               : result;
}

static int add_day(const char *replaced, const char *target, const char *name, struct ph_error *err)
{
    struct ph_backup_path as;
    struct ph_backup_path from;
    struct ph_backup_path to;
    struct ph_backup_path part;
    PH_TRY(ph_backup_join(&as, err, "history", name));
    PH_TRY(ph_backup_join(&from, err, replaced, as.text));
    PH_TRY(ph_backup_join(&to, err, target, as.text));
    PH_TRY(ph_backup_join(&part, err, target, "history/merging"));
    return ph_backup_is_history(as.text) ? merge_day(from.text, target, to.text, part.text, err) : PH_OK;
}

int ph_backup_add_history(const char *replaced, const char *target, struct ph_error *err)
{
    struct ph_backup_path from;
    struct ph_backup_path to;
    struct dirent **entries = NULL;
    if (ph_backup_join(&from, err, replaced, "history") != PH_OK ||
        ph_backup_join(&to, err, target, "history") != PH_OK) {
        return err->code;
    }
    const int count = scandir(from.text, &entries, NULL, alphasort);
    if (count < 0) {
        return errno == ENOENT
                   ? PH_OK
                   : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", from.text);
    }
    int result = make_directory(target, to.text, err);
    for (int i = 0; i < count; i++) {
        const int added = add_day(replaced, target, entries[i]->d_name, result == PH_OK ? err : NULL);
        result = result == PH_OK ? added : result;
        free(entries[i]);
    }
    free((void *)entries);
    return result == PH_OK ? ph_backup_sync_directory(to.text, err) : result;
}
