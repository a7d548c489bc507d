/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Read-ahead for code that handles a batch one item at a time. The reads are sent together, and the first later query of this thread
 * with the same statement and parameters takes that result instead of making a round trip. It shows the state from before anything
 * that the thread wrote in between. On SQLite these functions do nothing.
 *
 * Threads: any; each has its own results. Blocking: only to prepare a statement.
 */
#ifndef PH_DB_AHEAD_H
#define PH_DB_AHEAD_H

#include "db/db.h"

/* Sends READ, and copies its parameters. A failure shows in the query that takes it. ph_db_ahead_drop is owed. */
void ph_db_ahead_add(struct ph_db *db, struct ph_db_read read);
/* Discards the results that this thread has not taken. */
void ph_db_ahead_drop(void);

/* Reports whether this thread has results that it has not taken. */
bool ph_db_ahead_has_any(void);
/* For db.c: removes and returns the rows that were sent for READ, or NULL. */
struct ph_rows *ph_db_ahead_take(const struct ph_db *db, const struct ph_db_read *read);

#endif
