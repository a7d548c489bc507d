/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovery from a crash writes to the database, its write-ahead log and the open segments, so those are copied into a temporary
 * directory. Full segments, which hold nearly all content, are read in place. An unreadable block becomes zeros in the copy,
 * which SQLite and the checksums of the content then find.
 */
#include "app/cli/transfer/old_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "app/command/terminal.h"
#include "app/storage/layers.h"
#include "app/storage/upgrade.h"
#include "base/local.h"
#include "base/write_all.h"
#include "blob/segment/bad_blocks.h"
#include "blob/segment/borrowed.h"
#include "blob/segment/reindex.h"
#include "blob/segment/rollback.h"
#include "db/sqlite/damage.h"
#include "db/sqlite/salvage.h"
#include "db/sqlite/sqlite.h"

struct opening {
    const char *from; /* absolute */
    const char *to;
    const char *unreadable; /* describes the last block that could not be read; NULL: none */
    const char *reference;  /* NULL: a damaged database is not salvaged */
    struct ph_sqlite_salvage salvage;
    unsigned level;
    bool has_lost_commits;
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
    uint8_t block[4096];
    const off_t at = lseek(out, 0, SEEK_CUR);
    const ssize_t length =
        at < 0 ? -1 : ph_read_past_bad_blocks(in, block, sizeof block - ((size_t)at % sizeof block), at);
    if (length <= 0) {
        return length;
    }
    o->unreadable = ph_arena_printf(&o->arena, "%s cannot be read at byte %lld", name, (long long)at);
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

static void note_damage(struct opening *o, struct ph_db *db)
{
    const char *tables = o->salvage.tables;
    const char *text = tables[0] != '\0' ? ph_arena_printf(&o->arena, "rows of %s cannot be read", tables)
                                         : "no table has lost rows";
    if (o->salvage.is_damaged && o->unreadable != NULL) {
        ph_sqlite_damage_note(db, ph_arena_printf(&o->arena, "%s; %s", o->unreadable, text));
    } else if (o->salvage.is_damaged || o->unreadable != NULL) {
        ph_sqlite_damage_note(db, o->salvage.is_damaged ? text : o->unreadable);
    }
}

/* Reports whether the store has saved mail after lost commits (blob/segment/unnamed.h). */
static bool has_saved_mail(struct opening *o)
{
    DIR *directory = opendir(path_in(o, o->from, "lost"));
    const struct dirent *entry = NULL;
    bool has_any = false;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is this function's own */
    while (directory != NULL && !has_any && (entry = readdir(directory)) != NULL) {
        has_any = strspn(entry->d_name, "0123456789") == strlen(entry->d_name);
    }
    if (directory != NULL) {
        (void)closedir(directory);
    }
    return has_any;
}

static int add_segments(struct opening *o, struct ph_db *db)
{
    const bool lacks_rows = o->salvage.lacks_places;
    struct ph_segment_list list = {0};
    PH_TRY(lacks_rows ? ph_segment_reindex_files(db, path_in(o, o->from, "segments"), o->err) : PH_OK);
    PH_TRY(ph_segment_list(db, &o->arena, &list, o->err));
    o->has_lost_commits =
        has_saved_mail(o) || (!lacks_rows && ph_segment_rollback_is_witnessed(o->from, &list));
    for (size_t i = 0; i < list.count; i++) {
        PH_TRY(add_segment(o, &list.rows[i]));
    }
    return lacks_rows ? ph_segment_reindex_records(db, path_in(o, o->to, "segments"), o->err) : PH_OK;
}

static int make_copy(struct opening *o, const struct ph_config *config)
{
    const char *segments = path_in(o, o->to, "segments");
    PH_LOCAL(ph_db_close) struct ph_db *db = NULL;
    struct ph_log log;
    ph_layers_log(config, &log);
    log.level = PH_LOG_ERROR;
    const struct ph_sqlite_options options = {
        .directory = o->to, .is_upgrading = true, .clock = &ph_clock_system, .log = &log};
    PH_TRY(mkdir(segments, 0700) == 0 ? PH_OK : fail_file(o, "create", segments));
    PH_TRY(copy_file(o, "posthouse.db"));
    PH_TRY(copy_file(o, "posthouse.db-wal"));
    PH_TRY(o->reference != NULL ? ph_sqlite_salvage(o->to, o->reference, &o->salvage, o->err) : PH_OK);
    /* Only the first finding is kept, and one of this copy says more. */
    PH_TRY(o->unreadable == NULL && !o->salvage.is_damaged ? copy_file(o, PH_DAMAGE_FILE) : PH_OK);
    PH_TRY(ph_app_upgrade_begin_copy(o->to, o->level, o->err));
    PH_TRY(ph_sqlite_open(&options, &db, o->err));
    note_damage(o, db);
    return add_segments(o, db);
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
                      const char *reference, struct ph_error *err)
{
    return ph_old_store_open_of_level(store, config, directory, reference, 0, err);
}

int ph_old_store_open_of_level(struct ph_old_store *store, const struct ph_config *config,
                               const char *directory, const char *reference, unsigned level,
                               struct ph_error *err)
{
    *store = (struct ph_old_store){.lock = -1};
    char *absolute = realpath(directory, NULL);
    struct opening o = {.from = absolute, .reference = reference, .level = level, .err = err};
    if (absolute == NULL) {
        return fail_file(&o, "open", directory);
    }
    ph_arena_init(&o.arena, 0);
    int result = lock_store(&o, &store->lock);
    result = result == PH_OK ? ph_side_store_make_temporary(&store->temporary, err) : result;
    o.to = store->temporary;
    result = result == PH_OK ? make_copy(&o, config) : result;
    result = result == PH_OK ? ph_side_store_open(&store->side, config, o.to, '\0', err) : result;
    store->has_bad_blocks = o.unreadable != NULL;
    store->lacks_settings = o.salvage.lacks_settings;
    store->has_lost_commits = o.has_lost_commits;
    store->directory = absolute;
    ph_arena_fini(&o.arena);
    return result;
}

const char *ph_old_store_lost_commits(const struct ph_old_store *store, struct ph_arena *arena)
{
    return ph_arena_printf(arena,
                           "it has lost commits, whose mail is not recovered: run `posthouse check --repair "
                           "--set data_dir=%s`, and deliver what is then in its directory lost/",
                           store->directory);
}

int ph_old_store_close(struct ph_old_store *store, struct ph_error *err)
{
    ph_side_store_close(&store->side);
    const int result = store->temporary == NULL ? PH_OK : ph_side_store_remove(store->temporary, err);
    if (store->lock >= 0) {
        close(store->lock);
    }
    free(store->temporary);
    free(store->directory);
    *store = (struct ph_old_store){.lock = -1};
    return result;
}

/* ---- The site's own store ---- */

bool ph_site_is_read_only(const struct ph_config *config)
{
    struct statvfs info;
    const char *directory = config->root->data_dir;
    /* A read-only Btrfs snapshot is on a writable mount. */
    return config->root->store.engine == PH_CONFIG_ENGINE_SQLITE && statvfs(directory, &info) == 0 &&
           ((info.f_flag & ST_RDONLY) != 0 || (access(directory, W_OK) != 0 && errno == EROFS));
}

int ph_site_reader_open(struct ph_site_reader *reader, const struct ph_config *config, struct ph_error *err)
{
    *reader = (struct ph_site_reader){0};
    const int result = ph_channel_open(config, &reader->channel, err);
    if (result == PH_OK || !ph_site_is_read_only(config)) {
        return result;
    }
    PH_TRY(ph_layers_require_store(config, err));
    reader->is_copy = true;
    PH_TRY(ph_old_store_open(&reader->old, config, config->root->data_dir, NULL, err));
    reader->channel = reader->old.side.channel;
    fputs(
        "posthouse: warning: the store is on a read-only file system, so this command is not recorded in it\n",
        stderr);
    if (reader->old.has_bad_blocks) {
        fputs(
            "posthouse: warning: some blocks of the store cannot be read, so its newest mail may be missing\n",
            stderr);
    }
    return PH_OK;
}

void ph_site_reader_close(struct ph_site_reader *reader)
{
    struct ph_error cause = {0};
    if (!reader->is_copy) {
        ph_channel_close(&reader->channel);
    } else if (ph_old_store_close(&reader->old, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
    *reader = (struct ph_site_reader){0};
}
