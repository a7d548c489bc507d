/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The record that a SQLite database is damaged: the doubt PH_PROBLEM_DAMAGE (db/evidence.h), and a file next to the database, which
 * may no longer accept writes. Any statement that meets a malformed or unreadable page adds it, and only a check removes it.
 *
 * Threads: any. Blocking: when the record begins or ends.
 */
#ifndef PH_DB_SQLITE_DAMAGE_H
#define PH_DB_SQLITE_DAMAGE_H

#define PH_DAMAGE_FILE "database-damaged"

struct ph_db;

/* Records damage. TEXT says what was found. */
void ph_sqlite_damage_note(struct ph_db *db, const char *text);
/* Returns a number that changes whenever damage is noted. A check reads it first. */
unsigned ph_sqlite_damage_mark(struct ph_db *db);
/* Ends the record after a complete check, unless damage was noted since MARK. */
void ph_sqlite_damage_clear(struct ph_db *db, unsigned mark);

#endif
