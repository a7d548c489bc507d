/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies of a store: made while it serves, verified, and restored.
 *
 * A directory holds any number of generations:
 *
 *     generations/20260101T030000.123456Z/   one backup: its name is when it began, in UTC
 *         manifest.json                      its store; what belongs to it, with octets and SHA-256 of each file
 *         posthouse.db.zst                   the database, of one moment
 *         00000042.seg                       segments that were still appended to, or are damaged
 *         site.json                          the configuration and its files (app/storage/site_files.h)
 *     segments/00000007-0005f3a1b2c3d4e5.seg full segments, which never change: all generations share them
 *     files/SHA256                           day files of the message history, shared by their content
 *     lock                                   held while a generation is made or removed
 *
 * No file shares an inode with the live store. A segment is cloned where the file system can do that, and copied otherwise.
 * A generation gets its name when all of it is on disk. What was begun and not finished is removed by the next.
 *
 * Promised: what was acknowledged before a backup began is in it, whole. What comes while it is made may be in it, or
 * not; it is there whole or not at all, since the database is copied first and refers only to what the segments had by
 * then. The caller keeps the store from removing segments until the backup is done (ph_segment_store_hold).
 *
 * A generation that is dated in the future never counts as the newest, and is never pruned.
 *
 * Threads: any. Blocking: for as long as it takes. A generation's manifest is trusted only as far as naming files of
 * the directory it lies in.
 */
#ifndef PH_TASK_BACKUP_H
#define PH_TASK_BACKUP_H

#include <jansson.h>

#include "blob/segment/store.h"
#include "store/key/key_row.h"
#include "task/backup/owner.h"

enum { PH_BACKUP_NAME_BYTES = 32, PH_BACKUP_KEEP_MAX = 100000, PH_BACKUP_IDENTITY_BYTES = 33 };
enum { PH_BACKUP_SERVING_BYTES_PER_SECOND = 128 << 20 }; /* leaves the disk time for a running server */
enum { PH_BACKUP_SUSPECTS_MAX = 512, PH_BACKUP_DAMAGE_NAMED_MAX = 10000, PH_BACKUP_DAMAGE_TEXT_BYTES = 1024 };

/* Formats that take the name of a generation. */
#define PH_BACKUP_WENT_BACK \
    "the store went back to a state before backup %s, and needs `posthouse schema restored`"
#define PH_BACKUP_GONE "the previous backup, %s, is no longer in the backup directory"
/* A format that takes the name of a history file. */
#define PH_BACKUP_UNREADABLE \
    "%s in data_dir has a read error, so the backup lacks a part of that history: check the disk"

/* What the store knows of its earlier backups. Without it, all members are zero, and nothing is compared. */
struct ph_backup_past {
    /* The store commits a higher serial before each backup, so a generation with one above LAST_SERIAL has a state that the store
     * has lost. An interrupted or unrecorded backup cannot look like that. */
    int64_t serial;
    int64_t last_serial;
    int64_t restored;                    /* changes whenever the store skips its numbers; 0 if it never has */
    char recorded[PH_BACKUP_NAME_BYTES]; /* the last successful backup, if it went to this directory */
    char doubt[160]; /* why the store may be incomplete (base/evidence.h); prevents pruning */
};

struct ph_backup_options {
    const char *data_directory;   /* of the live store, which must be open in some process */
    struct ph_backup_owner owner; /* whose rights are used to read that */
    const char *working_copy;     /* the directory of an open store to save instead; may be NULL */
    const char
        *recovered; /* an open store whose files replace those of a read-only data directory; may be NULL */
    const char *directory;
    bool is_incremental;       /* DIRECTORY has generations already; else it must have none */
    uint64_t bytes_per_second; /* 0: as fast as it goes */
    const struct ph_clock *clock;
    const char *version; /* of this program, for the manifest */
    /* Not 0: is_incremental is ignored, and after a complete backup only this many generations are kept. */
    unsigned keep;
    bool is_copy;              /* the store is a copy, which a restore must release; "copy" in the manifest */
    bool has_history;          /* save history/ of the data directory */
    const json_t *site;        /* its paths and "omitted" are listed in the manifest; may be NULL */
    const json_t *stored_site; /* SITE as it is stored in site.json (encrypted_site.h) */
    struct ph_key_row key_row; /* of the store that is saved */
    const json_t *about;   /* more members for the manifest, such as "engine" and "selection"; may be NULL */
    const char *source;    /* the identity of the store, or of a working copy's source, in hexadecimal */
    const json_t *missing; /* a list of what the copy lacks, for the manifest; may be NULL */
    struct ph_backup_past past;
};

