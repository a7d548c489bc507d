/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The database's part of an erasure (docs/tasks/erasure.md): removing what deleted rows leave in files.
 *
 * Threads: any, but one erasure of a store at a time. Blocking: until the work is done or the pace fails.
 */
#ifndef PH_DB_ERASE_H
#define PH_DB_ERASE_H

#include "db/db.h"

/* Limits the rate of an erasure. A callback that fails ends the erasure with its result. */
struct ph_erase_pace {
    /* Reports that BYTES were read, and returns when more may be. */
    int (*worked)(void *ctx, uint64_t bytes, struct ph_error *err);
    /* Pauses briefly, before the caller tests again whether OBSTACLE (a literal, such as "a backup") is gone. */
    int (*wait)(void *ctx, const char *obstacle, struct ph_error *err);
    void *ctx;
    uint64_t step_bytes; /* the most that is read while writes are blocked */
};

/* Overwrites all unused bytes of a local database with zeros, and truncates its WAL. Needs no disk space. Adds the number of
 * overwritten bytes to *WIPED_BYTES. PH_ECORRUPT: the database is damaged. PH_ELIMIT: it has too many pages. */
int ph_db_wipe(struct ph_db *db, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
               struct ph_error *err) PH_MUST_USE;

/* Reads the longest gc_grace_seconds of the tables of a database that is not local. */
int ph_db_grace_seconds(struct ph_db *db, uint64_t *out_seconds, struct ph_error *err) PH_MUST_USE;

#endif
