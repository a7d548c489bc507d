/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects that the database, its write-ahead log or its WAL index was truncated or overwritten in place.
 *
 * A finding is final: the guarded connections (guard_vfs.h) then neither commit nor checkpoint. Commits and checkpoints of SQLite
 * in another process are no finding. An ordinary commit costs no system call.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_DB_SQLITE_OVERWRITE_WATCH_H
#define PH_DB_SQLITE_OVERWRITE_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

struct ph_overwrite_watch;

/* The watch finds nothing until it is started. PATH is borrowed. INDEX is the first region of the mapped WAL index. */
struct ph_overwrite_watch *ph_overwrite_watch_new(const char *path, const volatile uint32_t *index);
/* Call it after the last connection has closed: closing a descriptor releases the POSIX locks of the whole process. */
void ph_overwrite_watch_free(struct ph_overwrite_watch **watch);
int ph_overwrite_watch_start(struct ph_overwrite_watch *watch, const char *wal_path,
                             struct ph_error *err) PH_MUST_USE;

/* Returns PH_ECONFLICT, and names the file, if there is a finding. A read error is none. */
int ph_overwrite_watch_check(struct ph_overwrite_watch *watch, struct ph_error *err) PH_MUST_USE;

/* These two enclose a write to the database file, or a reset of the log. Calls may nest. The first fails like the check; the second
 * is then left out. */
int ph_overwrite_watch_begin(struct ph_overwrite_watch *watch, struct ph_error *err) PH_MUST_USE;
void ph_overwrite_watch_end(struct ph_overwrite_watch *watch);

/* The holder of the write lock calls these after it has taken the lock, and before it releases it. */
bool ph_overwrite_watch_may_commit(struct ph_overwrite_watch *watch);
void ph_overwrite_watch_note_commit(struct ph_overwrite_watch *watch);

#endif
