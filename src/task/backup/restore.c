/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading backups: is each file what its manifest says, and back into a data directory.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"
#include "blob/format/record.h"
#include "db/restored.h"
#include "db/sqlite/sqlite.h"
#include "task/backup/backup-private.h"

static bool is_segment(const json_t *file)
{
    return ph_bytes_starts(ph_bytes_str(ph_backup_text(file, "as")), PH_BYTES("segments/"));
}

/* ---- Verifying ---- */

struct verification {
    const char *directory;
    const char *generation; /* the only one; NULL: all */
    void (*wrong)(const char *generation, const char *path, const char *text, void *ctx);
    void *ctx;
    struct ph_backup_counts *counts;
    json_t *seen;    /* digests by path, of what was read */
    json_t *checked; /* the set of segments whose records were all intact */
    struct ph_error *err;
};

/* Returns whether the file matches its digest. */
static bool verify_file(struct verification *v, const char *generation, const json_t *file)
{
    const char *path = ph_backup_text(file, "path");
    const char *seen = json_string_value(json_object_get(v->seen, path));
    struct ph_backup_path whole;
    struct ph_backup_file found = {0};
    struct ph_error reason = {0};
    if (seen != NULL) {
        if (strcmp(seen, ph_backup_text(file, "sha256")) != 0) {
            v->wrong(generation, path, "its content does not match the manifest", v->ctx);
            return false;
        }
        return true;
    }
    v->counts->files++;
    if (ph_backup_join(&whole, &reason, v->directory, path) != PH_OK ||
        ph_backup_digest(whole.text, 0, &found, &reason) != PH_OK) {
        v->wrong(generation, path, reason.text, v->ctx);
    } else if (!ph_backup_is_same(file, &found)) {
        v->wrong(generation, path, "its content does not match the manifest", v->ctx);
    }
    v->counts->octets += found.octets;
    json_object_set_new(v->seen, path, json_string(found.digest));
    return ph_backup_is_same(file, &found);
}

static void report_damage(const struct verification *v, const char *generation,
                          const struct ph_backup_records *records, const json_t *item)
{
    char name[PH_BACKUP_DAMAGE_TEXT_BYTES];
    char text[sizeof name + 64];
    ph_backup_describe_damage(item, name);
    (void)snprintf(text, sizeof text, "was damaged when it was copied: %s", name);
    for (size_t i = 0; i < records->segments.count; i++) {
        if (records->segments.items[i].number == ph_json_number(item, "segment")) {
            v->wrong(generation, records->segments.items[i].path, text, v->ctx);
        }
    }
}

/* Fails only if a compressed database cannot be expanded for another cause than damage. */
static int verify_records(struct verification *v, const char *generation, const json_t *entry,
                          struct ph_backup_records *records)
{
    const char *database = ph_backup_text(entry, "path");
    struct ph_backup_path path;
    struct ph_error reason = {0};
    PH_TRY(ph_backup_join(&path, v->err, v->directory, database));
    int result = ph_backup_is_compressed(entry)
                     ? ph_backup_open_compressed(path.text, entry, &records->database, &reason)
                     : ph_sqlite_snapshot_open_copy(path.text, &records->database, &reason);
    if (ph_backup_is_compressed(entry) && result != PH_OK && result != PH_ECORRUPT) {
        return ph_fail(v->err, result, "%s", reason.text);
    }
    json_auto_t *damaged = json_array();
    result = result == PH_OK ? ph_backup_check_records(records, &reason) : result;
    result = result == PH_OK ? ph_backup_name_damage(records, damaged, &reason) : result;
    if (result != PH_OK) {
        v->wrong(generation, database, reason.text, v->ctx);
    }
    for (size_t i = 0; i < json_array_size(damaged); i++) {
        report_damage(v, generation, records, json_array_get(damaged, i));
    }
    for (size_t i = 0; result == PH_OK && i < records->segments.count; i++) {
        if (!records->segments.items[i].is_damaged) {
            json_object_set_new(v->checked, records->segments.items[i].path, json_true());
        }
    }
    v->counts->records += records->checked;
    return PH_OK;
}

