/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last successful backup and the last failure since then. They are kept in the store, so that they survive a restart
 * and include backups that were made while the server was stopped.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_BACKUP_STATE_H
#define PH_ADMIN_BACKUP_STATE_H

#include "admin/core/operations.h"
#include "task/backup/backup.h"

/* Records the outcome of a backup to DIRECTORY. FAILURE is NULL after a success. */
int ph_backup_state_record(const struct ph_admin *admin, const char *directory,
                           const struct ph_backup_counts *counts, const char *failure,
                           struct ph_error *err) PH_MUST_USE;

/* Returns the arguments of the operation "backup record", by which a command reports a backup that it made itself. */
json_t *ph_backup_state_arguments(const char *directory, const struct ph_backup_counts *counts,
                                  const char *failure);

/* Returns COUNTS and what SITE (may be NULL) omits, as the result of the operation "backup". */
json_t *ph_backup_state_result(const struct ph_backup_counts *counts, const json_t *site);

/* Returns a new object with the members supported, lastSuccess and lastFailure. It has wentBack from when a backup finds a generation
 * that is newer than the store until the store skips its numbers, and doubt while the store may be incomplete. */
int ph_backup_state_read(const struct ph_admin *admin, json_t **out_state, struct ph_error *err) PH_MUST_USE;

/* Records the result of `backup --verify`, if the last successful backup went to DIRECTORY. DAMAGE is NULL if it has passed. */
int ph_backup_state_record_verification(const struct ph_admin *admin, const char *directory,
                                        const char *damage, struct ph_error *err) PH_MUST_USE;
/* Returns PH_ECORRUPT if the last verification of the directory in such a STATE has found damage. */
int ph_backup_state_check_verification(struct ph_db *db, const json_t *state,
                                       struct ph_error *err) PH_MUST_USE;

/* Records a doubt about DB (base/evidence.h) if that state has wentBack. */
void ph_backup_state_doubt(struct ph_db *db);

/* Commits the serial of a new backup if the store can be written. Returns such a state with the serials added. */
json_t *ph_backup_state_begin(const struct ph_admin *admin);
/* Reads the serial of the last backup that the store has begun, or 0. */
int ph_backup_state_serial(struct ph_db *db, int64_t *out_serial, struct ph_error *err) PH_MUST_USE;
/* Returns what a STATE from either function, or NULL, means for a backup to DIRECTORY. */
struct ph_backup_past ph_backup_state_past(const json_t *state, const char *directory);

/* Evaluates such a STATE. PH_ENOTFOUND: no backup is recorded. PH_EUNAVAILABLE: the last one failed, or is two days old. */
int ph_backup_state_check(const json_t *state, int64_t now_ms, struct ph_error *err) PH_MUST_USE;

/* Returns the Unix time of the last success or failure; 0 if there is none or the store cannot be read. */
uint64_t ph_backup_state_time_us(const struct ph_admin *admin, bool is_of_failure);

#endif
