/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of the schema, and the wait until all nodes have them. Threads: any. Blocking: Cassandra. */
#ifndef PH_DB_CASSANDRA_AGREEMENT_H
#define PH_DB_CASSANDRA_AGREEMENT_H

#include "db/cassandra/keyspace.h"

/* Waits for schema agreement in all datacenters; the driver waits only for the local one. Gives up after 30 s without progress. */
void ph_cassandra_await_agreement(struct ph_cql_session *session);

/* Runs the schema statement TEXT. If it times out, or the nodes do not agree within the driver's minute, this waits for them for as long as
 * their versions change, and up to five minutes more. It then repeats TEXT, unless that adds a column. */
int ph_cassandra_define(struct ph_cql_session *session, const char *text, struct ph_error *err) PH_MUST_USE;

/* Sets the function that hears of such a wait on the calling thread, every ten seconds. NULL removes it. */
void ph_cassandra_report_waits(void (*report)(const char *text, void *ctx), void *ctx);

#endif