/* The oldest generation of a shared segment refers to the most records in it, so later ones compare only their last one. */
static int verify_files(struct verification *v, const char *generation, const json_t *manifest)
{
    struct ph_backup_records records = {.directory = v->directory};
    const json_t *database = NULL;
    const json_t *file = NULL;
    for (size_t i = 0; (file = ph_backup_manifest_entry(manifest, i)) != NULL; i++) {
        const char *path = ph_backup_text(file, "path");
        const char *as = ph_backup_text(file, "as");
        if (!verify_file(v, generation, file)) {
            continue;
        }
        if (strcmp(as, PH_BACKUP_DATABASE) == 0) {
            database = file;
        } else if (is_segment(file)) {
            struct ph_backup_segment segment = {.number =
                                                    (uint32_t)strtoul(as + strlen("segments/"), NULL, 10),
                                                .needs_check = json_object_get(v->checked, path) == NULL};
            (void)snprintf(segment.path, sizeof segment.path, "%s", path);
            ph_array_push(&records.segments, segment);
        }
    }
    const int result = database != NULL ? verify_records(v, generation, database, &records) : PH_OK;
    ph_backup_records_fini(&records);
    return result;
}

static int verify_generation(const char *generation, void *ctx)
{
    struct verification *v = ctx;
    if (v->generation != NULL && strcmp(v->generation, generation) != 0) {
        return 0;
    }
    snprintf(v->counts->generation, sizeof v->counts->generation, "%s", generation);
    struct ph_error reason = {0};
    json_t *manifest = NULL;
    if (ph_backup_read_manifest(v->directory, generation, &manifest, &reason) != PH_OK) {
        v->wrong(generation, "manifest.json", reason.text, v->ctx);
        return 0;
    }
    const int result = verify_files(v, generation, manifest);
    v->counts->missing += json_array_size(json_object_get(manifest, "missing"));
    json_decref(manifest);
    return result;
}

int ph_backup_verify(const char *directory, const char *generation,
                     void (*wrong)(const char *generation, const char *path, const char *text, void *ctx),
                     void *ctx, struct ph_backup_counts *out_counts, struct ph_error *err)
{
    *out_counts = (struct ph_backup_counts){0};
    struct verification v = {
        .directory = directory,
        .generation = generation,
        .wrong = wrong,
        .ctx = ctx,
        .counts = out_counts,
        .seen = json_object(),
        .checked = json_object(),
        .err = err,
    };
    const int hold = ph_backup_hold(directory);
    int result = ph_backup_list(directory, verify_generation, &v, err);
    ph_backup_unhold(hold);
    json_decref(v.seen);
    json_decref(v.checked);
    if (result == PH_OK && out_counts->generation[0] == '\0') {
        result = generation == NULL
                     ? ph_fail(err, PH_ENOTFOUND, "%.180s has no backups", directory)
                     : ph_fail(err, PH_ENOTFOUND, "%.160s has no generation %.40s", directory, generation);
    }
    return result;
}

static size_t count_entries(const json_t *manifest, bool is_store_only)
{
    return json_array_size(json_object_get(manifest, "files")) +
           (is_store_only ? 0 : json_array_size(json_object_get(manifest, "extra")));
}

static int compare(const char *path, const json_t *file, const struct ph_backup_file *found,
                   struct ph_error *err)
{
    const json_int_t size = json_integer_value(json_object_get(file, "octets"));
    if (found->octets != (uint64_t)size) {
        return ph_fail(err, PH_ECORRUPT,
                       "%.150s does not match its manifest: it has %llu bytes instead of %lld",
                       ph_backup_path_end(path), (unsigned long long)found->octets, (long long)size);
    }
    return ph_backup_is_same(file, found)
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "%.180s does not match its manifest: its SHA-256 differs",
                         ph_backup_path_end(path));
}

/* Reports whether RESULT means that FILE is a segment whose SOURCE is damaged or missing. */
static bool is_lost_segment(const json_t *file, const char *source, int result)
{
    return is_segment(file) &&
           (result == PH_ECORRUPT || (result == PH_ENOTFOUND && access(source, F_OK) != 0));
}

int ph_backup_check(const char *directory, const char *generation, struct ph_backup_bad_files *out_damage,
                    struct ph_error *err)
{
    json_t *manifest = NULL;
    const int hold = ph_backup_hold(directory);
    int result = ph_backup_read_manifest(directory, generation, &manifest, err);
    for (size_t i = 0; result == PH_OK && i < count_entries(manifest, false); i++) {
        const json_t *file = ph_backup_manifest_entry(manifest, i);
        struct ph_backup_path path;
        struct ph_backup_file found = {0};
        result = ph_backup_join(&path, err, directory, ph_backup_text(file, "path"));
        result = result == PH_OK ? ph_backup_digest(path.text, 0, &found, err) : result;
        result = result == PH_OK ? compare(path.text, file, &found, err) : result;
        if (out_damage != NULL && result != PH_OK && i >= count_entries(manifest, true)) {
            out_damage->has_other = true;
            result = PH_OK;
        } else if (is_lost_segment(file, path.text, result)) {
            if (out_damage == NULL) {
                result =
                    ph_fail(err, result, "%.180s; --accept-incomplete restores the intact mail", err->text);
            } else {
                out_damage->segments++;
                result = PH_OK;
            }
        }
    }
    ph_backup_unhold(hold);
    json_decref(manifest);
    return result;
}

