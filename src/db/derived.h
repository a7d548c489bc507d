/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of the change log and the email index, which are derived from the messages. Threads: any; nothing blocks.
 *
 * Apache James changes mail without writing them, so they are never trusted in a keyspace that is shared with it.
 */
#ifndef PH_DB_DERIVED_H
#define PH_DB_DERIVED_H

#include "db/db.h"

enum { PH_DB_DERIVED_SINCE_CREATION = 1 };

/* Returns the Unix time in microseconds before which changes may be missing from the derived tables, by the clock of the machine that
 * recorded it. Returns PH_DB_DERIVED_SINCE_CREATION if they were always written, as on SQLite, and 0 in a keyspace shared with James. */
uint64_t ph_db_derived_since_us(const struct ph_db *db);

/* The tables are written only after some process has asked for them (db/cassandra/derived.h). Until then they are idle, and the engine
 * leaves their statements out of plans. They can be trusted some seconds after the request. */
void ph_db_want_derived(struct ph_db *db);
bool ph_db_is_derived_idle(const struct ph_db *db);
bool ph_db_trusts_derived(const struct ph_db *db);

#endif