struct ph_backup_counts {
    char generation[PH_BACKUP_NAME_BYTES];
    uint64_t files;
    uint64_t new_files;
    uint64_t octets;
    uint64_t new_octets; /* of files that no earlier generation had; linked ones too */
    uint64_t missing;    /* segments or messages that the store has lost: named in the manifest */
    uint64_t records;    /* that were verified */
    uint64_t damaged; /* entries of "damaged" in the manifest: messages, and content that is in no mailbox */
    uint64_t removed; /* generations */
    uint64_t disk_bytes; /* that the directory takes, if it is on the store's file system */
    struct ph_uuid suspects[PH_BACKUP_SUSPECTS_MAX]; /* the first damaged content, for the store to verify */
    size_t suspect_count;
    bool is_made;         /* the generation has its name */
    bool has_rotted;      /* pruning found a damaged file in a generation that stays */
    char unreadable[64];  /* the first history file that was saved without its bad blocks; else empty */
    char not_pruned[256]; /* why old generations were kept although the backup succeeded; else empty */
    char newer
        [PH_BACKUP_NAME_BYTES]; /* a generation that is newer than the store, which went back; else empty */
    char gone
        [PH_BACKUP_NAME_BYTES]; /* the recorded generation, if the directory had neither it nor a later one */
};

/* Computes the identity of DB, which a restored store keeps. */
int ph_backup_identify(struct ph_db *db, char out_identity[PH_BACKUP_IDENTITY_BYTES],
                       struct ph_error *err) PH_MUST_USE;

/* Reports the defects of a generation that was made: PH_ECORRUPT if the store lacks segments, PH_EINVALID for damage. */
int ph_backup_evaluate(const struct ph_backup_counts *counts, struct ph_error *err) PH_MUST_USE;

/* Describes an entry of "damaged" in a manifest. */
void ph_backup_describe_damage(const json_t *item, char out_text[PH_BACKUP_DAMAGE_TEXT_BYTES]);

/* Reports whether DIRECTORY is on a file system of the store in DATA_DIRECTORY. */
bool ph_backup_shares_disk(const char *directory, const char *data_directory);
/* Returns the disk space of the readable files below PATH. */
uint64_t ph_backup_tree_bytes(const char *path);
/* PH_EFULL: writing BYTES to the backup directory would leave too little space for mail. */
int ph_backup_check_space(const struct ph_backup_options *options, uint64_t bytes,
                          struct ph_error *err) PH_MUST_USE;

/* PH_ECONFLICT: DIRECTORY has generations, and is_incremental was not asked for, or they are of another store.
 * PH_ENOTFOUND: it has none, and it was. PH_EBUSY: another backup into it runs. PH_EFULL: its disk is full, or would be too full
 * for the store. Damaged content is no failure: see ph_backup_evaluate. */
int ph_backup_make(const struct ph_backup_options *options, struct ph_backup_counts *out_counts,
                   struct ph_error *err) PH_MUST_USE;

/* Checks, without writing, that the directory can take a generation of OPTIONS->source. Fails like ph_backup_make. */
int ph_backup_admit(const struct ph_backup_options *options, struct ph_error *err) PH_MUST_USE;

/* Each generation of DIRECTORY, oldest first; EACH's first result that is not 0 ends it. */
int ph_backup_list(const char *directory, int (*each)(const char *generation, void *ctx), void *ctx,
                   struct ph_error *err) PH_MUST_USE;

/* Removes all but the newest KEEP generations, and the shared files that no remaining one needs. PH_EBUSY: a backup or a
 * restore uses DIRECTORY. PH_ECORRUPT: a generation to keep is damaged, or the newest is incomplete or has damaged content; nothing is removed. */
int ph_backup_prune(const char *directory, unsigned keep, uint64_t *out_removed,
                    struct ph_error *err) PH_MUST_USE;

/* Finds the newest generation that began before BEFORE_US (Unix time; UINT64_MAX: any) and not in the future. PH_ENOTFOUND: there
 * is none. */
int ph_backup_choose(const char *directory, uint64_t before_us, char out_generation[PH_BACKUP_NAME_BYTES],
                     struct ph_error *err) PH_MUST_USE;

/* Returns the Unix time at which GENERATION began. */
uint64_t ph_backup_time_us(const char *generation);
/* Reports whether that is later than now, by more than the clocks of two machines usually differ. */
bool ph_backup_is_future(const char *generation);

/* Returns a new object. PH_ECORRUPT: the manifest is damaged, or names a file outside the backup. */
int ph_backup_read_manifest(const char *directory, const char *generation, json_t **out_manifest,
                            struct ph_error *err) PH_MUST_USE;

/* Reads the copy of the store's key row in the manifest. It is empty if the generation is not encrypted. */
int ph_backup_read_key_row(const char *directory, const char *generation, struct ph_key_row *out_row,
                           struct ph_error *err) PH_MUST_USE;

/* Returns site.json as a new object, after checking its digest. CIPHER is that of the key row. *OUT_SITE is NULL if the generation
 * has none. */
int ph_backup_read_site(const char *directory, const char *generation, const struct ph_cipher *cipher,
                        json_t **out_site, struct ph_error *err) PH_MUST_USE;

