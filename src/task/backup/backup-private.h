/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of backup share: files with digests, and the manifest.
 */
#ifndef PH_TASK_BACKUP_PRIVATE_H
#define PH_TASK_BACKUP_PRIVATE_H

#include <jansson.h>
#include <limits.h>

#include "base/array.h"
#include "base/json.h"
#include "db/sqlite/copy.h"
#include "task/backup/backup.h"

enum { PH_BACKUP_DIGEST_TEXT = 65, PH_BACKUP_SEGMENT_MAX = 99999999 };

/* While a target has this directory, it holds an unfinished restore and no store. */
#define PH_BACKUP_MARK "restoring"
#define PH_BACKUP_DATABASE "posthouse.db"
#define PH_BACKUP_COMPRESSED "posthouse.db.zst"
#define PH_BACKUP_SITE "site.json"
#define PH_BACKUP_UNFINISHED "generations/new"

struct ph_backup_file {
    uint64_t octets;
    char digest[PH_BACKUP_DIGEST_TEXT]; /* SHA-256, lower-case hexadecimal */
};

static inline void ph_backup_count(struct ph_backup_counts *counts, const struct ph_backup_file *file,
                                   bool is_new)
{
    counts->files++;
    counts->octets += file->octets;
    counts->new_files += is_new ? 1 : 0;
    counts->new_octets += is_new ? file->octets : 0;
}

/* A path of parts, joined by "/": ph_backup_join(&path, err, directory, "generations", name). PH_EINVALID: it is too
 * long. */
struct ph_backup_path {
    char text[PATH_MAX];
};
int ph_backup_join_parts(struct ph_backup_path *out_path, struct ph_error *err, const char *const *parts,
                         size_t count) PH_MUST_USE;
