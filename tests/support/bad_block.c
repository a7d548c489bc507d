/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a part of one file unreadable, by LD_PRELOAD. A read that touches the byte BAD_BLOCK_OFFSET of the file whose path ends
 * in BAD_BLOCK_FILE fails with EIO. With BAD_BLOCK_WRITES, such a write fails instead.
 */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_bad(int fd, off_t offset, size_t len, bool is_write)
{
    const char *name = getenv("BAD_BLOCK_FILE");
    const char *at = getenv("BAD_BLOCK_OFFSET");
    char link[32];
    char path[PATH_MAX] = "";
    if (name == NULL || at == NULL || is_write != (getenv("BAD_BLOCK_WRITES") != NULL)) {
        return false;
    }
    const off_t bad = strtoll(at, NULL, 10);
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const ssize_t end = readlink(link, path, sizeof path - 1);
    if (end < (ssize_t)strlen(name) || strcmp(path + end - strlen(name), name) != 0) {
        return false;
    }
    offset = offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset;
    errno = EIO;
    return offset <= bad && bad < offset + (off_t)len;
}

ssize_t read(int fd, void *buf, size_t nbytes)
{
    return is_bad(fd, -1, nbytes, false) ? -1 : syscall(SYS_read, fd, buf, nbytes);
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    return is_bad(fd, offset, nbytes, false) ? -1 : syscall(SYS_pread64, fd, buf, nbytes, offset);
}

ssize_t pread64(int fd, void *buf, size_t nbytes, off64_t offset)
{
    return pread(fd, buf, nbytes, offset);
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return is_bad(fd, -1, n, true) ? -1 : syscall(SYS_write, fd, buf, n);
}