/* Reads every file of every generation (or of one, unless GENERATION is NULL), a shared one once, and verifies the
 * records in its segments. WRONG is called for each file that is missing or differs, and for each damaged message. A compressed
 * database is expanded in TMPDIR; a failure to write there is returned, and is no damage. */
int ph_backup_verify(const char *directory, const char *generation,
                     void (*wrong)(const char *generation, const char *path, const char *text, void *ctx),
                     void *ctx, struct ph_backup_counts *out_counts, struct ph_error *err) PH_MUST_USE;

/* The newest generation, or GENERATION, into TARGET, which is made where it is missing and must be empty. Each file is
 * compared with its digest on the way, and the database is put there last: what was interrupted is no store, and may be
 * begun again. Files belong to TARGET's owner where root restores. history/ is restored
 * too, site.json is not. */
int ph_backup_restore(const char *directory, const char *generation, const char *target, unsigned flags,
                      struct ph_backup_counts *out_counts, struct ph_error *err) PH_MUST_USE;
enum {
    PH_BACKUP_STORE_ONLY = 1,     /* omit history/ */
    PH_BACKUP_ACCEPTS_DAMAGE = 2, /* copy damaged segments as they are, and omit missing ones */
};

/* A restored copy still has to be released (migrate/store/migration.h), which also skips its numbers. Until the caller notes that,
 * TARGET holds the directory releasing-GENERATION. */
bool ph_backup_needs_release(const char *target, const char *generation);
int ph_backup_note_release(const char *target, const char *generation, struct ph_error *err) PH_MUST_USE;

struct ph_backup_bad_files {
    uint64_t segments; /* that are missing or differ from the manifest */
    bool has_other;    /* the same for the history and site.json */
};

/* Reads the files of GENERATION, and fails with the first that is missing or damaged. If OUT_DAMAGE is not NULL, only the manifest and
 * the database must be intact. */
int ph_backup_check(const char *directory, const char *generation, struct ph_backup_bad_files *out_damage,
                    struct ph_error *err) PH_MUST_USE;

/* Keeps DIRECTORY from being pruned until the returned descriptor is closed; waits for a prune in progress. Returns -1 if
 * there is nothing to hold. Functions that read a generation do this for their own duration. */
int ph_backup_hold(const char *directory);
void ph_backup_unhold(int fd);

/* PH_ECONFLICT: TARGET has other contents than an interrupted restore. */
int ph_backup_check_target(const char *target, struct ph_error *err) PH_MUST_USE;

/* Moves the store in TARGET into its new subdirectory OUT_NAME, which a restore ignores. PH_EBUSY: a process uses the store.
 * PH_ECONFLICT: TARGET holds no store. */
enum { PH_BACKUP_ASIDE_NAME_BYTES = 64 };
int ph_backup_set_aside(const char *target, bool is_dry_run, char out_name[PH_BACKUP_ASIDE_NAME_BYTES],
                        struct ph_error *err) PH_MUST_USE;

/* Removes an unfinished restore from TARGET, and moves the store in its subdirectory NAME back. */
int ph_backup_put_back(const char *target, const char *name, struct ph_error *err) PH_MUST_USE;

/* Adds the lines of the history in the data directory REPLACED to that in TARGET. A file that fails does not stop the others. */
int ph_backup_add_history(const char *replaced, const char *target, struct ph_error *err) PH_MUST_USE;

/* What a restore writes besides the generation's files. */
struct ph_restore_needs {
    bool is_store_only;    /* it leaves out the history */
    bool keeps_mail;       /* it adds the newer mail of the store in the target */
    const char *temporary; /* the directory where it copies that store to read it; NULL: it does not */
    bool reads_generation; /* it also unpacks the generation there */
};
/* Checks, without writing, that TARGET can be written and that all file systems have the space. PH_EFULL names what is needed. */
int ph_backup_check_restore(const char *directory, const char *generation, const char *target,
                            const struct ph_restore_needs *needs, struct ph_error *err) PH_MUST_USE;

/* No server starts on TARGET between these two calls (PH_RESTORED_UNFINISHED in db/restored.h). Both are durable. */
int ph_backup_mark_unfinished(const char *target, const char *generation, struct ph_error *err) PH_MUST_USE;
int ph_backup_mark_finished(const char *target, struct ph_error *err) PH_MUST_USE;
/* Reports whether TARGET has that mark, and all of GENERATION. The store that it replaces must still be set aside. */
bool ph_backup_is_unpacked(const char *target, const char *generation);
/* Removes such a store, if it replaces one: it may have a part of that store's changes. The mark stays. */
int ph_backup_discard_unpacked(const char *target, bool *out_is_discarded, struct ph_error *err) PH_MUST_USE;

int ph_backup_sync_directory(const char *path, struct ph_error *err) PH_MUST_USE;
/* Removes PATH and everything below it, without following links. A missing PATH is no error. */
int ph_backup_remove_tree(const char *path, struct ph_error *err) PH_MUST_USE;

#endif
