/* SPDX-License-Identifier: Apache-2.0 */
/* Detects open files of the embedded store that were removed, replaced, overwritten, or hidden by a mount. Threads: any. Blocking: yes. */
#ifndef PH_DB_SQLITE_OPEN_FILES_H
#define PH_DB_SQLITE_OPEN_FILES_H

#include <sys/stat.h>

#include "base/error.h"

struct ph_db;

/* Returns PH_ECONFLICT if PATH does not lead to the open file that OPENED describes. After another error, that is not known. */
int ph_open_file_check(const char *path, const struct stat *opened, struct ph_error *err) PH_MUST_USE;

/* Starts to watch the content of the database and its write-ahead log (overwrite_watch.h), and to check
 * their paths before each commit. Call it at most once. */
int ph_sqlite_watch_open_files(struct ph_db *db, struct ph_error *err) PH_MUST_USE;
/* Checks the paths of both files, and their content if it is watched. Fails like ph_open_file_check. */
int ph_sqlite_check_open_files(struct ph_db *db, struct ph_error *err) PH_MUST_USE;
/* Makes the writer refuse all plans because of FINDING, until the caller confirms PH_PROBLEM_STORE_FILES. */
void ph_sqlite_doubt_open_files(struct ph_db *db, const char *finding);

#endif
