/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A database file is the default VFS's own object, with six methods replaced and our state appended.
 */
#include "db/sqlite/guard_vfs.h"

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

#include <sqlite3.h>

#include "db/sqlite/mapped_read.h"
#include "db/sqlite/overwrite_watch.h"
#include "db/sqlite/reset_guard.h"

enum { UNSYNCED_BYTES_MAX = 2 << 20 };
enum { WRITE_LOCK = 0, READ_LOCK_0 = 3 }; /* of the WAL index */

struct state {
    struct ph_reset_guard guard;
    struct ph_overwrite_watch *watch; /* may be NULL */
    int unsynced_bytes;               /* at most */
};

static const char vfs_name[] = "posthouse-guard";

static sqlite3_vfs *lower;

/* Both tables are set once, under the lock, when the first database is opened. */
static pthread_mutex_t methods_lock = PTHREAD_MUTEX_INITIALIZER;
static const sqlite3_io_methods *lower_methods;
static sqlite3_io_methods methods;

static size_t lower_size(void)
{
    size_t align = _Alignof(struct state);
    return ((size_t)lower->szOsFile + align - 1) / align * align;
}

static struct state *state_of(sqlite3_file *file)
{
    return (struct state *)(void *)((char *)file + lower_size());
}

static struct ph_reset_guard *guard_of(sqlite3_file *file)
{
    return &state_of(file)->guard;
}

static int do_read(sqlite3_file *file, void *data, int size, sqlite3_int64 offset)
{
    return ph_mapped_read(lower_methods, file, data, size, offset);
}

static int do_fetch(sqlite3_file *file, sqlite3_int64 offset, int size, void **out_page)
{
    return ph_mapped_fetch(lower_methods, file, offset, size, out_page);
}

static int do_write(sqlite3_file *file, const void *data, int size, sqlite3_int64 offset)
{
    struct state *state = state_of(file);
    const int rc = lower_methods->xWrite(file, data, size, offset);
    state->unsynced_bytes += rc == SQLITE_OK ? size : 0;
    if (state->unsynced_bytes < UNSYNCED_BYTES_MAX) {
        return rc;
    }
    state->unsynced_bytes = 0;
    return lower_methods->xSync(file, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
}

static int do_shm_lock(sqlite3_file *file, int first, int count, int flags)
{
    struct ph_reset_guard *guard = guard_of(file);
    struct ph_overwrite_watch *watch = (flags & SQLITE_SHM_EXCLUSIVE) != 0 ? state_of(file)->watch : NULL;
    const bool is_release = (flags & SQLITE_SHM_UNLOCK) != 0;
    const bool is_commit = watch != NULL && first == WRITE_LOCK;
    /* These locks enclose the copying of frames, and a reset (reset_guard.c). */
    const bool is_checkpoint = watch != NULL && (first == READ_LOCK_0 || (first > READ_LOCK_0 && count > 1));
    if (is_release && is_commit) {
        ph_overwrite_watch_note_commit(watch);
    } else if (is_release && is_checkpoint) {
        ph_overwrite_watch_end(watch);
    }
    const int rc = ph_reset_guard_lock(guard, lower_methods->xShmLock, file, first, count, flags);
    if (rc == SQLITE_OK && !is_release &&
        ((is_commit && !ph_overwrite_watch_may_commit(watch)) ||
         (is_checkpoint && ph_overwrite_watch_begin(watch, NULL) != PH_OK))) {
        (void)ph_reset_guard_lock(guard, lower_methods->xShmLock, file, first, count,
                                  SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
        return SQLITE_IOERR_DATA;
    }
    return rc;
}

static int do_shm_map(sqlite3_file *file, int region, int size, int extend, void volatile **out_region)
{
    int rc = lower_methods->xShmMap(file, region, size, extend, out_region);
    if (region == 0 && (rc & 0xFF) == SQLITE_OK) {
        guard_of(file)->index = *out_region;
    }
    return rc;
}

static int do_shm_unmap(sqlite3_file *file, int is_deleted)
{
    *guard_of(file) = (struct ph_reset_guard){0};
    return lower_methods->xShmUnmap(file, is_deleted);
}

/* SQLite would delete the log of an empty database, although it holds the last commits. */
static bool is_emptied(const char *name)
{
    struct stat info;
    return stat(name, &info) == 0 && info.st_size == 0 && stat(sqlite3_filename_wal(name), &info) == 0 &&
           info.st_size > 0;
}

static int do_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out_flags)
{
    (void)vfs;
    if ((flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_CREATE)) == SQLITE_OPEN_MAIN_DB && name != NULL &&
        is_emptied(name)) {
        file->pMethods = NULL;
        return SQLITE_CORRUPT;
    }
    int rc = lower->xOpen(lower, name, file, flags, out_flags);
    bool has_index = rc == SQLITE_OK && (flags & SQLITE_OPEN_MAIN_DB) != 0 && name != NULL &&
                     file->pMethods != NULL && file->pMethods->iVersion >= 2;
    if (!has_index) {
        return rc;
    }
    pthread_mutex_lock(&methods_lock);
    if (lower_methods == NULL) {
        lower_methods = file->pMethods;
        methods = *lower_methods;
        methods.xRead = do_read;
        methods.xFetch = do_fetch;
        methods.xWrite = do_write;
        methods.xShmLock = do_shm_lock;
        methods.xShmMap = do_shm_map;
        methods.xShmUnmap = do_shm_unmap;
    }
    if (file->pMethods == lower_methods) {
        *state_of(file) = (struct state){0};
        file->pMethods = &methods;
    }
    pthread_mutex_unlock(&methods_lock);
    return rc;
}

static void register_vfs(void)
{
    static sqlite3_vfs vfs;
    ph_mapped_read_install();
    lower = sqlite3_vfs_find(NULL);
    vfs = *lower;
    vfs.zName = vfs_name;
    vfs.szOsFile = (int)(lower_size() + sizeof(struct state));
    vfs.xOpen = do_open;
    vfs.pNext = NULL;
    sqlite3_vfs_register(&vfs, 0);
}

const char *ph_guard_vfs(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, register_vfs);
    return vfs_name;
}

static struct state *state_of_connection(sqlite3 *handle)
{
    sqlite3_file *file = NULL;
    (void)sqlite3_file_control(handle, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&file);
    return file != NULL && file->pMethods == &methods ? state_of(file) : NULL;
}

void ph_guard_vfs_watch(sqlite3 *handle, struct ph_overwrite_watch *watch)
{
    struct state *state = state_of_connection(handle);
    if (state != NULL) {
        state->watch = watch;
    }
}

const volatile uint32_t *ph_guard_vfs_index(sqlite3 *handle)
{
    const struct state *state = state_of_connection(handle);
    return state == NULL ? NULL : state->guard.index;
}
