/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A SQLite VFS that applies the rules of reset_guard.h. Every connection to the store's database is opened through it.
 *
 * It also syncs a database file after every few MiB that are written to it. A commit's sync waits behind whatever the disk has
 * been given, so a checkpoint or a backup must not give it much at once. And SQLite leaves the sync of a checkpoint that commits
 * have overtaken to the next one, which is the writer's.
 */
#ifndef PH_DB_SQLITE_GUARD_VFS_H
#define PH_DB_SQLITE_GUARD_VFS_H

#include <stdint.h>

#include <sqlite3.h>

struct ph_overwrite_watch;

/* Registers the VFS on top of SQLite's default one on the first call, and returns its name. Threads: any. */
const char *ph_guard_vfs(void);

/* Makes HANDLE, a connection on this VFS, consult WATCH before it commits, checkpoints or resets the log. */
void ph_guard_vfs_watch(sqlite3 *handle, struct ph_overwrite_watch *watch);
/* Returns the first region of the WAL index that HANDLE has mapped, or NULL. It is valid until HANDLE closes. */
const volatile uint32_t *ph_guard_vfs_index(sqlite3 *handle);

#endif
