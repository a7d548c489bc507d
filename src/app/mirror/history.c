/* SPDX-License-Identifier: Apache-2.0 */
#include "app/mirror/history.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/day_files.h"
#include "base/local.h"
#include "base/write_all.h"

enum { PIECE_BYTES = 1 << 20 };

/* Names come from the other side, so nothing else may become a path. */
static bool is_day_file(struct ph_bytes name)
{
    const struct ph_bytes pattern = PH_BYTES("0000-00-00.jsonl");
    bool matches = name.len == pattern.len;
    for (size_t i = 0; matches && i < name.len; i++) {
        matches =
            pattern.ptr[i] == '0' ? name.ptr[i] >= '0' && name.ptr[i] <= '9' : name.ptr[i] == pattern.ptr[i];
    }
    return matches;
}

/* An empty NAME gives the directory. */
static const char *path_of(const struct ph_admin *admin, struct ph_bytes name, char out_path[PATH_MAX])
{
    (void)snprintf(out_path, PATH_MAX, "%s/history/%.*s", admin->data_dir, (int)name.len,
                   (const char *)name.ptr);
    return out_path;
}

static int fail_file(const char *path, struct ph_error *err)
{
    return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", path);
}

static int fail_name(struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID, "expected the name of a history file");
}

int ph_mirror_history_list(const struct ph_admin *admin, struct ph_buf *out, struct ph_error *err)
{
    char path[PATH_MAX];
    DIR *directory = opendir(path_of(admin, PH_BYTES(""), path));
    if (directory == NULL) {
        return errno == ENOENT ? PH_OK : fail_file(path, err);
    }
    for (const struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory)) {
        struct stat info;
        const struct ph_bytes name = ph_bytes_str(entry->d_name);
        if (is_day_file(name) && fstatat(dirfd(directory), entry->d_name, &info, 0) == 0) {
            ph_flat_row_put(out, ph_text(name), ph_i64(info.st_size));
        }
    }
    closedir(directory);
    return PH_OK;
}

int ph_mirror_history_read(const struct ph_admin *admin, struct ph_bytes name, int64_t offset,
                           struct ph_buf *out, struct ph_error *err)
{
    char path[PATH_MAX];
    if (!is_day_file(name)) {
        return fail_name(err);
    }
    const int fd = open(path_of(admin, name, path), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? PH_OK : fail_file(path, err); /* it has expired since it was listed */
    }
    uint8_t *space = ph_buf_reserve(out, PIECE_BYTES);
    const ssize_t got = space == NULL ? -1 : pread(fd, space, PIECE_BYTES, offset);
    const int result = got < 0 ? fail_file(path, err) : PH_OK;
    out->len += got < 0 ? 0 : (size_t)got;
    close(fd);
    return result;
}

static int append(const char *path, struct ph_bytes piece, struct ph_error *err)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0600);
    const int result = fd >= 0 && ph_write_all(fd, piece) ? PH_OK : fail_file(path, err);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

static int copy_file(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_bytes name,
                     int64_t size, struct ph_error *err)
{
    char path[PATH_MAX];
    struct stat info;
    PH_LOCAL_BUF(piece, PIECE_BYTES);
    int result = PH_OK;
    int64_t offset = stat(path_of(admin, name, path), &info) == 0 ? info.st_size : 0;
    for (bool has_more = true; result == PH_OK && has_more && offset < size; offset += (int64_t)piece.len) {
        ph_buf_clear(&piece);
        result = ph_mirror_link_ask(link, PH_MIRROR_HISTORY, offset, name, &piece, err);
        piece.len = (int64_t)piece.len < size - offset ? piece.len : (size_t)(size - offset);
        has_more = piece.len > 0;
        result = result == PH_OK && has_more ? append(path, ph_buf_view(&piece), err) : result;
    }
    return result;
}

/* Calls copy_file for each file of LIST that has not expired. Without LINK, it removes the others instead. */
static int visit(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_bytes list,
                 struct ph_error *err)
{
    char oldest[PH_DAY_FILE_NAME_MAX];
    char path[PATH_MAX];
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows files = {0};
    const unsigned days = admin->history_days;
    if (days == 0) { /* a reload has just turned the history off */
        return PH_OK;
    }
    ph_day_file_name(admin->clock, days - 1, oldest);
    PH_TRY(ph_flat_rows_index(&files, list, PH_MIRROR_HISTORY_TYPES, 1, err));
    for (size_t i = 0; i < files.list.count; i++) {
        const struct ph_flat_row file = ph_flat_rows_at(&files, i);
        const struct ph_bytes name = file.at[0].bytes;
        const bool is_expired = is_day_file(name) && memcmp(name.ptr, oldest, name.len) < 0;
        if (!is_day_file(name)) {
            return fail_name(err);
        } else if (link != NULL && !is_expired) {
            PH_TRY(copy_file(admin, link, name, file.at[1].i64, err));
        } else if (link == NULL && is_expired) {
            (void)unlink(path_of(admin, name, path));
        }
    }
    return PH_OK;
}

int ph_mirror_history_copy(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_bytes list,
                           struct ph_error *err)
{
    char path[PATH_MAX];
    struct ph_buf own = PH_BUF(SIZE_MAX);
    if (admin->history_days == 0) {
        return PH_OK;
    }
    (void)mkdir(path_of(admin, PH_BYTES(""), path), 0700); /* creating a file reports a failure */
    int result = ph_mirror_history_list(admin, &own, err);
    result = result == PH_OK ? visit(admin, NULL, ph_buf_view(&own), err) : result;
    ph_buf_fini(&own);
    return result == PH_OK ? visit(admin, link, list, err) : result;
}
