/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store that went back: it was restored from a backup, promoted from a mirror, or lost its last commits. Clients may know UIDs
 * and MODSEQs that it has forgotten, so each mailbox continues above all of these:
 *  - its own counter, plus an allowance that grows with the age of the copy;
 *  - a floor that grows with the date, so that a later restore continues above an earlier one, whichever copies they took;
 *  - on SQLite, the numbers in the file PH_ISSUED_FILE, and the mailbox's counter in every store that a restore has set aside.
 * The allowance is at least a million messages and four billion changes. MODSEQs stay below PH_VIEW_MODSEQ_MAX (mailbox/view/view.h).
 */
#ifndef PH_DB_RESTORED_H
#define PH_DB_RESTORED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

/* The row of taskprogress whose position is different after every restore. A copy of the store then stops following it. */
#define PH_RESTORED_MARKER "restored"

/* The row of taskprogress with the last failed backup. A generation is taken before its own success removes that row. */
#define PH_RESTORED_BACKUP_FAILURE "backup failed"

/* The row of taskprogress with the number that the site last recorded outside the store. Skipping numbers removes it. */
#define PH_RESTORED_SITE_MARK "site mark"

/* A row of taskprogress that asks for a new epoch (store/account/secret.h), which needs the store's key. */
#define PH_RESTORED_NEW_EPOCH "new epoch"

/* The directories in a data directory that hold the stores which restores have replaced. */
#define PH_RESTORED_ASIDE_PREFIX "before-restore-"

/* No server starts while a data directory has one of these. The first is the directory into which a restore is moving the store.
 * The second is a file with the name of a generation, and lasts until the restore has kept the revocations. */
#define PH_RESTORED_MOVING "restore-moving"
#define PH_RESTORED_UNFINISHED "restore-unfinished"

#define PH_RESTORED_UID_LAST UINT64_C(4290000000)

static inline uint64_t ph_restored_age(uint64_t age_s)
{
    const uint64_t max_s = UINT64_C(20) * 365 * 86400;
    return age_s < max_s ? age_s : max_s;
}

static inline uint64_t ph_restored_uids(uint64_t age_s)
{
    return 1048576 + ph_restored_age(age_s) * 4;
}

static inline uint64_t ph_restored_modseqs(uint64_t age_s)
{
    return 4294967296 + ph_restored_age(age_s) * 4096;
}

struct ph_issued {
    uint64_t uid;
    uint64_t modseq;
};

/* Returns the floor at the Unix time NOW_S. It stops rising in 2042, below half of all UIDs. */
struct ph_issued ph_restored_floor(uint64_t now_s);
/* Return where a counter at OWN continues, if the copy is AGE_S old. */
uint64_t ph_restored_next_uid(uint64_t own, uint64_t age_s, struct ph_issued floor);
uint64_t ph_restored_next_modseq(uint64_t own, uint64_t age_s, struct ph_issued floor);

/* The file in a data directory or a backup directory that records where the last store that went back continued. */
#define PH_ISSUED_FILE "issued-numbers"
/* Raises *NUMBERS to those in DIRECTORY's file. A missing or damaged file changes nothing. */
void ph_issued_read(const char *directory, struct ph_issued *numbers);
/* Raises the numbers in DIRECTORY's file to NUMBERS, durably. */
int ph_issued_raise(const char *directory, struct ph_issued numbers, struct ph_error *err) PH_MUST_USE;
/* Raises the numbers of the directory TO to those of FROM. */
int ph_issued_copy(const char *from, const char *to, struct ph_error *err) PH_MUST_USE;

/* Reports whether a mailbox that is at HIGHEST has skipped MODSEQs since MODSEQ, or has had billions of changes. */
static inline bool ph_restored_since(uint64_t modseq, uint64_t highest)
{
    return highest > modseq && highest - modseq >= ph_restored_modseqs(0) / 2;
}

struct ph_db;

/* Skips the UIDs and MODSEQs of every mailbox in an open store that no server uses, and restarts its logs of changes. Cassandra
 * takes the age from each counter instead of AGE_S. Durable when it returns; a repeated call skips again. */
int ph_db_skip_numbers(struct ph_db *db, uint64_t age_s, struct ph_error *err) PH_MUST_USE;

#endif
