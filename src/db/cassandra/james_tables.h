/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the optional tables of Apache James (db/james_tables.h). Groups are bits of enum ph_james_tables.
 */
#ifndef PH_DB_CASSANDRA_JAMES_TABLES_H
#define PH_DB_CASSANDRA_JAMES_TABLES_H

#include "db/cassandra/keyspace.h"

/* Reads which groups of tables KEYSPACE has. Blocks. */
int ph_cassandra_james_tables_read(struct ph_cql_session *session, const char *keyspace, unsigned *out_groups,
                                   struct ph_error *err) PH_MUST_USE;
/* Returns the group of the table that the CQL TEXT uses, or 0 if that table is not optional. */
unsigned ph_cassandra_james_tables_of(const char *text);

#endif
