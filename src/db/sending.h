/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tables for sending mail are optional on Cassandra: a process with `outbound.mode: off` opens a keyspace without them.
 * A statement on such a table then fails with PH_EINVALID and a text that names `posthouse schema upgrade`. It works as soon
 * as the table has been added.
 */
#ifndef PH_DB_SENDING_H
#define PH_DB_SENDING_H

#include "db/db.h"

/* Whether all of those tables existed when DB was opened. Always true on SQLite, and with sending enabled. */
bool ph_db_has_sending_tables(const struct ph_db *db);

#endif
