/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies the database and the segments into a new generation.
 *
 * The database is copied first, and its rows say which segments belong to it. Each new segment is copied into the generation and
 * verified there. Only a full segment without damage then moves to the shared directory, so a damaged copy never replaces a good
 * one, and the next backup copies and verifies it again. The manifest marks a verified shared segment as "checked"; one without
 * that mark is verified once.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local.h"
#include "blob/format/record.h"
#include "blob/segment/bad_blocks.h"
#include "blob/segment/rows.h"
#include "task/backup/backup-private.h"

struct copying {
    const struct ph_backup_options *options;
    const char *store;            /* its directory */
    struct ph_backup_owner owner; /* of that */
    json_t *known;                /* the previous generation's entries, by path */
    json_t *manifest;
    struct ph_backup_counts *counts;
    struct ph_backup_records records;
    uint64_t bytes_to_copy;
    struct ph_error *err;
};

static int fail_path(const struct copying *c, const char *path)
{
    return ph_fail_errno(c->err, ph_error_class_of_errno(errno), errno, "%.180s", ph_backup_path_end(path));
}

static json_t *add_file(const struct copying *c, const char *path, const char *as,
                        const struct ph_backup_file *file, bool is_new)
{
    ph_backup_count(c->counts, file, is_new);
    return ph_backup_manifest_add(c->manifest, path, as, file);
}

/* Finds the store's file NAME, and whose rights are needed to read it. */
static int locate(const struct copying *c, const char *name, struct ph_backup_path *out_path,
                  struct ph_backup_owner *out_owner)
{
    const char *recovered = c->options->recovered;
    if (recovered != NULL && ph_backup_join(out_path, NULL, recovered, name) == PH_OK &&
        access(out_path->text, F_OK) == 0) {
        *out_owner = (struct ph_backup_owner){0};
        return PH_OK;
    }
    *out_owner = c->owner;
    return ph_backup_join(out_path, c->err, c->store, name);
}

/* ---- The database ---- */

static int save_database(const struct copying *c, const char *target)
{
    struct ph_backup_path source;
    struct ph_backup_owner owner;
    struct ph_sqlite_snapshot *live = NULL;
    int result = locate(c, PH_BACKUP_DATABASE, &source, &owner);
    ph_backup_owner_enter(owner);
    result = result == PH_OK ? ph_sqlite_snapshot_open(source.text, &live, c->err) : result;
    ph_backup_owner_leave(owner);
    result =
        result == PH_OK ? ph_backup_check_space(c->options, ph_sqlite_snapshot_bytes(live), c->err) : result;
    result = result == PH_OK ? ph_sqlite_snapshot_save(live, target, c->options->bytes_per_second, c->err)
                             : result;
    ph_backup_owner_enter(owner);
    ph_sqlite_snapshot_close(&live);
    ph_backup_owner_leave(owner);
    return result;
}

/* Compresses the copy at PATH, and lists the result in the manifest. */
static int list_database(const struct copying *c, const char *path)
{
    struct ph_backup_path stored;
    struct ph_backup_path listed;
    struct ph_backup_file file = {0};
    PH_TRY(
        ph_backup_join(&stored, c->err, c->options->directory, PH_BACKUP_UNFINISHED, PH_BACKUP_COMPRESSED));
    PH_TRY(ph_backup_join(&listed, c->err, "generations", c->counts->generation, PH_BACKUP_COMPRESSED));
    PH_TRY(ph_backup_compress(c->options, path, stored.text, c->err));
    PH_TRY(ph_backup_digest(stored.text, c->options->bytes_per_second, &file, c->err));
    json_t *entry = add_file(c, listed.text, PH_BACKUP_DATABASE, &file, true);
    json_object_set_new(entry, "expanded_bytes",
                        json_integer((json_int_t)ph_sqlite_snapshot_bytes(c->records.database)));
    return PH_OK;
}

