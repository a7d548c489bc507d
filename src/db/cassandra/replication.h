/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replication for which a keyspace's data is known to be complete (docs/adr/0033-replication.md).
 *
 * After ALTER KEYSPACE, the new replicas are empty until a rebuild or a repair. If they can outvote the old ones, a quorum that lacks a
 * row proves nothing. Every read of the session then asks all replicas, and conditional writes are refused. No process opens the
 * keyspace in a datacenter that has only new replicas.
 *
 * The record is the comment of the table `settings`, because every node has the schema, however empty it is.
 * Threads: any. Blocking: Cassandra, except where noted.
 */
#ifndef PH_DB_CASSANDRA_REPLICATION_H
#define PH_DB_CASSANDRA_REPLICATION_H

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/log.h"
#include "db/cassandra/keyspace.h"

/* Sets *OUT_FACTORS to a new object with the replication factor of each datacenter. The factor of SimpleStrategy counts as that of the
 * local one. PH_EINVALID: there is no such keyspace. */
int ph_cassandra_replication_get(struct ph_cql_session *session, const char *keyspace, json_t **out_factors,
                                 bool *out_is_simple, struct ph_error *err) PH_MUST_USE;

enum ph_replication_state {
    PH_REPLICATION_COMPLETE,
    PH_REPLICATION_UNCONFIRMED, /* it has changed, but every quorum includes a replica with the data */
    PH_REPLICATION_UNSAFE,
};

/* Compares the factors for which the data is COMPLETE with the ACTUAL ones. HAS_CONSENSUS: quorums of all datacenters together
 * matter too. Does not block. */
enum ph_replication_state ph_replication_compare(json_t *complete, json_t *actual, bool has_consensus);

struct ph_replication_report {
    enum ph_replication_state state;
    bool is_recorded; /* false until `schema create` or `schema upgrade` has run */
    char text[PH_CQL_ERROR_MAX];
};

/* Precedes the first read of a session, and makes its reads safe. PH_EBUSY: the local datacenter has no data yet. */
int ph_cassandra_replication_check(struct ph_cql_session *session, const char *keyspace,
                                   struct ph_replication_report *out_report,
                                   struct ph_error *err) PH_MUST_USE;
/* Returns PH_EBUSY with that advice. Does not block. */
int ph_cassandra_fail_without_data(struct ph_cql_session *session, struct ph_error *err);
/* Finds whether the local datacenter is missing from the record. PH_EINVALID: only another one is, whose data cannot be seen from here. */
int ph_cassandra_replication_find_new(struct ph_cql_session *session, const char *keyspace,
                                      bool *out_is_local, struct ph_error *err) PH_MUST_USE;
/* Records the actual replication as complete. *OUT_REPORT, which may be NULL, describes it. */
int ph_cassandra_replication_record(struct ph_cql_session *session, const char *keyspace,
                                    struct ph_replication_report *out_report,
                                    struct ph_error *err) PH_MUST_USE;

/* ---- For an open keyspace ---- */

struct ph_replication_watch {
    struct ph_cql_session *session;
    const struct ph_cassandra_keyspace *keyspace;
    const struct ph_log *log;
    atomic_bool is_unsafe;
    pthread_mutex_t lock; /* of the rest; never held across a statement */
    struct ph_cql_statement *statement;
    uint64_t asked_us; /* monotonic: when the poll began whose result is here */
    uint64_t
        unsafe_us; /* monotonic: when a poll after the first last found that it had become unsafe; 0: never */
    json_t *record; /* without one, the replication at the first poll */
    json_t *lowest; /* the lowest factors since the record was made */
};

/* Borrows all. These two do not block. */
void ph_replication_watch_init(struct ph_replication_watch *watch, struct ph_cql_session *session,
                               const struct ph_cassandra_keyspace *keyspace, const struct ph_log *log);
void ph_replication_watch_fini(struct ph_replication_watch *watch);
/* Reads the replication, which is one statement while it is complete. Switches the session, and raises or clears the problem. */
int ph_replication_watch_poll(struct ph_replication_watch *watch, uint64_t *out_unsafe_us,
                              struct ph_error *err) PH_MUST_USE;
/* Returns PH_EUNAVAILABLE if a conditional write must not be sent. Does not block. */
int ph_replication_watch_allows_consensus(struct ph_replication_watch *watch,
                                          struct ph_error *err) PH_MUST_USE;

#endif
