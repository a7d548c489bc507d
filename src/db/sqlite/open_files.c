/* SPDX-License-Identifier: Apache-2.0 */
/* An inode number is not reused while its file is open, so the device and the inode identify it. */
#include "db/sqlite/open_files.h"

#include <errno.h>

#include "base/local.h"
#include "db/sqlite/damage.h"
#include "db/sqlite/engine.h"
#include "db/sqlite/guard_vfs.h"
#include "db/sqlite/overwrite_watch.h"

int ph_open_file_check(const char *path, const struct stat *opened, struct ph_error *err)
{
    struct stat found;
    if (stat(path, &found) != 0) {
        return errno == ENOENT || errno == ENOTDIR
                   ? ph_fail(err, PH_ECONFLICT, "%.160s is open, but was removed or hidden by a mount", path)
                   : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s", path);
    }
    return found.st_dev == opened->st_dev && found.st_ino == opened->st_ino
               ? PH_OK
               : ph_fail(err, PH_ECONFLICT, "%.160s is open, but another file now has its path", path);
}

int ph_sqlite_note_open_files(struct ph_sqlite *engine, struct ph_error *err)
{
    engine->wal_path = ph_sqlite_wal_path(&engine->writer.connection);
    if (stat(engine->path, &engine->opened) != 0 || stat(engine->wal_path, &engine->opened_wal) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s or its write-ahead log", engine->path);
    }
    sqlite3 *writer = engine->writer.connection.handle;
    const volatile uint32_t *index = ph_guard_vfs_index(writer);
    if (index == NULL) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.160s: cannot map the index of its write-ahead log",
                       engine->path);
    }
    engine->watch = ph_overwrite_watch_new(engine->path, index);
    ph_guard_vfs_watch(writer, engine->watch);
    return PH_OK;
}

int ph_sqlite_watch_open_files(struct ph_db *db, struct ph_error *err)
{
    const struct ph_sqlite *engine = (struct ph_sqlite *)db;
    return ph_overwrite_watch_start(engine->watch, engine->wal_path, err);
}

int ph_sqlite_check_open_files(struct ph_db *db, struct ph_error *err)
{
    const struct ph_sqlite *engine = (struct ph_sqlite *)db;
    struct ph_error found = {0};
    if (ph_overwrite_watch_check(engine->watch, &found) != PH_OK) {
        ph_sqlite_damage_note(db, found.text); /* this record survives the restart */
        return ph_fail(err, found.code, "%s", found.text);
    }
    PH_TRY(ph_open_file_check(engine->path, &engine->opened, err));
    return ph_open_file_check(engine->wal_path, &engine->opened_wal, err);
}

int ph_sqlite_check_source(struct ph_db *db, struct ph_error *err)
{
    struct ph_error found = {0};
    return ph_overwrite_watch_check(((struct ph_sqlite *)db)->watch, &found) == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "%s", found.text);
}
