/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SQLite's exclusive lock requests show what it is about to do:
 *
 *   the checkpoint lock           begin a checkpoint; it reads the WAL header afterwards
 *   read lock 0                   copy frames into the database file
 *   read locks 1 to 4 together    reset the WAL
 *
 * SQLite expects SQLITE_BUSY for the last two, and skips the step. The checkpoint of the last connection to close
 * requests none of these locks: it holds the database file exclusively.
 */
#include "db/sqlite/reset_guard.h"

enum { CHECKPOINT_LOCK = 1, READ_LOCK_0 = 3, READ_LOCK_1 = 4, RESET_LOCKS = 4, SALT_OFFSET = 32 };
enum { TAKE = SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE, RELEASE = SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE };

_Static_assert(READ_LOCK_1 + RESET_LOCKS == SQLITE_SHM_NLOCK, "the lock layout of the WAL index");

static uint32_t current_salt(const struct ph_reset_guard *guard)
{
    return guard->index == NULL ? 0 : guard->index[SALT_OFFSET / sizeof *guard->index];
}

/* Rule 1. */
static int lock_for_reset(struct ph_reset_guard *guard, ph_shm_lock *lower, sqlite3_file *file, int flags)
{
    int rc = SQLITE_OK;
    if (flags == TAKE && !guard->is_checkpointing) {
        rc = lower(file, CHECKPOINT_LOCK, 1, TAKE);
        guard->is_resetting = rc == SQLITE_OK;
    }
    if (rc == SQLITE_OK) {
        rc = lower(file, READ_LOCK_1, RESET_LOCKS, flags);
    }
    if (guard->is_resetting && (flags == RELEASE || rc != SQLITE_OK)) {
        guard->is_resetting = false;
        (void)lower(file, CHECKPOINT_LOCK, 1, RELEASE);
    }
    return rc;
}

int ph_reset_guard_lock(struct ph_reset_guard *guard, ph_shm_lock *lower, sqlite3_file *file, int first,
                        int count, int flags)
{
    if (first == READ_LOCK_1 && count == RESET_LOCKS) {
        return lock_for_reset(guard, lower, file, flags);
    }
    /* Rule 2. SQLite has seen frames to copy. If they belong to its header, no reset can follow before it copies them. */
    if (first == READ_LOCK_0 && flags == TAKE && guard->is_checkpointing &&
        current_salt(guard) != guard->salt) {
        return SQLITE_BUSY;
    }
    int rc = lower(file, first, count, flags);
    if (first == CHECKPOINT_LOCK && count == 1) {
        guard->is_checkpointing = flags == TAKE && rc == SQLITE_OK;
        guard->salt = current_salt(guard);
    }
    return rc;
}
