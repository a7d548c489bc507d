/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that adds up the bytes that a program allocates, apart from those of its shared libraries: SQLite's depend on
 * how rows are spread over pages. The sum is a 64-bit number in the file that ALLOCATED_FILE names.
 */
#include <fcntl.h>
#include <link.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *old, size_t size);

static atomic_ullong *allocated;
static uintptr_t code_start;
static size_t code_size;

/* The first object is the program. */
static int find_code(struct dl_phdr_info *info, size_t size, void *ctx)
{
    (void)size;
    (void)ctx;
    for (unsigned i = 0; i < info->dlpi_phnum; i++) {
        if (info->dlpi_phdr[i].p_type == PT_LOAD && (info->dlpi_phdr[i].p_flags & PF_X) != 0) {
            code_start = info->dlpi_addr + info->dlpi_phdr[i].p_vaddr;
            code_size = info->dlpi_phdr[i].p_memsz;
        }
    }
    return 1;
}

static void add(size_t size, const void *caller)
{
    if ((uintptr_t)caller - code_start < code_size) {
        *allocated += size;
    }
}

__attribute__((constructor)) static void map_file(void)
{
    const char *path = getenv("ALLOCATED_FILE");
    const int fd =
        path == NULL ? -1 : open(path, O_RDWR); /* the front process gets no path, and is not counted */
    allocated = mmap(NULL, sizeof *allocated, PROT_READ | PROT_WRITE,
                     MAP_SHARED | (path == NULL ? MAP_ANONYMOUS : 0), fd, 0);
    if (allocated == MAP_FAILED) {
        abort();
    }
    close(fd);
    dl_iterate_phdr(find_code, NULL);
}

void *malloc(size_t size)
{
    add(size, __builtin_return_address(0));
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    add(count * size, __builtin_return_address(0));
    return __libc_calloc(count, size);
}

void *realloc(void *old, size_t size)
{
    add(size, __builtin_return_address(0));
    return __libc_realloc(old, size);
}
