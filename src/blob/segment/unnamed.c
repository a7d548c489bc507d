/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records are saved as plain files so that `posthouse import` and `posthouse deliver` can read them. A segment may hold a hundred
 * thousand, so the file system is synced once at the end instead of once per file.
 */
#include "blob/segment/unnamed.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/write_all.h"
#include "blob/segment/scan.h"
#include "blob/segment/store-private.h"
#include "db/evidence.h"

static const char LOST[] = "lost";

struct search {
    struct ph_segment_store *store;
    struct ph_segment_file *file;
    const char *parent; /* of the directories to save in; NULL: nothing is saved */
    struct ph_segment_unnamed *found;
};

/* ---- The directories ---- */

/* Formats the path of NAME in the directory for segment NUMBER. With number 0, formats the path of PARENT. */
static const char *path_of(const struct ph_segment_store *store, const char *parent, uint32_t number,
                           const char *name, char out[PATH_MAX])
{
    if (number == 0) {
        snprintf(out, PATH_MAX, "%s/%s", store->options.data_directory, parent);
    } else {
        snprintf(out, PATH_MAX, "%s/%s/%08u/%s", store->options.data_directory, parent, number, name);
    }
    return out;
}

static int fail_saving(const char *path, struct ph_error *err)
{
    int errnum = errno;
    return ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum,
                         "mail that the database lacks cannot be saved to %.120s", path);
}

static int make_directories(const struct ph_segment_store *store, const char *parent, uint32_t number,
                            struct ph_error *err)
{
    char path[PATH_MAX];
    bool is_made = (mkdir(path_of(store, parent, 0, "", path), 0700) == 0 || errno == EEXIST) &&
                   (mkdir(path_of(store, parent, number, "", path), 0700) == 0 || errno == EEXIST);
    return is_made ? PH_OK : fail_saving(path, err);
}