/* Removes the uncompressed copy, which must be closed: NFS would keep an open file under another name. */
static int remove_uncompressed(const struct copying *c)
{
    struct ph_backup_path path;
    PH_TRY(ph_backup_join(&path, c->err, c->options->directory, PH_BACKUP_UNFINISHED, PH_BACKUP_DATABASE));
    return unlink(path.text) == 0 ? PH_OK : fail_path(c, path.text);
}

static int copy_database(struct copying *c)
{
    struct ph_backup_path path;
    PH_TRY(ph_backup_join(&path, c->err, c->options->directory, PH_BACKUP_UNFINISHED, PH_BACKUP_DATABASE));
    PH_TRY(save_database(c, path.text));
    PH_TRY(ph_sqlite_snapshot_open_copy(path.text, &c->records.database, c->err));
    const int result = ph_sqlite_snapshot_check(c->records.database, c->err);
    if (result == PH_ECORRUPT && c->err != NULL) {
        return ph_fail(c->err, result, "%.120s: run `posthouse check` on the store in %.80s", c->err->text,
                       c->store);
    }
    PH_TRY(result);
    return list_database(c, path.text);
}

/* ---- Choosing the segments ---- */

struct name {
    char text[sizeof "segments/4294967295.seg"];
};

/* Returns the segment's path below a data directory. */
static struct name name_of(uint32_t number)
{
    struct name name;
    (void)snprintf(name.text, sizeof name.text, "segments/%08u.seg", number);
    return name;
}

static void note_missing(const struct copying *c, uint32_t number)
{
    c->counts->missing++;
    json_array_append_new(json_object_get(c->manifest, "missing"), json_string(name_of(number).text));
}

/* A full segment is identified by its number and its time of creation, because a restored store issues numbers again. */
static void name_shared(struct ph_backup_segment *segment, const uint8_t header[PH_SEGMENT_HEADER_BYTES])
{
    uint64_t made_us = 0;
    for (unsigned i = 0; i < 8; i++) {
        made_us |= (uint64_t)header[16 + i] << (8 * i);
    }
    (void)snprintf(segment->shared, sizeof segment->shared, "segments/%08u-%016llx.seg", segment->number,
                   (unsigned long long)made_us);
}

/* Reports whether the shared file of SEGMENT is a hard link that the server can write through. SOURCE describes the store's file.
 * A link to a store that a restore has set aside is recognized by its owner. */
static bool is_linked_to_store(const struct copying *c, const struct ph_backup_segment *segment,
                               const struct stat *source)
{
    struct ph_backup_path path;
    struct stat info;
    return c->options->working_copy == NULL &&
           ph_backup_join(&path, NULL, c->options->directory, segment->shared) == PH_OK &&
           lstat(path.text, &info) == 0 && info.st_nlink > 1 &&
           ((c->owner.uid != 0 && info.st_uid == c->owner.uid) ||
            (info.st_ino == source->st_ino && info.st_dev == source->st_dev));
}

static void use_known(const struct copying *c, struct ph_backup_segment *segment)
{
    const json_t *entry = json_object_get(c->known, segment->shared);
    if (entry != NULL && ph_backup_is_present(c->options->directory, entry)) {
        memcpy(segment->path, segment->shared, sizeof segment->path);
        segment->file.octets = (uint64_t)ph_json_number(entry, "octets");
        (void)snprintf(segment->file.digest, sizeof segment->file.digest, "%s",
                       ph_backup_text(entry, "sha256"));
        segment->needs_check = !ph_json_flag(entry, "checked");
    }
}

