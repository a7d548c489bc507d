/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The engine for many machines: Apache Cassandra, through the driver of db/cassandra-driver.
 *
 * Any number of processes work on one keyspace at once; none owns anything. What a plan and a read mean here is in
 * db/plan.h ("Rounds") and db/db.h; what each statement is in CQL, and at which consistency level, in cql_*.def.
 *
 * At most `requests_max` requests are in flight, fewer while Cassandra is slow (admission.h). The others wait. A read or a plan
 * fails at once with PH_EUNAVAILABLE if `queue_max` requests of its lane wait. If Cassandra does not answer at all, no caller waits
 * for longer than one and a half times the request timeout. The driver reconnects by itself.
 *
 * Promised of a plan that was reported done: profile lwt-free: a quorum of the local datacenter has it; the others get
 * it, also after a link was cut. Profile lwt: a quorum of all replicas has it, and what is conditional was agreed on by
 * all datacenters; without a majority of the replicas nothing is written.
 */
#ifndef PH_DB_CASSANDRA_CASSANDRA_H
#define PH_DB_CASSANDRA_CASSANDRA_H

#include "db/cassandra/keyspace.h"
#include "db/db.h"

enum {
    PH_CASSANDRA_REQUESTS_MAX = 256,
    PH_CASSANDRA_REQUEST_MS = 5000,
    PH_CASSANDRA_CONNECT_MS = 5000,
};

struct ph_cassandra_options {
    struct ph_cql_options driver; /* its timeouts: 0 for those above */
    struct ph_cassandra_keyspace keyspace;
    unsigned requests_max; /* 0: as above */
    unsigned queue_max;    /* 0: four times as many */
    bool
        prepares_when_used; /* a statement is prepared when it is first used, which blocks; else all at once */
    bool leaves_schema;     /* the schema is not looked at */
    const struct ph_clock *clock;
    const struct ph_log *log;
    bool james_has_old_quotas; /* its quota.compatibility.mode */
    unsigned james_increment;  /* db/james_tables.h */
};

/* Fails after the connect timeout where no node of the local datacenter answers (PH_EUNAVAILABLE): whoever starts the
 * server tries again. PH_EINVALID: the keyspace is not as the options say; what is missing is in the log, a line
 * each. PH_EDENIED: the login. */
int ph_cassandra_open(const struct ph_cassandra_options *options, struct ph_db **out_db,
                      struct ph_error *err) PH_MUST_USE;

/* Of a database that is a Cassandra; NULL of another. For schema, tasks and figures. */
struct ph_cql_session *ph_cassandra_session(struct ph_db *db);
const struct ph_cassandra_keyspace *ph_cassandra_keyspace_of(struct ph_db *db);
struct ph_cassandra_presence *ph_cassandra_presence_of(struct ph_db *db);
/* What the keyspace takes on the disk of the node with ADDRESS, as ph_cql_nodes has it and as it told ph_db_measure. False: not known, because it
 * may not be asked, or did not answer of late. Of a database that is a Cassandra. */
bool ph_cassandra_disk_octets(struct ph_db *db, const char *address, uint64_t *out_octets);

#endif
