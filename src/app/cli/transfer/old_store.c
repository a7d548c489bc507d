/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovery from a crash writes to the database, its write-ahead log and the open segments, so those are copied into a temporary
 * directory. Full segments, which hold nearly all content, are read in place. An unreadable block becomes zeros in the copy,
 * which SQLite and the checksums of the content then find.
 */
#include "app/cli/transfer/old_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/storage/layers.h"
#include "base/write_all.h"
#include "blob/segment/borrowed.h"
#include "blob/segment/rows.h"
#include "db/sqlite/damage.h"
#include "db/sqlite/sqlite.h"

struct opening {
    const char *from; /* absolute */
    const char *to;
    const char *unreadable; /* describes the last block that could not be read; NULL: none */
    struct ph_arena arena;
    struct ph_error *err;
};

static const char *path_in(struct opening *o, const char *directory, const char *name)
{
    return ph_arena_printf(&o->arena, "%s/%s", directory, name);
}

static int fail_file(const struct opening *o, const char *verb, const char *path)
{
    const int errnum = errno;
    return ph_fail_errno(o->err, ph_error_class_of_errno(errnum), errnum, "cannot %s %.200s", verb, path);
}

/* Continues a copy that has failed with EIO for one block, and returns its length like sendfile. */
static ssize_t copy_block(struct opening *o, const char *name, int in, int out)
{
    uint8_t block[4096] = {0};
    struct stat info;
    const off_t at = lseek(out, 0, SEEK_CUR);
    if (at < 0 || fstat(in, &info) != 0) {
        return -1;
    }
    const off_t rest = (off_t)sizeof block - (at % (off_t)sizeof block);
    const off_t length = info.st_size - at < rest ? info.st_size - at : rest;
    if (length <= 0) {
        return 0;
    }
    if (pread(in, block, (size_t)length, at) != length) {
        o->unreadable = ph_arena_printf(&o->arena, "%s cannot be read at byte %lld", name, (long long)at);
    }
    return ph_write_all(out, ph_bytes_of(block, (size_t)length)) && lseek(in, at + length, SEEK_SET) >= 0
               ? length
               : -1;
}

/* A missing file is no error: the store reports what it lacks. */
static int copy_file(struct opening *o, const char *name)
{
    enum { STEP_BYTES = 1 << 30 };
    const char *source = path_in(o, o->from, name);
    const int in = open(source, O_RDONLY | O_CLOEXEC);
    if (in < 0) {
        return errno == ENOENT ? PH_OK : fail_file(o, "read", source);
    }
    const int out = open(path_in(o, o->to, name), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t sent = out < 0 ? -1 : 1;
    while (sent > 0) {
        sent = sendfile(out, in, NULL, STEP_BYTES);
        sent = sent < 0 && errno == EIO ? copy_block(o, name, in, out) : sent;
    }
    const int result = sent == 0 ? PH_OK : fail_file(o, "copy to TMPDIR:", source);
    close(in);
    if (out >= 0) {
        close(out);
    }
    return result;
}

static int add_segment(struct opening *o, const struct ph_segment_row *row)
{
    const char *name = ph_arena_printf(&o->arena, "segments/%08u.seg", row->number);
    if (row->state == PH_SEGMENT_ACTIVE || row->state == PH_SEGMENT_OUTPUT) {
        return copy_file(o, name);
    }
    const char *link = ph_arena_printf(&o->arena, "%s/%s" PH_SEGMENT_BORROWED_SUFFIX, o->to, name);
    return symlink(path_in(o, o->from, name), link) == 0 ? PH_OK : fail_file(o, "create", link);
}

static void ignore_upgrade(const char *text, const char *statement, void *ctx)
{
    (void)text;
    (void)statement;
    (void)ctx;
}

static int make_copy(struct opening *o, const struct ph_config *config)
{
    const char *segments = path_in(o, o->to, "segments");
    struct ph_segment_list list = {0};
    struct ph_db *db = NULL;
    struct ph_log log;
    ph_layers_log(config, &log);
    log.level = PH_LOG_ERROR;
    const struct ph_sqlite_options options = {.directory = o->to, .clock = &ph_clock_system, .log = &log};
    int result = mkdir(segments, 0700) == 0 ? copy_file(o, "posthouse.db") : fail_file(o, "create", segments);
    result = result == PH_OK ? copy_file(o, "posthouse.db-wal") : result;
    result = result == PH_OK ? ph_sqlite_schema_work(o->to, true, ignore_upgrade, NULL, o->err) : result;
    result = result == PH_OK ? ph_sqlite_open(&options, &db, o->err) : result;
    if (result == PH_OK) {
        if (o->unreadable != NULL) {
            ph_sqlite_damage_note(db, o->unreadable);
        }
        result = ph_segment_list(db, &o->arena, &list, o->err);
        ph_db_close(&db);
    }
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        result = add_segment(o, &list.rows[i]);
    }
    return result;
}

/* Takes the store's own lock, so that no server starts on it and no second command reads it. A copy may lack the file. */
static int lock_store(struct opening *o, int *out_lock)
{
    const char *database = path_in(o, o->from, "posthouse.db");
    if (access(database, F_OK) != 0) {
        return errno == ENOENT ? ph_fail(o->err, PH_ENOTFOUND,
                                         "%.180s is not the data directory of a SQLite store", o->from)
                               : fail_file(o, "read", database);
    }
    *out_lock = open(path_in(o, o->from, "lock"), O_RDONLY | O_CLOEXEC);
    return *out_lock >= 0 && flock(*out_lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
               ? ph_fail(o->err, PH_EBUSY, "a process has the store in %.180s open: stop it first", o->from)
               : PH_OK;
}

int ph_old_store_open(struct ph_old_store *store, const struct ph_config *config, const char *directory,
                      struct ph_error *err)
{
    *store = (struct ph_old_store){.lock = -1};
    char *absolute = realpath(directory, NULL);
    struct opening o = {.from = absolute, .err = err};
    if (absolute == NULL) {
        return fail_file(&o, "open", directory);
    }
    ph_arena_init(&o.arena, 0);
    int result = lock_store(&o, &store->lock);
    result = result == PH_OK ? ph_side_store_make_temporary(&store->temporary, err) : result;
    o.to = store->temporary;
    result = result == PH_OK ? make_copy(&o, config) : result;
    result = result == PH_OK ? ph_side_store_open(&store->side, config, o.to, '\0', err) : result;
    ph_arena_fini(&o.arena);
    free(absolute);
    return result;
}

int ph_old_store_close(struct ph_old_store *store, struct ph_error *err)
{
    ph_side_store_close(&store->side);
    const int result = store->temporary == NULL ? PH_OK : ph_side_store_remove(store->temporary, err);
    if (store->lock >= 0) {
        close(store->lock);
    }
    free(store->temporary);
    *store = (struct ph_old_store){.lock = -1};
    return result;
}
