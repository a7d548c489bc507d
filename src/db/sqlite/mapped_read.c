/* SPDX-License-Identifier: Apache-2.0 */
/* The unix VFS reads a mapped page with one memcpy() and holds no lock, so the handler can jump out of it. */
#include "db/sqlite/mapped_read.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stddef.h>
#include <sys/mman.h>

static _Thread_local sigjmp_buf *volatile reading;
static struct sigaction previous;

static void on_bus_error(int number, siginfo_t *info, void *context)
{
    (void)context;
    const int is_fault = info->si_code > 0;
    if (is_fault && reading != NULL) {
        siglongjmp(*reading, 1);
    }
    (void)sigaction(number, &previous, NULL); /* a fault repeats after the return */
    if (!is_fault) {
        (void)raise(number);
    }
}

/* Only a WAL index is mapped for writing. */
static void *map_file(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    void *mapping = mmap(address, size, protection, flags, fd, offset);
    if (mapping != MAP_FAILED && (protection & PROT_WRITE) != 0) {
        (void)mlock(mapping, size);
    }
    return mapping;
}

void ph_mapped_read_install(void)
{
    /* With SA_NODEFER the jump has no signal mask to restore, which would cost each read a system call. */
    const struct sigaction action = {.sa_sigaction = on_bus_error, .sa_flags = SA_SIGINFO | SA_NODEFER};
    (void)sigaction(SIGBUS, &action, &previous);
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");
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
