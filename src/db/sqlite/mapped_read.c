/* SPDX-License-Identifier: Apache-2.0 */
/* The unix VFS reads a mapped page with one memcpy() and holds no lock, so the handler can jump out of it. */
#include "db/sqlite/mapped_read.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <sysexits.h>
#include <unistd.h>

static _Thread_local sigjmp_buf *volatile reading;
static struct sigaction previous;

/* The open WAL indexes, for the handler. The sandbox hides /proc/self/maps. */
enum { INDEXES_MAX = 16, REGIONS_MAX = 256 };
static struct index_file {
    atomic_int key; /* the descriptor plus one; 0: unused */
    char path[256];
    atomic_size_t region_bytes;
    atomic_uintptr_t regions[REGIONS_MAX];
} indexes[INDEXES_MAX];

static struct index_file *find_index(int fd)
{
    for (size_t i = 0; i < INDEXES_MAX; i++) {
        if (indexes[i].key == fd + 1) {
            return &indexes[i];
        }
    }
    return NULL;
}

/* SQLite uses an index in place, so it cannot continue after a fault. The next start builds a new one from the log. */
static void exit_if_in_index(struct index_file *index, uintptr_t address)
{
    static atomic_flag is_exiting = ATOMIC_FLAG_INIT;
    static char before[] = "posthouse: ";
    static char after[] = " was truncated or is unreadable, so this process ends: start it again\n";
    for (size_t i = 0; i < REGIONS_MAX; i++) {
        if (index->regions[i] != 0 && address - index->regions[i] < index->region_bytes) {
            while (atomic_flag_test_and_set(&is_exiting)) {
                /* another thread prints the line, and ends the process */
            }
            const struct iovec parts[] = {
                {before, sizeof before - 1}, {index->path, strlen(index->path)}, {after, sizeof after - 1}};
            (void)!writev(STDERR_FILENO, parts, sizeof parts / sizeof parts[0]);
            _exit(EX_TEMPFAIL); /* so that the caller of `deliver` keeps the mail */
        }
    }
}

static void on_bus_error(int number, siginfo_t *info, void *context)
{
    (void)context;
    const int is_fault = info->si_code > 0;
    if (is_fault && reading != NULL) {
        siglongjmp(*reading, 1);
    }
    for (size_t i = 0; is_fault && i < INDEXES_MAX; i++) {
        exit_if_in_index(&indexes[i], (uintptr_t)info->si_addr);
    }
    (void)sigaction(number, &previous, NULL); /* a fault repeats after the return */
    if (!is_fault) {
        (void)raise(number);
    }
}

static int open_file(const char *path, int flags, int mode)
{
    const int fd = open(path, flags, mode);
    const size_t len = strlen(path);
    for (size_t i = 0; fd >= 0 && len > 4 && strcmp(path + len - 4, "-shm") == 0 && i < INDEXES_MAX; i++) {
        struct index_file *index = &indexes[i];
        int unused = 0;
        if (atomic_compare_exchange_strong(&index->key, &unused, fd + 1)) {
            (void)snprintf(index->path, sizeof index->path, "%s",
                           path + (len < sizeof index->path ? 0 : len + 1 - sizeof index->path));
            break;
        }
    }
    return fd;
}

static int close_file(int fd)
{
    struct index_file *index = find_index(fd);
    if (index != NULL) {
        for (size_t i = 0; i < REGIONS_MAX; i++) {
            index->regions[i] = 0;
        }
        index->key = 0;
    }
    return close(fd);
}

/* Only a WAL index is mapped for writing. */
static void *map_file(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    void *mapping = mmap(address, size, protection, flags, fd, offset);
    if (mapping != MAP_FAILED && (protection & PROT_WRITE) != 0) {
        (void)mlock(mapping, size);
        struct index_file *index = find_index(fd);
        if (index != NULL && (size_t)offset / size < REGIONS_MAX) {
            index->region_bytes = size;
            index->regions[(size_t)offset / size] = (uintptr_t)mapping;
        }
    }
    return mapping;
}

void ph_mapped_read_install(void)
{
    /* With SA_NODEFER the jump has no signal mask to restore, which would cost each read a system call. */
    const struct sigaction action = {.sa_sigaction = on_bus_error, .sa_flags = SA_SIGINFO | SA_NODEFER};
    (void)sigaction(SIGBUS, &action, &previous);
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");
    (void)vfs->xSetSystemCall(vfs, "open", (sqlite3_syscall_ptr)open_file);
    (void)vfs->xSetSystemCall(vfs, "close", (sqlite3_syscall_ptr)close_file);
    (void)vfs->xSetSystemCall(vfs, "mmap", (sqlite3_syscall_ptr)map_file);
}

int ph_mapped_fetch(const sqlite3_io_methods *lower, sqlite3_file *file, sqlite3_int64 offset, int size,
                    void **out_page)
{
    void *page = NULL;
    const int rc = lower->xFetch(file, offset, size, &page);
    *out_page = NULL;
    return page != NULL ? lower->xUnfetch(file, offset, page) : rc;
}

int ph_mapped_read(const sqlite3_io_methods *lower, sqlite3_file *file, void *data, int size,
                   sqlite3_int64 offset)
{
    sigjmp_buf fault;
    if (sigsetjmp(fault, 0) != 0) {
        reading = NULL;
        errno = EIO;
        return SQLITE_IOERR_CORRUPTFS;
    }
    reading = &fault;
    const int rc = lower->xRead(file, data, size, offset);
    reading = NULL;
    return rc;
}
