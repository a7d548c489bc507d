/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells a damaged write-ahead log from one whose last transaction a crash has interrupted. SQLite treats both alike: it silently
 * drops everything from the first frame with a wrong checksum on.
 *
 * A crash leaves whole sectors unwritten, and only in the last transaction, because each is synced before the next begins. So a log
 * has lost a commit if:
 *  - its header is wrong, but not zeros;
 *  - another transaction follows the one with the wrong frame;
 *  - that transaction ends the file, and is complete except for one wrong word in a sector that was written. Elsewhere in the
 *    file, an unwritten sector has part of an earlier log instead of zeros, which can differ in just one word.
 * Other damage to the last transaction, and a log that was cut off, cannot be told from a crash.
 */
#ifndef PH_DB_SQLITE_LOG_DAMAGE_H
#define PH_DB_SQLITE_LOG_DAMAGE_H

#include <stdbool.h>
#include <stdio.h>

/* Reads LOG once, from its start, with memory for one frame. A read error counts as its end. */
bool ph_log_has_lost_commit(FILE *log);

#endif
