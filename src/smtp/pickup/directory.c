/* SPDX-License-Identifier: Apache-2.0 */
#include "smtp/pickup/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/write_all.h"
#include "smtp/pickup/envelope.h"

enum { DIRECTORY_MODE = 03733, FILE_MODE = 0640, MODE_BITS = 07777 };

#define TEMPORARY_SUFFIX ".tmp"

enum ph_pickup_kind ph_pickup_kind_of(const char *name)
{
    if (strspn(name, "0123456789abcdef") != PH_PICKUP_NAME_LEN) {
        return PH_PICKUP_FOREIGN;
    }
    const char *suffix = name + PH_PICKUP_NAME_LEN;
    if (strcmp(suffix, TEMPORARY_SUFFIX) == 0) {
        return PH_PICKUP_TEMPORARY;
    }
    if (strcmp(suffix, PH_PICKUP_SET_ASIDE_SUFFIX) == 0) {
        return PH_PICKUP_SET_ASIDE;
    }
    return suffix[0] == '\0' ? PH_PICKUP_MESSAGE : PH_PICKUP_FOREIGN;
}

/* ---- Writing a file ---- */

static const char *new_name(struct ph_arena *arena)
{
    unsigned long long bits[2];
    ph_rand_fill(&ph_rand_system, bits, sizeof bits);
    return ph_arena_printf(arena, "%016llx%016llx%016llx", (unsigned long long)ph_real_us(&ph_clock_system),
                           bits[0], bits[1]);
}

static int fail_system(struct ph_error *err)
{
    return ph_fail(err, PH_EUNAVAILABLE, "%s", strerrordesc_np(errno));
}

static int write_piece(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    const int *fd = ctx;
    return ph_write_all(*fd, piece) ? PH_OK : fail_system(err);
}

static int write_content(int fd, const char *name, struct ph_local_submission *submission,
                         struct ph_error *err)
{
    struct ph_buf envelope = PH_BUF(PH_PICKUP_ENVELOPE_BYTES_MAX);
    ph_pickup_envelope_put(&envelope, name, &submission->envelope);
    int result = envelope.has_overflowed ? ph_fail(err, PH_ELIMIT, "too many recipients")
                                         : write_piece(&fd, ph_buf_view(&envelope), err);
    ph_buf_fini(&envelope);
    result = result == PH_OK ? ph_local_submission_copy_input(submission, 0, write_piece, &fd, err) : result;
    return result == PH_OK && (fchmod(fd, FILE_MODE) != 0 || fsync(fd) != 0) ? fail_system(err) : result;
}

/* Only root and the server's user can open the directory to sync it. For the others, a sync of the renamed file commits its name on
 * ext4, XFS and Btrfs. */
static bool sync_name(int directory_fd, int fd)
{
    const int readable_fd = openat(directory_fd, ".", O_RDONLY | O_CLOEXEC);
    if (readable_fd < 0) {
        return fsync(fd) == 0;
    }
    const bool is_synced = fsync(readable_fd) == 0;
    close(readable_fd);
    return is_synced;
}

/* REPLACED is NULL for a new message. */
static int write_file(int directory_fd, const char *replaced, struct ph_local_submission *submission,
                      struct ph_error *err)
{
    struct stat info;
    if (fstat(directory_fd, &info) != 0 || (info.st_mode & MODE_BITS) != DIRECTORY_MODE) {
        return ph_fail(err, PH_EUNAVAILABLE, "the directory must have mode %o", DIRECTORY_MODE);
    }
    const char *fresh = new_name(&submission->arena);
    const char *name = replaced != NULL ? replaced : fresh;
    const char *temporary = ph_arena_printf(&submission->arena, "%s" TEMPORARY_SUFFIX, fresh);
    const int fd = openat(directory_fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return fail_system(err);
    }
    int result = write_content(fd, name, submission, err);
    if (result == PH_OK &&
        (renameat(directory_fd, temporary, directory_fd, name) != 0 || !sync_name(directory_fd, fd))) {
        result = fail_system(err);
    }
    if (result != PH_OK) {
        (void)unlinkat(directory_fd, temporary, 0);
        (void)unlinkat(directory_fd, fresh, 0);
    }
    close(fd);
    return result;
}

int ph_pickup_file_write(const char *path, struct ph_local_submission *submission, struct ph_error *err)
{
    const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int result = fd < 0 ? fail_system(err) : write_file(fd, NULL, submission, err);
    if (fd >= 0) {
        close(fd);
    }
    return result == PH_OK
               ? PH_OK
               : ph_fail(err, result, "cannot keep the message in %.140s: %.70s", path, err->text);
}

int ph_pickup_file_replace(int directory_fd, const char *name, struct ph_local_submission *submission,
                           struct ph_error *err)
{
    const int result = write_file(directory_fd, name, submission, err);
    return result == PH_OK
               ? PH_OK
               : ph_fail(err, result, "cannot record which recipients have the message: %.140s", err->text);
}