/* ---- Restoring ---- */

static const char MARK[] = PH_BACKUP_MARK;
static const char DATABASE[] = PH_BACKUP_DATABASE;

struct restoration {
    const char *directory;
    const char *target;
    struct ph_backup_counts *counts;
    struct ph_error *err;
    struct stat owner;
    unsigned flags;
    bool is_copy;
    bool has_history; /* its directory was made */
};

static int fail_path(struct restoration *r, const char *path)
{
    return ph_fail_errno(r->err, ph_error_class_of_errno(errno), errno, "%.180s", path);
}

static int give_away(struct restoration *r, const char *path)
{
    return geteuid() == 0 && r->owner.st_uid != 0 && lchown(path, r->owner.st_uid, r->owner.st_gid) != 0
               ? fail_path(r, path)
               : PH_OK;
}

static int make_folder(struct restoration *r, const char *name)
{
    struct ph_backup_path path;
    int result = ph_backup_join(&path, r->err, r->target, name);
    result = result == PH_OK ? ph_backup_make_directory(path.text, r->err) : result;
    return result == PH_OK ? give_away(r, path.text) : result;
}

static int sync_folder(struct restoration *r, const char *name)
{
    struct ph_backup_path path;
    const int result = ph_backup_join(&path, r->err, r->target, name);
    return result == PH_OK ? ph_backup_sync_directory(path.text, r->err) : result;
}

/* Makes TARGET an empty directory with the mark in it. */
static int prepare(struct restoration *r)
{
    int result = ph_backup_make_directory(r->target, r->err);
    if (result == PH_OK && stat(r->target, &r->owner) != 0) {
        result = fail_path(r, r->target);
    }
    result = result == PH_OK ? ph_backup_check_target(r->target, r->err) : result;
    result = result == PH_OK ? ph_backup_clear_target(r->target, r->err) : result;
    result = result == PH_OK ? make_folder(r, MARK) : result;
    return result == PH_OK ? make_folder(r, "segments") : result;
}

/* A segment that was still written to goes another way here than it did there. Full, it is known to backups by its number and the time in its header:
 * with the old time they would take it for the other, and keep or replace that. */
