/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The embedded engine: one SQLite file, DIRECTORY/posthouse.db.
 *
 * A store is open in one process at a time; DIRECTORY/lock says which (flock, with the process id in it). One
 * thread writes: it takes all plans that wait and commits them together. Readers have connections of their own and
 * wait for nobody. The write-ahead log is moved into the file by a thread of its own.
 *
 * Promised: a plan reported done is synced to disk, and survives kill -9 and loss of power.
 */
#ifndef PH_DB_SQLITE_SQLITE_H
#define PH_DB_SQLITE_SQLITE_H

#include "db/db.h"
#include "db/key_row.h"

struct ph_sqlite_options {
    const char *directory;       /* made where it is missing (its last level), for the owner alone */
    unsigned page_bytes;         /* of a store that is made now: 1024, 2048 or 4096; 0: the default */
    uint64_t database_bytes_max; /* then plans that need room fail with PH_EFULL; 0: no limit but the disk */
    unsigned batch_max;          /* plans in one transaction; 0: 512 */
    uint64_t checkpoint_bytes;   /* of log before it is moved into the file; 0: the default */
    uint64_t reserve_bytes;      /* of DIRECTORY/reserve (db/reserve.h); 0: none */
    bool has_slash_separator;    /* applies only to a new store: db/separator.h */
    const char *new_key_row;     /* applies only to a new store: db/key_row.h; NULL: no encryption */
    bool keeps_wal;    /* closing leaves an empty write-ahead log, which overwrites an older one in a copy */
    bool is_upgrading; /* accepts a store whose upgrade is unfinished */
    const struct ph_clock *clock;
    const struct ph_log *log;
};

/* PH_EBUSY: another process has it (ERR says which). PH_EINVALID: not a store of ours, or of another format.
 * PH_ECORRUPT, PH_EDENIED, PH_EUNAVAILABLE, PH_EFULL. */
int ph_sqlite_open(const struct ph_sqlite_options *options, struct ph_db **out_db,
                   struct ph_error *err) PH_MUST_USE;

/* Skips the numbers (db/restored.h) of the database PATH, which comes from a backup of AGE_S seconds ago and is about to become the
 * store in DIRECTORY. Durable when it returns. */
int ph_sqlite_restored(const char *path, const char *directory, uint64_t age_s,
                       struct ph_error *err) PH_MUST_USE;

/* Gives the restored store DB the rows that no pass copies, from the database in the directory REPLACED. Those of tasks and their
 * progress are encrypted, and so need IS_SAME_STORE. The caller then skips DB's numbers, which renews the rows that describe it. */
int ph_sqlite_take_bookkeeping(struct ph_db *db, const char *replaced, bool is_same_store,
                               struct ph_error *err) PH_MUST_USE;

/* ---- The schema of a store that is not open ---- */

/* Checks that the existing store in DIRECTORY can be opened. A server may have it open. PH_ENOTFOUND: it has no tables yet.
 * PH_EINVALID: it has another format (db/format.h), or its upgrade is unfinished. PH_ECORRUPT: a part of its schema is missing. */
int ph_sqlite_check_format(const char *directory, struct ph_error *err) PH_MUST_USE;

/* Reads whether the existing store in DIRECTORY was created with the separator '/'. A server may have it open. */
int ph_sqlite_separator(const char *directory, bool *out_is_slash, struct ph_error *err) PH_MUST_USE;

/* Reads the key row of the existing store in DIRECTORY. PH_ENOTFOUND: it has no tables yet. PH_EINVALID: it cannot be opened. */
int ph_sqlite_key_row(const char *directory, struct ph_db_key_row *out_row, struct ph_error *err) PH_MUST_USE;

/* Makes closing DB skip the checkpoint, because its write-ahead log may belong to another state of the database. */
void ph_sqlite_refuse(struct ph_db *db);

/* Reports whether damage to the write-ahead log cost DB a commit when it was opened (db/sqlite/log_damage.h). The caller must then
 * call ph_db_skip_numbers. */
bool ph_sqlite_has_lost_commit(const struct ph_db *db);

#endif
