/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a read error in a mapped file from ending the process with SIGBUS.
 *
 * SQLite maps two kinds of file. Readers map the database, which saves a system call for each page: they copy the page out of the
 * mapping, and a fault during the copy becomes an error. All connections map the WAL index: it is locked in memory, as far as
 * RLIMIT_MEMLOCK allows, so the kernel never reads it back. If it faults anyway, the process names the file and exits with EX_TEMPFAIL.
 *
 * Threads: any that does not block SIGBUS.
 */
#ifndef PH_DB_SQLITE_MAPPED_READ_H
#define PH_DB_SQLITE_MAPPED_READ_H

#include <sqlite3.h>

/* Installs the signal handler, and makes the unix VFS lock each WAL index. Call it once, before the first connection. */
void ph_mapped_read_install(void);

/* These two replace xFetch and xRead of LOWER. The first extends the mapping, but gives SQLite no pointer into it, so SQLite calls
 * the second. That returns SQLITE_IOERR_CORRUPTFS after a fault, as SQLite does if pread() fails with EIO. */
int ph_mapped_fetch(const sqlite3_io_methods *lower, sqlite3_file *file, sqlite3_int64 offset, int size,
                    void **out_page);
int ph_mapped_read(const sqlite3_io_methods *lower, sqlite3_file *file, void *data, int size,
                   sqlite3_int64 offset);

#endif