static int choose_segment(const struct ph_snapshot_row *row, void *ctx)
{
    struct copying *c = ctx;
    const uint64_t state = row->numbers[1];
    if (state == PH_SEGMENT_DEAD) {
        return PH_OK;
    }
    if (row->numbers[0] > PH_BACKUP_SEGMENT_MAX) {
        return ph_fail(c->err, PH_ECORRUPT, "the database is damaged: it lists an invalid segment");
    }
    struct ph_backup_segment segment = {.number = (uint32_t)row->numbers[0]};
    struct ph_backup_path source;
    struct ph_backup_owner owner;
    uint8_t header[PH_SEGMENT_HEADER_BYTES];
    struct stat info = {0};
    int result = locate(c, name_of(segment.number).text, &source, &owner);
    const int fd = result == PH_OK ? ph_backup_owner_open(owner, source.text) : -1;
    if (fd < 0) {
        result = result != PH_OK || errno == ENOENT ? result : fail_path(c, source.text);
        note_missing(c, segment.number);
        return result;
    }
    const ssize_t len = fstat(fd, &info) == 0 ? ph_read_past_bad_blocks(fd, header, sizeof header, 0) : -1;
    result = len < 0 ? fail_path(c, source.text) : PH_OK;
    close(fd);
    segment.is_missing = state == PH_SEGMENT_AWAY || len < 0 ||
                         ph_segment_header_check(ph_bytes_of(header, (size_t)len), segment.number) != PH_OK;
    if (segment.is_missing) {
        note_missing(c, segment.number);
    } else if (state != PH_SEGMENT_ACTIVE && state != PH_SEGMENT_OUTPUT) {
        name_shared(&segment, header);
        if (!is_linked_to_store(c, &segment, &info)) {
            use_known(c, &segment);
        }
    }
    c->bytes_to_copy += segment.path[0] == '\0' ? (uint64_t)info.st_size : 0;
    ph_array_push(&c->records.segments, segment);
    return result;
}

/* ---- Copying them ---- */

static int copy_segment(struct copying *c, struct ph_backup_segment *segment)
{
    const struct ph_backup_options *options = c->options;
    struct ph_backup_path source;
    struct ph_backup_owner owner;
    struct ph_backup_path target;
    (void)snprintf(segment->path, sizeof segment->path, PH_BACKUP_UNFINISHED "/%08u.seg", segment->number);
    segment->is_new = true;
    segment->is_damaged = false;
    segment->needs_check = !segment->is_missing;
    PH_TRY(locate(c, name_of(segment->number).text, &source, &owner));
    PH_TRY(ph_backup_join(&target, c->err, options->directory, segment->path));
    /* The working copy is a part of the backup, and no server writes to it. */
    if (options->working_copy != NULL && segment->shared[0] != '\0' && link(source.text, target.text) == 0) {
        return ph_backup_digest(target.text, 0, &segment->file, c->err);
    }
    return ph_backup_take_file(options, owner, source.text, target.text, c->bytes_to_copy, true,
                               &segment->file, c->err);
}

static int copy_segments(struct copying *c)
{
    int result = PH_OK;
    for (size_t i = 0; i < c->records.segments.count && result == PH_OK; i++) {
        struct ph_backup_segment *segment = &c->records.segments.items[i];
        if (segment->path[0] == '\0') {
            result = copy_segment(c, segment);
            c->bytes_to_copy -=
                segment->file.octets < c->bytes_to_copy ? segment->file.octets : c->bytes_to_copy;
        }
    }
    return result == PH_OK ? ph_backup_check_records(&c->records, c->err) : result;
}

/* Takes the store's file where the shared copy turned out to be damaged, or to have other records. */
static int copy_again(struct copying *c)
{
    bool has_copied = false;
    for (size_t i = 0; i < c->records.segments.count; i++) {
        struct ph_backup_segment *segment = &c->records.segments.items[i];
        if (segment->is_damaged && !segment->is_new) {
            size_t kept = 0;
            for (size_t k = 0; k < c->records.damaged.count; k++) {
                const struct ph_backup_damage damage = c->records.damaged.items[k];
                c->records.damaged.items[kept] = damage;
                kept += damage.segment != segment->number;
            }
            c->records.damaged.count = kept;
            PH_TRY(copy_segment(c, segment));
            has_copied = true;
        }
    }
    return has_copied ? ph_backup_check_records(&c->records, c->err) : PH_OK;
}