static int sync_saved(const struct ph_segment_store *store, const char *parent, struct ph_error *err)
{
    char path[PATH_MAX];
    int fd = open(path_of(store, parent, 0, "", path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int result = fd >= 0 && syncfs(fd) == 0 ? PH_OK : fail_saving(path, err);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

int ph_segment_unnamed_flag(struct ph_blob_store *store, uint32_t number, struct ph_error *err)
{
    PH_TRY(make_directories((struct ph_segment_store *)store, LOST, number, err));
    return sync_saved((struct ph_segment_store *)store, LOST, err);
}

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

int ph_segment_unnamed_list(struct ph_blob_store *base, uint32_t **out_numbers, size_t *out_count,
                            struct ph_error *err)
{
    const struct ph_segment_store *store = (struct ph_segment_store *)base;
    char path[PATH_MAX];
    struct dirent **entries = NULL;
    *out_numbers = NULL;
    *out_count = 0;
    if (store->options.data_directory == NULL) {
        return PH_OK;
    }
    int count = scandir(path_of(store, LOST, 0, "", path), &entries, is_visible, alphasort);
    if (count < 0) {
        return errno == ENOENT ? PH_OK
                               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot list %.180s", path);
    }
    *out_numbers = ph_alloc(((size_t)count + 1) * sizeof **out_numbers);
    for (int i = 0; i < count; i++) {
        uint64_t number = 0;
        if (ph_bytes_to_u64(ph_bytes_str(entries[i]->d_name), &number) && number > 0 &&
            number <= UINT32_MAX) {
            (*out_numbers)[(*out_count)++] = (uint32_t)number;
        }
        free(entries[i]);
    }
    free((void *)entries);
    return PH_OK;
}

void ph_segment_unnamed_doubt(struct ph_blob_store *store)
{
    struct ph_evidence *evidence = ph_db_evidence(((struct ph_segment_store *)store)->db);
    PH_LOCAL_HEAP uint32_t *numbers = NULL;
    size_t count = 0;
    const int result = ph_segment_unnamed_list(store, &numbers, &count, NULL);
    if (count > 0) {
        ph_evidence_doubt(evidence, PH_PROBLEM_COMMITS_LOST, "the database has lost commits: see lost/%08u",
                          numbers[0]);
    } else if (result == PH_OK) {
        ph_evidence_confirm(evidence, PH_PROBLEM_COMMITS_LOST);
    }
}

uint64_t ph_segment_unnamed_saved(struct ph_blob_store *store, uint32_t number)
{
    char path[PATH_MAX];
    struct dirent **entries = NULL;
    int count = scandir(path_of((struct ph_segment_store *)store, LOST, number, "", path), &entries,
                        is_visible, NULL);
    for (int i = 0; i < count; i++) {
        free(entries[i]);
    }
    free((void *)entries);
    return count < 0 ? 0 : (uint64_t)count;
}

/* ---- The records ---- */

static int save_bytes(int fd, struct ph_bytes bytes, const char *path, struct ph_error *err)
{
    return ph_write_all(fd, bytes) ? PH_OK : fail_saving(path, err);
}

static int write_content(const struct search *s, const struct ph_record *record,
                         const struct ph_blob_place *place, int fd, const char *path, struct ph_error *err)
{
    struct ph_blob_note note;
    struct ph_blob_reader reader;
    struct ph_buf piece = PH_BUF(SIZE_MAX);
    int result = PH_OK;
    ph_segment_note(&record->id, place, &note);
    ph_blob_reader_init_noted(&reader, &note);
    while (result == PH_OK && reader.offset < reader.size) {
        ph_buf_clear(&piece);
        result = ph_blob_read(&s->store->base, &reader, PH_FRAME_BYTES, &piece, err);
        result = result == PH_OK ? save_bytes(fd, ph_buf_view(&piece), path, err) : result;
    }
    ph_blob_close(&reader);
    ph_buf_fini(&piece);
    return result;
}

static int write_stored(const struct search *s, const struct ph_record *record,
                        const struct ph_blob_place *place, int fd, const char *path, struct ph_error *err)
{
    const uint64_t size = PH_RECORD_HEADER_BYTES + (uint64_t)record->stored_length;
    PH_LOCAL_HEAP uint8_t *piece = ph_alloc(PH_FRAME_BYTES);
    for (uint64_t at = 0; at < size; at += PH_FRAME_BYTES) {
        const size_t len = size - at < PH_FRAME_BYTES ? (size_t)(size - at) : PH_FRAME_BYTES;
        PH_TRY(ph_segment_read(s->file, place->offset + at, piece, len, err));
        PH_TRY(save_bytes(fd, ph_bytes_of(piece, len), path, err));
    }
    return PH_OK;
}

static int write_file(const struct search *s, const struct ph_record *record,
                      const struct ph_blob_place *place, const char *path, struct ph_error *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) {
        return fail_saving(path, err);
    }
    int result = record->is_encrypted ? write_stored(s, record, place, fd, path, err)
                                      : write_content(s, record, place, fd, path, err);
    if (close(fd) != 0 && result == PH_OK) {
        result = fail_saving(path, err);
    }
    if (result != PH_OK) {
        (void)unlink(path);
    }
    return result;
}

static int save(struct search *s, const struct ph_record *record, const struct ph_blob_place *place,
                struct ph_error *err)
{
    const char *extension = record->kind == PH_BLOB_MESSAGE  ? "eml"
                            : record->kind == PH_BLOB_HEADER ? "header"
                                                             : "body";
    char id[PH_UUID_TEXT_LEN + 1];
    char name[PH_UUID_TEXT_LEN + 48];
    char path[PATH_MAX];
    ph_uuid_format(&record->id, id);
    snprintf(name, sizeof name, "%010llu-%s.%s%s", (unsigned long long)place->offset, id, extension,
             record->is_encrypted ? ".encrypted" : "");
    PH_TRY(s->found->records == 1 ? make_directories(s->store, s->parent, place->segment, err) : PH_OK);
    return write_file(s, record, place, path_of(s->store, s->parent, place->segment, name, path), err);
}

static int visit(const struct ph_record *record, const struct ph_blob_place *place, void *ctx,
                 struct ph_error *err)
{
    struct search *s = ctx;
    struct ph_blob_place named;
    int result = ph_blob_place_get(s->store->db, &record->id, &named, err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    result = ph_segment_verify(s->store, s->file, &record->id, place, err);
    if (result != PH_OK) {
        return result == PH_ECORRUPT ? PH_OK : result;
    }
    struct ph_segment_unnamed *found = s->found;
    uint64_t written_us = ph_uuid_unix_us(&record->id);
    found->first_us = found->records == 0 ? written_us : found->first_us;
    found->records++;
    found->bytes += place->length;
    found->shortest =
        found->shortest == 0 || place->length < found->shortest ? place->length : found->shortest;
    found->end = place->offset + place->length;
    found->newest_us = written_us > found->newest_us ? written_us : found->newest_us;
    return s->parent != NULL ? save(s, record, place, err) : PH_OK;
}

static int scan(struct ph_blob_store *store, uint32_t number, uint64_t from, const char *parent,
                struct ph_segment_unnamed *out_unnamed, struct ph_error *err)
{
    struct search s = {.store = (struct ph_segment_store *)store, .parent = parent, .found = out_unnamed};
    *out_unnamed = (struct ph_segment_unnamed){0};
    int result = ph_segment_hold(s.store->files, number, &s.file, err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    result = ph_segment_scan(s.file, from, visit, &s, err);
    ph_segment_release(s.store->files, &s.file);
    return result == PH_OK && parent != NULL && out_unnamed->records > 0 ? sync_saved(s.store, parent, err)
                                                                         : result;
}

int ph_segment_unnamed_scan(struct ph_blob_store *store, uint32_t number, uint64_t from, bool is_saving,
                            struct ph_segment_unnamed *out_unnamed, struct ph_error *err)
{
    return scan(store, number, from, is_saving ? LOST : NULL, out_unnamed, err);
}

int ph_segment_unnamed_keep(struct ph_blob_store *store, uint32_t number, uint64_t from,
                            struct ph_segment_unnamed *out_unnamed, struct ph_error *err)
{
    return scan(store, number, from, "unconfirmed", out_unnamed, err);
}