static int make_other(struct restoration *r, const char *path, const char *as)
{
    uint8_t header[PH_SEGMENT_HEADER_BYTES];
    ph_segment_header_encode((uint32_t)strtoul(as + strlen("segments/"), NULL, 10),
                             ph_real_us(&ph_clock_system), header);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool is_done =
        fd >= 0 && pwrite(fd, header, sizeof header, 0) == (ssize_t)sizeof header && fdatasync(fd) == 0;
    int result = is_done ? PH_OK : fail_path(r, path);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

static int restore_file(struct restoration *r, const json_t *file, const char *as)
{
    struct ph_backup_path source;
    struct ph_backup_path target;
    struct ph_backup_file found = {0};
    int result = ph_backup_join(&source, r->err, r->directory, ph_backup_text(file, "path"));
    if (result == PH_OK) {
        result = ph_backup_join(&target, r->err, r->target, as);
    }
    if (result == PH_OK) {
        result = ph_backup_extract(source.text, file, target.text, &found, r->err);
    }
    result = result == PH_OK ? compare(source.text, file, &found, r->err) : result;
    if ((r->flags & PH_BACKUP_ACCEPTS_DAMAGE) != 0 && is_lost_segment(file, source.text, result)) {
        if (result == PH_ENOTFOUND) {
            return PH_OK;
        }
        result = PH_OK;
    }
    bool was_open = is_segment(file) &&
                    ph_bytes_starts(ph_bytes_str(ph_backup_text(file, "path")), PH_BYTES("generations/"));
    if (result == PH_OK && was_open && found.octets >= PH_SEGMENT_HEADER_BYTES) {
        result = make_other(r, target.text, as);
    }
    if (result == PH_OK) {
        r->counts->files++;
        r->counts->octets += ph_backup_restored_bytes(file);
        result = give_away(r, target.text);
    }
    return result;
}

/* As its name says; 0 where the clock is behind that. */
static uint64_t age_s(const char *generation)
{
    const uint64_t now_us = ph_real_us(&ph_clock_system);
    const uint64_t then_us = ph_backup_time_us(generation);
    return now_us > then_us ? (now_us - then_us) / 1000000 : 0;
}

static int release_mark(struct ph_backup_path *out_path, const char *target, const char *generation,
                        struct ph_error *err)
{
    char name[sizeof "releasing-" + PH_BACKUP_NAME_BYTES];
    snprintf(name, sizeof name, "releasing-%s", generation);
    return ph_backup_join(out_path, err, target, name);
}

bool ph_backup_needs_release(const char *target, const char *generation)
{
    struct ph_backup_path mark;
    return release_mark(&mark, target, generation, NULL) == PH_OK && access(mark.text, F_OK) == 0;
}

int ph_backup_note_release(const char *target, const char *generation, struct ph_error *err)
{
    struct ph_backup_path mark;
    const int result = release_mark(&mark, target, generation, err);
    return result == PH_OK ? ph_backup_remove_tree(mark.text, err) : result;
}

/* Takes the mark away, which makes it a store: the database, which lies in the mark until then, first. */
static int finish(struct restoration *r)
{
    struct ph_backup_path from;
    struct ph_backup_path to;
    int result = ph_backup_join(&from, r->err, r->target, MARK, DATABASE);
    if (result == PH_OK) {
        result = ph_backup_join(&to, r->err, r->target, DATABASE);
    }
    if (result == PH_OK) {
        result = sync_folder(r, "segments");
    }
    if (result == PH_OK && r->has_history) {
        result = sync_folder(r, "history");
    }
    result = result == PH_OK ? ph_issued_copy(r->directory, r->target, r->err) : result;
    if (result == PH_OK && !r->is_copy) {
        result = ph_sqlite_restored(from.text, r->target, age_s(r->counts->generation), r->err);
    }
    if (result == PH_OK && rename(from.text, to.text) != 0) {
        result = fail_path(r, to.text);
    }
    if (result == PH_OK) {
        result = ph_backup_join(&from, r->err, r->target, MARK);
    }
    result = result == PH_OK ? release_mark(&to, r->target, r->counts->generation, r->err) : result;
    if (result == PH_OK && (r->is_copy ? rename(from.text, to.text) : rmdir(from.text)) != 0) {
        result = fail_path(r, from.text);
    }
    return result == PH_OK ? ph_backup_sync_directory(r->target, r->err) : result;
}

static int restore_files(struct restoration *r, const json_t *manifest)
{
    char in_mark[32];
    snprintf(in_mark, sizeof in_mark, "%s/%s", MARK, DATABASE);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count_entries(manifest, (r->flags & PH_BACKUP_STORE_ONLY) != 0);
         i++) {
        const json_t *file = ph_backup_manifest_entry(manifest, i);
        const char *as = ph_backup_text(file, "as");
        if (ph_backup_is_history(as) && !r->has_history) {
            r->has_history = true;
            result = make_folder(r, "history");
        }
        if (result == PH_OK && strcmp(as, PH_BACKUP_SITE) != 0) {
            result = restore_file(r, file, strcmp(as, DATABASE) == 0 ? in_mark : as);
        }
    }
    r->counts->damaged = json_array_size(json_object_get(manifest, "damaged"));
    r->counts->missing = json_array_size(json_object_get(manifest, "missing"));
    return result;
}

static int restore(struct restoration *r, const char *generation)
{
    struct ph_backup_counts counts = {0}; /* GENERATION may point into the caller's */
    json_t *manifest = NULL;
    const int hold = ph_backup_hold(r->directory);
    int result = PH_OK;
    if (generation == NULL) {
        result = ph_backup_newest(r->directory, counts.generation, r->err);
    } else {
        snprintf(counts.generation, sizeof counts.generation, "%s", generation);
    }
    *r->counts = counts;
    if (result == PH_OK) {
        result = ph_backup_read_manifest(r->directory, counts.generation, &manifest, r->err);
    }
    r->is_copy = json_is_true(json_object_get(manifest, "copy"));
    result = result == PH_OK ? prepare(r) : result;
    result = result == PH_OK ? restore_files(r, manifest) : result;
    result = result == PH_OK ? finish(r) : result;
    ph_backup_unhold(hold);
    json_decref(manifest);
    return result;
}

int ph_backup_restore(const char *directory, const char *generation, const char *target, unsigned flags,
                      struct ph_backup_counts *out_counts, struct ph_error *err)
{
    struct restoration r = {
        .directory = directory, .target = target, .counts = out_counts, .err = err, .flags = flags};
    return restore(&r, generation);
}
