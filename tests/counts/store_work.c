/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that counts a process's work in the file STORE_WORK, which holds five 64-bit numbers. Threads that work
 * in the background are left out.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

enum { STATEMENTS, ROWS, STEPS, COMMITS, BYTES_SENT, COUNT };

static atomic_ullong *counts;

__attribute__((constructor)) static void map_counts(void)
{
    const char *path = getenv("STORE_WORK");
    const int fd =
        path == NULL
            ? -1
            : open(path, O_RDWR | O_CLOEXEC); /* the front process gets no path, and is not counted */
    counts = mmap(NULL, COUNT * sizeof *counts, PROT_READ | PROT_WRITE,
                  MAP_SHARED | (path == NULL ? MAP_ANONYMOUS : 0), fd, 0);
    if (counts == MAP_FAILED) {
        abort();
    }
    close(fd);
}

static int is_background(void)
{
    char name[16] = "";
    prctl(PR_GET_NAME, name);
    return strstr(name, "care") != NULL || strstr(name, "index") != NULL || strncmp(name, "ph-", 3) == 0;
}

int sqlite3_step(sqlite3_stmt *stmt)
{
    int (*step)(sqlite3_stmt *) = dlsym(RTLD_NEXT, "sqlite3_step");
    int (*is_busy)(sqlite3_stmt *) = dlsym(RTLD_NEXT, "sqlite3_stmt_busy");
    int (*status)(sqlite3_stmt *, int, int) = dlsym(RTLD_NEXT, "sqlite3_stmt_status");
    const char *(*text)(sqlite3_stmt *) = dlsym(RTLD_NEXT, "sqlite3_sql");
    const int is_first = !is_busy(stmt);
    const int result = step(stmt);
    const unsigned steps = (unsigned)status(stmt, SQLITE_STMTSTATUS_VM_STEP, 1);
    if (!is_background()) {
        counts[STATEMENTS] += (unsigned)is_first;
        counts[ROWS] += result == SQLITE_ROW;
        counts[STEPS] += steps;
        counts[COMMITS] += text(stmt) != NULL && strcmp(text(stmt), "BEGIN IMMEDIATE") == 0;
    }
    return result;
}

ssize_t send(int fd, const void *buf, size_t n, int flags)
{
    const ssize_t len = sendto(fd, buf, n, flags, NULL, 0);
    counts[BYTES_SENT] += len > 0 ? (size_t)len : 0;
    return len;
}
