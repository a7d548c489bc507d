/* SPDX-License-Identifier: Apache-2.0 */
/* An inode number is not reused while its file is open, so the device and the inode identify it. */
#include "db/sqlite/open_files.h"

#include <errno.h>

#include "base/local.h"
#include "db/evidence.h"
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
    struct ph_sqlite *engine = (struct ph_sqlite *)db;
    atomic_store(&engine->checks_paths, true);
    return ph_overwrite_watch_start(engine->watch, engine->wal_path, err);
}

static int check_paths(const struct ph_sqlite *engine, struct ph_error *err)
{
    PH_TRY(ph_open_file_check(engine->path, &engine->opened, err));
    return ph_open_file_check(engine->wal_path, &engine->opened_wal, err);
}

int ph_sqlite_check_open_files(struct ph_db *db, struct ph_error *err)
{
    const struct ph_sqlite *engine = (struct ph_sqlite *)db;
    struct ph_error found = {0};
    if (ph_overwrite_watch_check(engine->watch, &found) != PH_OK) {
        ph_sqlite_damage_note(db, found.text); /* this record survives the restart */
        return ph_fail(err, found.code, "%s", found.text);
    }
    return check_paths(engine, err);
}

void ph_sqlite_doubt_open_files(struct ph_db *db, const char *finding)
{
    if (ph_evidence_check_kind(db->evidence, PH_PROBLEM_STORE_FILES, NULL) == PH_OK) {
        ph_log_event(((struct ph_sqlite *)db)->writer.log, PH_LOG_WARNING, "store-file-replaced", "%s",
                     finding);
    }
    ph_evidence_doubt(db->evidence, PH_PROBLEM_STORE_FILES, "%s", finding);
}

/* A path that cannot be examined is no finding. The caller of ph_sqlite_check_open_files reports that. */
int ph_sqlite_check_commit(struct ph_db *db, struct ph_error *err)
{
    const struct ph_sqlite *engine = (struct ph_sqlite *)db;
    struct ph_error found = {0};
    return atomic_load(&engine->checks_paths) && check_paths(engine, &found) == PH_ECONFLICT
               ? ph_fail(err, PH_ECONFLICT, "%s", found.text)
               : PH_OK;
}

int ph_sqlite_check_source(struct ph_db *db, struct ph_error *err)
{
    struct ph_error found = {0};
    return ph_overwrite_watch_check(((struct ph_sqlite *)db)->watch, &found) == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "%s", found.text);
}