#define ph_backup_join(out_path, err, ...)                                      \
    ph_backup_join_parts((out_path), (err), (const char *const[]){__VA_ARGS__}, \
                         sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

/* The last 150 bytes of PATH, so that an error has room for the file's name. */
static inline const char *ph_backup_path_end(const char *path)
{
    const size_t len = strlen(path);
    return len > 150 ? path + len - 150 : path;
}

/* ---- backup_files.c ---- */

/* Octets and digest of PATH. */
int ph_backup_digest(const char *path, uint64_t bytes_per_second, struct ph_backup_file *out_file,
                     struct ph_error *err) PH_MUST_USE;
/* The same, and a copy TARGET of it, on disk; TARGET must not exist. What SOURCE grows meanwhile is left out. */
int ph_backup_copy(const char *source, const char *target, uint64_t bytes_per_second,
                   struct ph_backup_file *out_file, struct ph_error *err) PH_MUST_USE;
/* The same for FD, which was opened from SOURCE. With SKIPS_BAD_BLOCKS, unreadable blocks become zeros. */
int ph_backup_copy_from(int fd, const char *source, const char *target, uint64_t bytes_per_second,
                        bool skips_bad_blocks, struct ph_backup_file *out_file,
                        struct ph_error *err) PH_MUST_USE;
/* Makes TARGET a durable reflink of FD. Returns false, and leaves no file, if the file system cannot do that. */
bool ph_backup_clone(int fd, const char *target);
void ph_backup_digest_bytes(struct ph_bytes bytes, struct ph_backup_file *out_file);
int ph_backup_make_directory(const char *path, struct ph_error *err) PH_MUST_USE;

/* ---- backup_manifest.c ---- */

/* Writes VALUE to the new file PATH, durably. */
int ph_backup_write_json(const json_t *value, const char *path, struct ph_error *err) PH_MUST_USE;
/* Adds the checksum to MANIFEST, and writes it. */
int ph_backup_write_manifest(json_t *manifest, const char *path, struct ph_error *err) PH_MUST_USE;
/* Adds FILE, at PATH below the directory, which belongs AS below the data directory. Returns the entry, borrowed. */
json_t *ph_backup_manifest_add(json_t *manifest, const char *path, const char *as,
                               const struct ph_backup_file *file);
/* Returns the entry INDEX, or NULL after the last. The files of the store come first. */
const json_t *ph_backup_manifest_entry(const json_t *manifest, size_t index);
/* Reports whether FOUND is the file that ENTRY describes. */
bool ph_backup_is_same(const json_t *entry, const struct ph_backup_file *found);
/* Reports whether the file of ENTRY exists with its recorded size. */
bool ph_backup_is_present(const char *directory, const json_t *entry);
/* These check a path below the backup directory, and one below the data directory. */
bool ph_backup_is_shared(const char *path);
bool ph_backup_is_history(const char *as);

static inline const char *ph_backup_text(const json_t *entry, const char *key)
{
    return json_string_value(json_object_get(entry, key));
}

/* The newest generation. PH_ENOTFOUND: there is none. */
int ph_backup_newest(const char *directory, char out_generation[PH_BACKUP_NAME_BYTES],
                     struct ph_error *err) PH_MUST_USE;

/* Finds the generation with the latest date, even if that is in the future. */
int ph_backup_latest(const char *directory, char out_generation[PH_BACKUP_NAME_BYTES],
                     struct ph_error *err) PH_MUST_USE;

/* Returns the size of the file of ENTRY once it is restored. */
uint64_t ph_backup_restored_bytes(const json_t *entry);

/* ---- compressed.c ---- */

static inline bool ph_backup_is_compressed(const json_t *entry)
{
    return json_object_get(entry, "expanded_bytes") != NULL;
}

/* Compresses SOURCE into the new file TARGET, durably. PH_EFULL, also if that would leave too little space for mail. */
int ph_backup_compress(const struct ph_backup_options *options, const char *source, const char *target,
                       struct ph_error *err) PH_MUST_USE;
/* Works like ph_backup_copy for SOURCE, the file of ENTRY, but expands a compressed one. The caller must compare OUT_FILE with ENTRY:
 * a compressed file that differs is not expanded. */
int ph_backup_extract(const char *source, const json_t *entry, const char *target,
                      struct ph_backup_file *out_file, struct ph_error *err) PH_MUST_USE;
/* Expands SOURCE, the compressed database of ENTRY, into a file in TMPDIR that ends with the snapshot. PH_ECORRUPT: SOURCE is damaged. */
int ph_backup_open_compressed(const char *source, const json_t *entry,
                              struct ph_sqlite_snapshot **out_database, struct ph_error *err) PH_MUST_USE;

/* ---- records.c ---- */

struct ph_backup_segment {
    uint32_t number;
    char path[64]; /* of its file, below the backup directory */
    bool needs_check;
    bool is_damaged;
    struct ph_snapshot_row last; /* its last record in the database; private to records.c */
    /* While a generation is made. */
    char shared[64]; /* its path as a shared file; empty unless it is full */
    struct ph_backup_file file;
    bool is_new;
    bool is_missing;
};

struct ph_backup_damage {
    struct ph_uuid content;
    uint32_t segment;
    bool is_named;
};

struct ph_backup_records {
    const char *directory;
    struct ph_sqlite_snapshot *database;
    PH_ARRAY(struct ph_backup_segment) segments;
    PH_ARRAY(struct ph_backup_damage) damaged;
    uint64_t checked;
};

/* Verifies every record that the database has in a segment with needs_check, and clears that flag. Does the same for a shared
 * segment that lacks the database's last record in it. Sorts the segments. */
int ph_backup_check_records(struct ph_backup_records *records, struct ph_error *err) PH_MUST_USE;
/* Appends the messages with damaged records to LIST. */
int ph_backup_name_damage(struct ph_backup_records *records, json_t *list, struct ph_error *err) PH_MUST_USE;
void ph_backup_records_fini(struct ph_backup_records *records);

/* ---- space.c ---- */

/* Clones or copies the store's file SOURCE to TARGET. A copy needs space for REMAINING_BYTES, which include this file.
 * The unreadable blocks of a segment become zeros, so the caller must verify its records. */
int ph_backup_take_file(const struct ph_backup_options *options, struct ph_backup_owner owner,
                        const char *source, const char *target, uint64_t remaining_bytes, bool is_segment,
                        struct ph_backup_file *out_file, struct ph_error *err) PH_MUST_USE;

/* ---- store_files.c ---- */

/* Stores the database and the segments, and lists them and their damage in MANIFEST. BEFORE is the previous manifest, or NULL. */
int ph_backup_add_store(const struct ph_backup_options *options, const json_t *before, json_t *manifest,
                        struct ph_backup_counts *counts, struct ph_error *err) PH_MUST_USE;

/* ---- extra.c ---- */

/* Stores the history and the site of OPTIONS, and lists them and the key row in MANIFEST. BEFORE is the previous manifest, or NULL. */
int ph_backup_add_extra(const struct ph_backup_options *options, const json_t *before, json_t *manifest,
                        struct ph_backup_counts *counts, struct ph_error *err) PH_MUST_USE;

/* ---- target.c ---- */

/* Removes the files of an interrupted unpacking from TARGET, which holds no store. */
int ph_backup_clear_target(const char *target, struct ph_error *err) PH_MUST_USE;

/* ---- prune.c ---- */

/* Takes the lock of writers. The caller closes *OUT_FD unless it is -1, also after a failure. */
int ph_backup_lock(const char *directory, int *out_fd, struct ph_error *err) PH_MUST_USE;
/* Prunes after the generation of COUNTS was made, with that lock. Sets removed, not_pruned and has_rotted. */
void ph_backup_prune_after(const struct ph_backup_options *options, struct ph_backup_counts *counts);

#endif