/* An older generation may need the records of a different file with this name. That file is therefore replaced only by the content
 * that the previous manifest lists for it. */
static int share(const struct copying *c, struct ph_backup_segment *segment)
{
    struct ph_backup_path from;
    struct ph_backup_path to;
    struct ph_backup_file present = {0};
    PH_TRY(ph_backup_join(&from, c->err, c->options->directory, segment->path));
    PH_TRY(ph_backup_join(&to, c->err, c->options->directory, segment->shared));
    if (ph_backup_digest(to.text, c->options->bytes_per_second, &present, NULL) == PH_OK &&
        strcmp(present.digest, segment->file.digest) != 0 &&
        !ph_backup_is_same(json_object_get(c->known, segment->shared), &segment->file)) {
        return PH_OK;
    }
    if (rename(from.text, to.text) != 0) {
        return fail_path(c, to.text);
    }
    (void)unlink(from.text); /* rename leaves both names of one file */
    memcpy(segment->path, segment->shared, sizeof segment->path);
    return PH_OK;
}

static int list_segment(const struct copying *c, struct ph_backup_segment *segment)
{
    const bool is_sharable = segment->is_new && segment->shared[0] != '\0' && !segment->is_damaged;
    const int result = is_sharable ? share(c, segment) : PH_OK;
    const bool is_shared = ph_backup_is_shared(segment->path);
    if (!is_shared) {
        (void)snprintf(segment->path, sizeof segment->path, "generations/%.23s/%08u.seg",
                       c->counts->generation, segment->number);
    }
    json_t *entry =
        add_file(c, segment->path, name_of(segment->number).text, &segment->file, segment->is_new);
    if (is_shared) {
        json_object_set_new(entry, "checked", json_true());
    }
    return result;
}

int ph_backup_add_store(const struct ph_backup_options *options, const json_t *before, json_t *manifest,
                        struct ph_backup_counts *counts, struct ph_error *err)
{
    const bool is_live = options->working_copy == NULL;
    struct copying c = {.options = options,
                        .store = is_live ? options->data_directory : options->working_copy,
                        .owner = is_live ? options->owner : (struct ph_backup_owner){0},
                        .known = json_object(),
                        .manifest = manifest,
                        .counts = counts,
                        .records.directory = options->directory,
                        .err = err};
    const json_t *earlier = json_object_get(before, "files");
    for (size_t i = 0; i < json_array_size(earlier); i++) {
        json_t *entry = json_array_get(earlier, i);
        json_object_set(c.known, ph_backup_text(entry, "path"), entry);
    }
    json_t *damaged = json_array();
    int result = copy_database(&c);
    if (result == PH_OK) {
        result = ph_sqlite_snapshot_each(c.records.database, PH_SNAPSHOT_SEGMENTS, choose_segment, &c, err);
    }
    result = result == PH_OK ? copy_segments(&c) : result;
    result = result == PH_OK ? copy_again(&c) : result;
    result = result == PH_OK ? ph_backup_name_damage(&c.records, damaged, err) : result;
    for (size_t i = 0; i < c.records.segments.count && result == PH_OK; i++) {
        result = list_segment(&c, &c.records.segments.items[i]);
    }
    for (size_t i = 0; is_live && i < c.records.damaged.count && i < PH_BACKUP_SUSPECTS_MAX; i++) {
        counts->suspects[counts->suspect_count++] = c.records.damaged.items[i].content;
    }
    counts->records = c.records.checked;
    counts->damaged = json_array_size(damaged);
    if (counts->damaged > 0) {
        json_object_set(manifest, "damaged", damaged);
    }
    json_decref(damaged);
    json_decref(c.known);
    ph_backup_records_fini(&c.records);
    return result == PH_OK ? remove_uncompressed(&c) : result;
}