/* ---- The directory ---- */

/* Under systemd, chown is forbidden even if it changes nothing. */
static bool set_owner_and_mode(int fd, uid_t uid, gid_t gid)
{
    struct stat info;
    return fstat(fd, &info) == 0 &&
           ((info.st_uid == uid && info.st_gid == gid) || fchown(fd, uid, gid) == 0) &&
           fchmod(fd, DIRECTORY_MODE) == 0;
}

int ph_pickup_directory_create(const char *path, uid_t uid, gid_t gid, struct ph_error *err)
{
    if (mkdir(path, 0700) != 0) {
        return errno == EEXIST ? PH_OK : ph_fail_errno(err, PH_EINVALID, errno, "cannot create %.160s", path);
    }
    int result = PH_OK;
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || !set_owner_and_mode(fd, uid, gid)) {
        result = ph_fail_errno(err, PH_EINVALID, errno, "cannot set the owner and mode of %.160s", path);
        (void)rmdir(path);
    }
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

int ph_pickup_directory_open(const char *path, uid_t uid, gid_t gid, int *out_fd, struct ph_error *err)
{
    struct stat info;
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return ph_fail_errno(err, errno == ENOENT ? PH_ENOTFOUND : PH_EDENIED, errno, "cannot open %.160s",
                             path);
    }
    if (fstat(fd, &info) != 0 || info.st_uid != uid || info.st_gid != gid ||
        (info.st_mode & MODE_BITS) != DIRECTORY_MODE) {
        close(fd);
        return ph_fail(err, PH_EINVALID, "%.160s must have owner %u, group %u and mode %o", path,
                       (unsigned)uid, (unsigned)gid, DIRECTORY_MODE);
    }
    /* A message that cannot be removed would be delivered repeatedly. */
    if (faccessat(fd, ".", W_OK, 0) != 0) {
        const int result = ph_fail_errno(err, PH_EINVALID, errno, "cannot write to %.160s", path);
        close(fd);
        return result;
    }
    *out_fd = fd;
    return PH_OK;
}

/* ---- Reading a file ---- */

/* A file with another group was created elsewhere, and one with another mode may have been written by a second user. */
static int check_file(int directory_fd, int fd, struct stat *out_info, struct ph_error *err)
{
    struct stat directory;
    if (fstat(directory_fd, &directory) != 0 || fstat(fd, out_info) != 0) {
        return fail_system(err);
    }
    if (!S_ISREG(out_info->st_mode) || out_info->st_nlink != 1) {
        return ph_fail(err, PH_EINVALID, "not a regular file with one link");
    }
    if (out_info->st_gid != directory.st_gid || (out_info->st_mode & MODE_BITS) != FILE_MODE) {
        return ph_fail(err, PH_EINVALID, "the file must have the directory's group and mode %04o", FILE_MODE);
    }
    return PH_OK;
}

static int read_envelope(int fd, const char *name, off_t size, struct ph_local_submission *submission,
                         struct ph_error *err)
{
    const size_t max = size < PH_PICKUP_ENVELOPE_BYTES_MAX ? (size_t)size : PH_PICKUP_ENVELOPE_BYTES_MAX;
    uint8_t *start = ph_arena_alloc(&submission->arena, max + 1);
    const ssize_t len = read(fd, start, max);
    if (len < 0) {
        return fail_system(err);
    }
    struct ph_bytes rest = ph_bytes_of(start, (size_t)len);
    const int result = ph_pickup_envelope_parse(&rest, name, &submission->arena, &submission->envelope, err);
    return result == PH_OK && lseek(fd, -(off_t)rest.len, SEEK_CUR) < 0 ? fail_system(err) : result;
}

int ph_pickup_file_open(int directory_fd, const char *name, struct ph_local_submission *submission,
                        int *out_fd, struct stat *out_info, struct ph_error *err)
{
    const int fd = openat(directory_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0) {
        const bool is_invalid = errno == ELOOP || errno == ENXIO || errno == EACCES;
        const int code = errno == ENOENT ? PH_ENOTFOUND : PH_EUNAVAILABLE;
        return ph_fail_errno(err, is_invalid ? PH_EINVALID : code, errno, "cannot open the file");
    }
    int result = check_file(directory_fd, fd, out_info, err);
    result = result == PH_OK ? read_envelope(fd, name, out_info->st_size, submission, err) : result;
    if (result == PH_OK && submission->envelope.is_rewritten && out_info->st_uid != geteuid()) {
        result = ph_fail(err, PH_EINVALID, "only the server may name the caller of a file");
    }
    if (result != PH_OK) {
        close(fd);
        return result;
    }
    *out_fd = fd;
    return PH_OK;
}
